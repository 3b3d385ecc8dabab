"""What a run with a certain fault must have in common with the runs without faults. Pure."""

from collections.abc import Iterator

from podling.tools.explore.comparing.baseline import Baseline
from podling.tools.explore.observing.fields import Key
from podling.tools.explore.observing.history import History
from podling.tools.explore.observing.states import (
    CLAIM,
    IDENTITY,
    PODS,
    Difference,
    Place,
    Snapshot,
    State,
)
from podling.tools.explore.planning.schedules import Fault, Schedule


class Expectations:
    """Compares a run with the baseline, and allows the differences that its fault justifies."""

    def __init__(self, baseline: Baseline, schedule: Schedule | None = None) -> None:
        self._baseline = baseline
        self._schedule = schedule

    def unmet(self, step: int, snapshot: Snapshot, history: History) -> list[Difference]:
        baseline = self._baseline
        state = baseline.names.state(snapshot)
        found = [e for e in baseline.differences(step, state) if not self._is_side_effect(e, state)]
        replaced = baseline.replaced_places(step, snapshot, history)
        explained = {each.place.key for each in found if not each.place.path}
        events = [
            e for e in self._replacement_differences(step, replaced) if e.place.key not in explained
        ]
        # If a whole object was recreated, do not report its new values and pods separately.
        whole = {each.place.key for each in events if each.place.path == IDENTITY}
        events = [e for e in events if e.place.path == IDENTITY or e.place.key not in whole]
        return found + baseline.filter_unexplained(step, events)

    def _replacement_differences(self, step: int, replaced: set[Place]) -> Iterator[Difference]:
        baseline = self._baseline
        schedule = self._schedule
        required = baseline.always_replaced[step]
        # After a fault, the operator may repeat the work of that step, even during later ones.
        first = schedule.step if schedule else step
        if schedule and schedule.is_at_rest:
            first = schedule.last_step + 1
        allowed = set[Place]().union(*baseline.ever_replaced[first : step + 1])
        if schedule and not schedule.is_at_rest:
            # An operator that has lost track of its progress may rerun the step's pods.
            for key in set[Key]().union(*baseline.touched[schedule.step : schedule.last_step + 1]):
                allowed.add(Place(key, IDENTITY if key.kind in ("Pod", "Job") else PODS))
        if schedule and step == schedule.last_step:
            if schedule.is_at_rest:
                required = set()
            elif schedule.step < step:
                renewed = baseline.recreated_keys(schedule.step)
                allowed |= {each for each in replaced if each.key in renewed}
                # No operator can act on a change that was undone before it looked. That does no
                # harm, unless a new pod gets the data of an old one.
                required = {Place(key, IDENTITY) for key in renewed if key.kind == CLAIM}
            if schedule.fault is Fault.OLD_VIEW:
                # Any operator applies the old spec that it is shown, and so restarts pods.
                replaced = {each for each in replaced if each.path == IDENTITY}
        yield from (Difference(place, "replaced") for place in sorted(replaced - allowed))
        yield from (Difference(place, "kept") for place in sorted(required - replaced))

    def _is_side_effect(self, difference: Difference, state: State) -> bool:
        """Return whether a difference is a harmless side effect of a restart or a missed step."""
        schedule = self._schedule
        # A restart runs further handlers, and a missed step runs other ones.
        is_other_way = schedule and (difference.expected is None or schedule.misses_step)
        if is_other_way and self._baseline.excuse_undeclared(difference.place):
            return True
        if schedule is None or schedule.is_at_rest or schedule.step == schedule.last_step:
            return False
        key, path = difference.place
        if difference.change == "missing":
            left = (
                self._baseline.touched[schedule.step] - self._baseline.touched[schedule.last_step]
            )
            return key in left and key not in state.created
        # Counters, revisions and times of restarts record what the operator has seen.
        return schedule.misses_two_steps and (path[:1] == ("status",) or "metadata" in path)
