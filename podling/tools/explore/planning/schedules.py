"""Plans the schedules, each of which injects one fault at one point of a scenario. Pure."""

import enum
import re
from collections import Counter
from collections.abc import Iterator, Sequence, Set
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import NamedTuple

from podling.tools.explore.errors import ExploreError
from podling.tools.explore.observing.fields import Key
from podling.tools.explore.observing.journal import Request
from podling.tools.explore.observing.states import Masking


class Fault(enum.StrEnum):
    """The kinds of schedule. Faults are tried in this order, the most productive first."""

    CRASH = "crash"
    RESTART = "restart"
    OLD_VIEW = "old-view"
    ERROR = "error"
    LOST_RESPONSE = "lost-response"
    OUTAGE = "outage"
    CONFLICT = "conflict"
    STALE_WATCH = "stale-watch"
    BROKEN_WATCH = "broken-watch"
    CHANGE = "change"
    TRIAL = "trial"


class Write(NamedTuple):
    """One of the operator's writes in a step, in terms that are the same in each run."""

    verb: str
    resource: str
    namespace: str
    name: str
    """A pattern, with a wildcard for each random part."""
    nth: int

    @property
    def target(self) -> str:
        return f"{self.namespace}/{self.name}".strip("/")

    def is_about(self, key: Key) -> bool:
        return fnmatchcase(key.namespace, self.namespace) and fnmatchcase(
            key.name, self.name or "*"
        )

    def matches(self, request: Request) -> bool:
        return request[:2] == (self.verb, self.resource) and self.is_about(request.key)

    def __str__(self) -> str:
        number = f" (no. {self.nth})" if self.nth > 1 else ""
        return f"{self.verb} {self.resource} {self.target}{number}"


_AT_WRITE = {
    Fault.ERROR: "the write `{}` fails with 500",
    Fault.CONFLICT: "the write `{}` has a conflict",
    Fault.LOST_RESPONSE: "the write `{}` is stored, but its response is lost",
    Fault.CRASH: "the operator crashes after the write `{}`, and restarts at once",
    Fault.OUTAGE: "the operator crashes after the write `{}`, and misses the next step",
    Fault.BROKEN_WATCH: "the operator's watches and requests fail briefly after the write `{}`",
}
_IN_STEP = {
    Fault.RESTART: "the operator restarts when the cluster has come to rest",
    Fault.OUTAGE: "the operator is down, and restarts afterwards",
    Fault.BROKEN_WATCH: "the operator's watches deliver nothing, and then end with 410 Gone",
    Fault.STALE_WATCH: "the operator's watch of {} lags behind",
}


@dataclass(frozen=True, slots=True)
class Schedule:
    """One test case: a fault at a write or during a whole step, a spec change, or a trial."""

    step: int
    fault: Fault
    write: Write | None = None
    resource: str = ""
    """The resource whose watch is stale."""
    later_steps: int = 0
    """Over how many further steps an outage lasts, or after how many an old view is shown."""
    change: str = ""
    """The field of the sample that gets another value, and that value."""
    trial: str = ""
    description: str = ""
    """The name of a trial, and what happens in it."""

    @property
    def is_fault(self) -> bool:
        return not (self.change or self.trial)

    @property
    def last_step(self) -> int:
        return self.step + self.later_steps

    @property
    def is_at_rest(self) -> bool:
        """Whether the fault is injected only after its last step has settled."""
        return self.fault in (Fault.RESTART, Fault.OLD_VIEW)

    @property
    def misses_two_steps(self) -> bool:
        return self.fault is Fault.OUTAGE and not self.write and self.later_steps == 1

    @property
    def id(self) -> str:
        write = self.write
        steps = "two-steps" if self.misses_two_steps else "step"
        whole = (self.resource or self.change or self.trial or steps,)
        at = (write.verb, write.resource, write.target, write.nth) if write else whole
        return ":".join(map(str, (self.step, self.fault, *at)))

    @property
    def misses_step(self) -> bool:
        """Whether the operator sees none of the events of some step."""
        return self.fault is Fault.OUTAGE or (self.fault is Fault.BROKEN_WATCH and not self.write)

    def matches(self, pattern: str) -> bool:
        return self.id == pattern or fnmatchcase(self.id, pattern)

    def __str__(self) -> str:
        if self.trial:
            return self.description
        if self.change:
            return f"the sample is created, changed to `{self.change}`, and changed back"
        if self.fault is Fault.OLD_VIEW:
            return (
                f"the operator makes the write `{self.write}`. After step {self.last_step} it "
                "restarts, and a lagging API server shows it the cluster from before that write"
            )
        if self.misses_two_steps:
            return "the operator is down, and restarts only after the next step"
        if self.write:
            return _AT_WRITE[self.fault].format(self.write)
        return _IN_STEP[self.fault].format(self.resource)


