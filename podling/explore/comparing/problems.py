"""How a run has differed from those without faults, and which of its differences matter. Pure."""

from collections import Counter
from dataclasses import dataclass, field, replace

from podling.explore.errors import Stuck
from podling.explore.observing.states import STORES, Difference, Place
from podling.explore.planning.patience import PATIENCE_MAX
from podling.explore.planning.schedules import Fault, Schedule


@dataclass(slots=True)
class Problem:
    """How a step has ended, if not as it does without faults."""

    step: int
    differences: list[Difference] = field(default_factory=list)
    stuck: Stuck | None = None
    seconds_idle: float = 0.0
    is_unrepeated: bool = False
    """Whether the fault failed a write, and the operator has not made it again."""
    patience: float = PATIENCE_MAX

    @property
    def loses_data(self) -> bool:
        return any(each.loses_data for each in self.differences)

    @property
    def title(self) -> object:
        """A value that is equal for problems whose findings would have the same headline."""
        return self.stuck.summary if self.stuck else _symptom(self.ranked()[0][0])

    def needs_longer(self, patience: float) -> bool:
        """Whether the run has waited much less than is now known to be needed."""
        return 1.25 * self.patience < min(patience, PATIENCE_MAX)

    def cause(self, schedule: Schedule) -> object:
        """Return a value that is equal for problems which probably have one cause."""
        kinds = {(at.key.kind, at.path, change) for at, change in map(_symptom, self.differences)}
        symptom = frozenset(kinds) or (self.stuck and self.stuck.summary)
        # Each step's deletions come from other code.
        view = schedule.step if schedule.fault is Fault.OLD_VIEW else None
        return symptom, self.is_unrepeated, schedule.misses_step, view, bool(schedule.change)

    def shared_with(self, other: "Problem") -> "Problem | None":
        """Return the part of this problem that another run has too."""
        places = {_symptom(each)[0] for each in other.differences}
        differences = [each for each in self.differences if _symptom(each)[0] in places]
        is_stuck = self.stuck and other.stuck and self.stuck.summary == other.stuck.summary
        if self.step != other.step or not (differences or is_stuck):
            return None
        return replace(self, differences=differences, stuck=self.stuck if is_stuck else None)

    def ranked(self) -> list[tuple[Difference, int]]:
        """Return the differences, the most telling first.

        An object that is missing or left over stands for those that it owns, and has their number.
        """
        whole = {_subject(each) for each in self.differences if not each.place.path}
        owned: Counter[tuple[str, str, str]] = Counter()
        shown = []
        for each in self.differences:
            owners = whole & {(*owner, each.change) for owner in each.owners}
            if owners and not each.loses_data:
                owned.update(owners)
            else:
                shown.append(each)
        return [(e, owned[_subject(e)]) for e in sorted(shown or self.differences, key=_rank)]


def _symptom(difference: Difference) -> tuple[Place, str]:
    """Return what is wrong where, without the details that one cause can vary."""
    key, path = difference.place
    is_absent = difference.change == "missing" and key.kind in STORES
    if is_absent or (difference.loses_data and path[:1] == ("metadata",)):
        # Its pod decides whether a deleted claim is terminating, gone, or already back.
        return Place(key, ()), "lost"
    if path[:2] == ("spec", "volumeClaimTemplates"):  # They can only be replaced as a whole.
        return Place(key, path[:2]), difference.change
    return difference.place, difference.change


def _subject(difference: Difference) -> tuple[str, str, str]:
    return difference.place.key.kind, difference.place.key.name, difference.change


def _rank(difference: Difference) -> tuple[bool, ...]:
    path = difference.place.path
    return (
        not difference.loses_data,
        bool(path),
        "volumeClaimTemplates" not in path,
        difference.change != "replaced",
        difference.change == "kept",
        path[:1] == ("status",) and path[-1] in ("message", "reason"),
        path[:1] == ("metadata",) and difference.change == "different",
        path[:2] == ("metadata", "annotations"),
    )
