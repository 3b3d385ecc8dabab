"""The outcome of a boundary case says what was compared."""

import pytest

from tests.twin.api.boundaries import HUNG_UP, judge
from tests.twin.api.responses import Response

SENT = {"metadata": {"name": "web"}}


def refusal(code, *fields):
    return Response(code, {"details": {"causes": [{"field": each} for each in fields]}}, [])


@pytest.mark.parametrize(
    ("real", "ours", "words", "needs_excuse"),
    [
        (Response(201, {"a": 1}, []), Response(201, {"a": 1}, []), "the same result", False),
        (Response(201, {"a": 1}, []), Response(201, {"a": 2}, []), "different results", True),
        (refusal(422, "a", "b"), refusal(422, "b", "a"), "the same fields", False),
        (refusal(422, "a", "b"), refusal(422, "a"), "different fields", False),
        (refusal(400), refusal(400), "no field", False),
        (refusal(403), refusal(422), "403 from Kubernetes, 422 from Podling", True),
        (refusal(HUNG_UP), refusal(422), "hangs up", False),
    ],
)
def test_each_kind_of_case_is_counted_apart(real, ours, words, needs_excuse):
    outcome, found = judge(real, ours, SENT)
    assert words in outcome
    assert bool(found) == needs_excuse