def writes(requests: Sequence[Request], masking: Masking) -> list[Write]:
    """Name the requests of one step, so that a fault rule finds each of them in another run."""
    named = []
    counts: Counter[Write] = Counter()
    patterns: set[Write] = set()
    for number, request in enumerate(requests):
        key = masking.key(request.key)
        namespace, name = (re.sub(r"<\w+>", "*", each) for each in (key.namespace, key.name))
        name = "" if request.verb == "deletecollection" else name
        write = Write(request.verb, request.resource, namespace, name, 0)
        # A rule with a wildcard also counts the writes of other objects that it matches.
        if "*" in write.target and write not in patterns:
            patterns.add(write)
            counts[write] = sum(map(write.matches, requests[:number]))
        counts.update({write, *(each for each in patterns if each.matches(request))})
        named.append(write._replace(nth=counts[write]))
    return named


def plan(steps: Sequence[Sequence[Write]], existing: Sequence[Set[Key]] = ()) -> list[Schedule]:
    """Return all schedules, given each step's writes and the objects that exist after it.

    The order is round-robin over the kinds of write, so that a short budget covers every kind. Each
    round starts with deletions and whole-step faults, which are few and do the most harm.
    """
    turns: Counter[object] = Counter()
    ranked: list[tuple[int, bool, int, int, Schedule]] = []
    for step, made in enumerate(steps):
        own = _of_step(step, made, is_last=step == len(steps) - 1)
        for schedule in (*own, *_old_views(step, made, existing[step:])):
            write = schedule.write
            kind = (step, schedule.fault, write[:2]) if write else schedule.id
            is_minor = not write.verb.startswith("delete") if write else bool(schedule.resource)
            order = list(Fault).index(schedule.fault)
            ranked.append((turns[kind], is_minor, order, len(ranked), schedule))
            turns[kind] += 1
    return [each[-1] for each in sorted(ranked)]


def _of_step(step: int, made: Sequence[Write], *, is_last: bool) -> Iterator[Schedule]:
    for write in made:
        for fault in _AT_WRITE:
            # A patch has a conflict only if it names a resource version, which few do.
            if fault is Fault.CONFLICT and write.verb != "update":
                continue
            if fault is not Fault.OUTAGE:
                yield Schedule(step, fault, write)
            elif not is_last:
                yield Schedule(step, fault, write, later_steps=1)
    for resource in dict.fromkeys(write.resource.partition("/")[0] for write in made):
        yield Schedule(step, Fault.STALE_WATCH, resource=resource)
    if step:
        yield Schedule(step, Fault.OUTAGE)
        yield Schedule(step, Fault.BROKEN_WATCH)
        yield Schedule(step, Fault.RESTART)
    if step and not is_last:
        yield Schedule(step, Fault.OUTAGE, later_steps=1)


def _old_views(
    step: int, made: Sequence[Write], existing: Sequence[Set[Key]]
) -> Iterator[Schedule]:
    """Yield a stale-read fault for each deletion of an object that is recreated later.

    An operator that sees the old state again may delete the new object.
    """
    for write in made:
        if write.verb.startswith("delete"):
            for later, keys in enumerate(existing):
                if any(write.is_about(key) and _is_kind_of(write, key) for key in keys):
                    yield Schedule(step, Fault.OLD_VIEW, write, later_steps=later)
                    break


def _is_kind_of(write: Write, key: Key) -> bool:
    """Match a resource to a kind, ignoring the last letter, which the plural may change."""
    return write.resource.startswith(key.kind.lower()[:-1])


def select(schedules: list[Schedule], patterns: Sequence[str]) -> list[Schedule]:
    """Return the schedules with these IDs, or that they match as patterns. Raises ExploreError."""
    wanted: set[Schedule] = set()
    for pattern in patterns:
        found = [each for each in schedules if each.id == pattern]
        found = found or [each for each in schedules if fnmatchcase(each.id, pattern)]
        if not found:
            some = "".join(f"\n  {each.id}" for each in schedules[:20])
            raise ExploreError(f"no schedule matches {pattern!r}. The first ones are:{some}")
        wanted.update(found)
    return [each for each in schedules if each in wanted or not patterns]


def prioritize(schedules: Sequence[Schedule], tried: Sequence[str] = ()) -> list[Schedule]:
    """Put one schedule of each kind first, and those that earlier runs have tried last."""
    ages = {name: number for number, name in enumerate(tried)}
    schedules = sorted(schedules, key=lambda each: ages.get(each.id, -1))
    found: dict[tuple[Fault, str], Schedule] = {}
    for each in schedules:
        if each.id not in ages:
            found.setdefault((each.fault, each.trial.partition(":")[0]), each)
    return list(dict.fromkeys([*found.values(), *schedules]))
