"""What the runs without faults have in common, and where they differ. Pure."""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from podling.explore import schedules, states
from podling.explore.fields import Key
from podling.explore.journal import Request
from podling.explore.schedules import Write
from podling.explore.states import Difference, Place, RandomNames, Snapshot, State


class Observation(NamedTuple):
    """What one step has done in a run without faults."""

    snapshot: Snapshot
    requests: list[Request]
    touched: set[Key]
    seconds: float
    """How long the step's own command took."""


class Baseline:
    """The state and the operator's writes for each step.

    A field that has another value in every run is random, and only has to be present. Any other
    difference between runs without faults is a race, and is not compared in that step.
    """

    def __init__(self, runs: Sequence[Sequence[Observation]]) -> None:
        self.names = RandomNames([run[-1].snapshot for run in runs])
        self.races: dict[tuple[int, Place], Difference] = {}
        self.writes: list[list[Write]] = []
        self.seconds: list[float] = []
        self.touched: list[set[Key]] = []
        self._expected: list[State] = []
        self._random: set[tuple[int, Place]] = set()
        self._varying: set[tuple[int, Place]] = set()
        for step, seen in enumerate(zip(*runs, strict=True)):
            maskings = [(each, self.names.masking(each.snapshot)) for each in seen]
            made = Counter(w for each, m in maskings for w in schedules.writes(each.requests, m))
            self.writes.append([write for write, count in made.items() if count * 2 > len(runs)])
            self.touched.append({m.key(key) for each, m in maskings for key in each.touched})
            self.seconds.append(max(each.seconds for each in seen))
            self._learn(step, [self.names.state(each.snapshot) for each in seen])

    def differences(self, step: int, state: State) -> list[Difference]:
        """Return how a state differs from the one that was expected after a step."""
        earlier = self._expected[step].before | (self._expected[step - 1].now if step else {})
        found = []
        for each in self.unexplained(step, states.compare(self._expected[step], state)):
            old = (earlier.get(each.place.key) or {}).get(each.place.path)
            found.append(each._replace(is_old=old is not None and old == each.actual))
        return found

    def unexplained(self, step: int, differences: Iterable[Difference]) -> list[Difference]:
        return [
            each
            for each in differences
            if not self._varies(step, each.place)
            and (each.actual is None or (step, each.place) not in self._random)
        ]

    def add_races(self, step: int, differences: Iterable[Difference]) -> None:
        """Take note of differences that no fault has caused."""
        for each in self.unexplained(step, differences):
            self.races[step, each.place] = each
            self._varying.add((step, each.place))

    def _learn(self, step: int, seen: list[State]) -> None:
        self._expected.append(seen[0])
        differences = [each for state in seen[1:] for each in states.compare(seen[0], state)]
        holders: dict[Place, set[int]] = {}
        for key, path in {each.place for each in differences if each.place.path}:
            values = [(state.now.get(key) or {}).get(path) for state in seen]
            if None not in values and len(set(map(repr, values))) == len(seen):
                self._random.add((step, Place(key, path)))
            elif len(having := [n for n, value in enumerate(values) if value is not None]) == 1:
                holders.setdefault(_parent(seen, Place(key, path)), set()).update(having)
        # If each run has a key in some map that no other run has, then its keys are random.
        self._varying |= {(step, at) for at, runs in holders.items() if len(runs) == len(seen)}
        self.add_races(step, differences)

    def _varies(self, step: int, place: Place) -> bool:
        key, path = place
        parents = (Place(key, path[:length]) for length in range(1, len(path)))
        return any((step, each) in self._varying for each in (place, *parents))


def _parent(seen: Sequence[State], place: Place) -> Place:
    """Return the innermost map around a field that all runs have."""
    key, path = place
    while len(path) > 1 and not all(
        any(at[: len(path)] == path for at in state.now.get(key) or ()) for state in seen
    ):
        path = path[:-1]
    return Place(key, path)
