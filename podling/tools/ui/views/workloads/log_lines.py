"""Cuts logs into lines of a limited length, and finds the containers that have one. Pure."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Final, NamedTuple

from podling.aiokit.text.terminal_text import without_colors
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

LINE_MAX: Final = 2000
"""Bytes that are shown of one line."""
RESTARTED: Final = "It was restarted."
_STAMP: Final = re.compile(r"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?Z ")


class Container(NamedTuple):
    """One container of one pod, through all its restarts."""

    uid: str
    namespace: str
    pod: str
    name: str


class Lines:
    """Splits one stream, which arrives in arbitrary pieces."""

    def __init__(self) -> None:
        self._begun = b""

    def feed(self, piece: bytes) -> list[tuple[str, str]]:
        """Return the time, if there is one, and the text of each line that is now complete."""
        *complete, begun = (self._begun + piece).split(b"\n")
        self._begun = begun[: LINE_MAX + 1]
        return [_split_timestamp(line) for line in complete]

    def end(self) -> list[tuple[str, str]]:
        """Return the last line, if it has no newline."""
        return self.feed(b"\n") if self._begun else []


@dataclass(slots=True)
class Mark:
    """The newest line that has been shown of a container."""

    time: str = ""
    count: int = 0
    """How many lines with that very time have been shown."""

    @property
    def second(self) -> str:
        """The `sinceTime` at which a stream of the same run still has that line."""
        return f"{self.time.partition('.')[0]}Z"


class Sequel:
    """Picks the lines of one stream that come after a `Mark`, and moves that on."""

    def __init__(self, mark: Mark, gap: str, start: str) -> None:
        """The note `gap` precedes a stream that lacks the marked line, and so is another run's.

        The note `start`, if there is one, precedes any stream that has no line in common.
        """
        self._mark = mark
        self._seen, self._repeats = mark.time, mark.count
        self._notes = [each for each in (gap if mark.time else "", start) if each]

    def pick(self, lines: Iterable[tuple[str, str]]) -> Iterator[tuple[str, str, bool]]:
        """Yield the time and the text of each new line, and whether it is a note."""
        mark = self._mark
        for time, text in lines:
            if time and (time < self._seen or (time == self._seen and self._repeats)):
                self._repeats -= time == self._seen
                self._notes = []
                continue
            self._seen = ""
            if time > mark.time:
                mark.time, mark.count = time, 0
            mark.count += time == mark.time
            yield from ((mark.time, note, True) for note in self._notes)
            self._notes = []
            yield mark.time, text, False


def gap(restarts: int, *, was_broken: bool) -> str:
    """Say what lies between two streams, given the restarts that the pod's status tells of."""
    if restarts > 1:
        return f"It was restarted {restarts} times, and the lines of some runs may be missing."
    return "It was restarted, or lines are missing." if was_broken and not restarts else RESTARTED


def shown(line: bytes) -> str:
    """Return a line as the page shows it: of limited length, and without colors."""
    text = line[:LINE_MAX].decode(errors="replace") + "…" * (len(line) > LINE_MAX)
    return without_colors(text).replace("\r", "")


def _split_timestamp(line: bytes) -> tuple[str, str]:
    text = shown(line)
    if stamp := _STAMP.match(text):
        # With all nine digits, times can be compared as text.
        return f"{stamp[1]}.{stamp[2] or '':0<9}Z", text[stamp.end() :]
    return "", text


def runs(pod: Object, *, previous: bool) -> Iterator[tuple[Container, int]]:
    """Yield each container that has a log, with a number that changes when it is restarted."""
    status = pod.get("status") or {}
    for field in ("containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses"):
        for each in status.get(field) or ():
            state = each.get("state") or {}
            has_started = "running" in state or "terminated" in state
            if "terminated" in (each.get("lastState") or ()) or (has_started and not previous):
                container = Container(
                    meta.uid(pod), meta.namespace(pod), meta.name(pod), each["name"]
                )
                yield container, each.get("restartCount", 0)
