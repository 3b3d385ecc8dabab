"""The verdict on one fault: what was wrong while it lasted, and whether that counts. No I/O."""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

PASSED = "passed"
FAILED = "failed"
NOT_JUDGED = "not judged"
STARVED_SHARE = 1 / 3
"""The cluster's timeouts leave this share to spare, so a shorter wait for a CPU is no excuse."""

Problem = str
"""The result of a check: what is still wrong, in words for the user, or else `FINE`."""
FINE: Problem = ""
"""It is the only false result, so `first() or second()` is the first problem of two checks."""


class Finding(NamedTuple):
    """Something that went wrong. Times are those of the stopwatch."""

    text: str
    time: float
    allowed: float = 0.0
    """The seconds before `time` in which something was due; 0 if slowness cannot explain it."""


class Call(NamedTuple):
    """A request of a client that sends one at a time."""

    start: float
    end: float
    succeeded: bool


class Outage(NamedTuple):
    seconds: float
    end: float


def longest_outage(calls: Iterable[Call], start: float, end: float) -> Outage:
    """Return the longest time that a client needed to get one request through, with retries."""
    longest = Outage(0.0, start)
    since = None
    for call in calls:
        if call.end >= start and call.start < end:
            since = max(call.start, start) if since is None else since
            longest = max(longest, Outage(min(call.end, end) - since, call.end))
            if call.succeeded:
                since = None
    return longest


def weigh(
    findings: Iterable[Finding], starved: Callable[[float, float], float]
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the violations, and the findings that a lack of CPU time may explain.

    `starved` returns the longest that a process has waited for a CPU between two times.
    """
    violations = []
    doubts = []
    for text, time, allowed in findings:
        if allowed and (waited := starved(time - allowed, time)) > STARVED_SHARE * allowed:
            doubts.append(
                f"{text}, but the machine starved: a process waited for a CPU for "
                f"{min(waited, allowed):.1f}s of {allowed:.1f}s"
            )
        else:
            violations.append(text)
    return tuple(dict.fromkeys(violations)), tuple(dict.fromkeys(doubts))


@dataclass(frozen=True, slots=True)
class FaultVerdict:
    """What happened from the beginning of a fault to that of the next."""

    name: str
    hit: str
    """What was hit, with the roles resolved."""
    seconds: float = 0.0
    api_outage: float | None = 0.0
    """The longest that a client of the kubeconfig's address needed for a write, if measured."""
    service_outage: float | None = None
    """The same for a request to a Service, from outside or from a node that was not hit."""
    checked: Mapping[str, float] = field(default_factory=dict)
    """The checks that succeeded during the fault, each with the seconds since its beginning."""
    unchecked: tuple[str, ...] = ()
    """The checks for which the fault was too short."""
    violations: tuple[str, ...] = ()
    not_judged: tuple[str, ...] = ()
    """The reasons why the fault cannot count as passed, even without a violation."""

    @property
    def result(self) -> str:
        if self.violations:
            return FAILED
        return NOT_JUDGED if self.not_judged else PASSED

    def __str__(self) -> str:
        if not self.hit:
            return self.result
        service = "" if self.service_outage is None else f", Service {self.service_outage:.1f}s"
        api = "not measured" if self.api_outage is None else f"{self.api_outage:.1f}s"
        return f"{self.result:<11} longest outage: API {api}{service}"


def table(verdicts: Sequence[FaultVerdict]) -> list[str]:
    width = max((len(each.name) for each in verdicts), default=0)
    lines = [f"{each.name:<{width}}  {each}" for each in verdicts]
    if counts := Counter(name for each in verdicts for name in each.unchecked):
        listed = ", ".join(f"{name} ({count})" for name, count in counts.items())
        lines.append(f"checks for which faults were too short, unlike those of --sweep: {listed}")
    return [*lines, ""] if lines else []
