"""Runs a scenario with the faults of a seed and compares the result with a fault-free run."""

import asyncio
import functools
from collections import Counter
from dataclasses import dataclass, field

from podling.kube.objects.meta import Object
from podling.tools.simulate.cluster import end_state
from podling.tools.simulate.cluster.faults import Fault
from podling.tools.simulate.cluster.injected_bugs import ReplicaClasses
from podling.tools.simulate.cluster.user import User
from podling.tools.simulate.cluster.world import Scenario, World, WorldConfig
from podling.tools.simulate.traces import Trace, Violation

QUIET = 45.0
"""Seconds without a write after which the cluster counts as idle. Longer than any retry delay."""
ROUNDS = 10
"""The number of QUIET periods within which the cluster must become idle."""
SHOWN = 8
"""Maximum number of differences that a violation lists."""


@dataclass(slots=True)
class Outcome:
    """The result of one simulation run."""

    trace: Trace
    killed: Counter[str]
    """The number of kills, by the controller that was writing at the time."""
    created: Counter[str] = field(default_factory=Counter)
    """The number of objects created, by `end_state.identity`."""
    facts: Counter[str] = field(default_factory=Counter)
    seconds: float = 0.0
    violation: Violation | None = None

    def __str__(self) -> str:
        counts = self.trace.counts
        lost = counts[Fault.LOST_REQUEST] + counts[Fault.LOST_RESPONSE]
        return (
            f"{self.seconds:.0f} s, {counts['create'] + counts['update'] + counts['delete']} "
            f"writes, {self.killed.total()} kills, {counts[Fault.PARTITION]} partitions, "
            f"{counts['clock']} clock jumps, {lost} lost requests or responses"
        )


def run(scenario: Scenario, seed: int, bug: ReplicaClasses | None = None) -> Outcome:
    """Run `scenario` with the faults of `seed`. Equal arguments give a byte-identical trace."""
    expected = _without_faults(scenario)
    if expected.violation is not None:
        return expected
    return _Run(WorldConfig(seed, classes=bug or ReplicaClasses()), expected).carry_out(scenario)


@functools.cache
def _without_faults(scenario: Scenario) -> Outcome:
    return _Run(WorldConfig(replicas=1), None).carry_out(scenario)


class _Run:
    def __init__(self, config: WorldConfig, expected: Outcome | None) -> None:
        """If `expected` is None, this is the reference run and no faults are injected."""
        self._world = World(config)
        self._expected = expected
        self._outcome = Outcome(self._world.trace, self._world.faults.killed)
        self._changed: set[str] = set()
        self._world.state.observers.append(self._observe)

    def carry_out(self, scenario: Scenario) -> Outcome:
        async def with_faults(user: User) -> None:
            self._world.faults.active = self._expected is not None
            await scenario(user)
            self._world.faults.active = False
            await self._come_to_rest()
            self._compare()

        try:
            self._world.run(with_faults)
        except Violation as violation:
            self._outcome.violation = violation
        self._outcome.seconds = self._world.time.now
        return self._outcome

    def _observe(self, before: Object | None, after: Object | None) -> None:
        identity, created = end_state.identity(after or before or {}), self._outcome.created
        self._changed.add(identity)
        if before is not None:
            return
        created[identity] += 1
        if self._expected and created[identity] > (expected := self._expected.created[identity]):
            text = f"{identity} is created {created[identity]} times, without faults {expected}"
            self._world.trace.fail("nothing twice", text)

    async def _come_to_rest(self) -> None:
        for _ in range(ROUNDS):
            self._changed.clear()
            await asyncio.sleep(QUIET)
            if not self._changed:
                return
        raise Violation("hot loop", f"still being written: {sorted(self._changed)[:SHOWN]}")

    def _compare(self) -> None:
        facts = self._outcome.facts = end_state.facts(self._world.state.observed())
        if self._expected and facts != self._expected.facts:
            missing = sorted(self._expected.facts - facts)[:SHOWN]
            extra = sorted(facts - self._expected.facts)[:SHOWN]
            raise Violation("same end state", f"missing {missing}, unexpected {extra}")
