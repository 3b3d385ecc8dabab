"""How the answers of a server about the counter are judged."""

import threading

import pytest

from podling.tools.chaos.counter import Counter
from podling.tools.chaos.doors import Expired, Unavailable, WrongAnswer


class Answers(threading.Event):
    """A server that gives these generations and errors, and the event that it has no more."""

    def __init__(self, answers):
        super().__init__()
        self._answers = list(answers)

    def wait(self, timeout=None):
        return self.is_set()

    def get(self):
        if not self._answers:
            self.set()
            raise Unavailable
        if isinstance(answer := self._answers.pop(0), Exception):
            raise answer
        return {"metadata": {"generation": answer, "resourceVersion": str(answer)}}

    def watch(self, version):
        return iter(self.get, None)


@pytest.mark.parametrize(
    ("client", "answers", "wrong"),
    [
        (Counter.read, [5, Unavailable(), 6], []),
        (Counter.read, [4, WrongAnswer("404")], ["an overwritten value", "404"]),
        (Counter.watch, [3, Unavailable(), 4, Expired(), 9, 10], []),
        (Counter.watch, [3, Unavailable(), 5, 6], ["change 5 instead of 4 in a watch"]),
        (Counter.watch, [3, 3], ["change 3 instead of 4 in a watch"]),
    ],
)
def test_an_answer_must_be_right_or_unavailable(client, answers, wrong):
    counter = Counter("space")
    counter.acknowledged = 5
    server = Answers(answers)
    client(counter, "it", server, server)
    assert [each.text for each in counter.findings] == [f"it got {each}" for each in wrong]
