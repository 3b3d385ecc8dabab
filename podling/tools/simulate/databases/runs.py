"""Runs one seed: faults come and go, the guarantees are checked, and at last all is healed."""

from collections import Counter
from dataclasses import dataclass, field, replace
from random import Random
from typing import Final

from msgspec import structs

from podling.kube.objects.database_roles import Phase
from podling.kube.objects.volume_state import Request
from podling.operate.databases.plan import steps
from podling.tools.simulate.databases.agents import Agent
from podling.tools.simulate.databases.world import NODES, TICK, Bug, Machine, World

SECONDS: Final = 300.0
HEALING_SECONDS: Final = 200.0
MILD: Final = ("crash", "deploy", "agent-restart")
"""The faults that must cause no failover."""
FAULTS: Final = (
    *MILD,
    "power",
    "agent",
    "isolation",
    "link",
    "one-way",
    "store",
    "move",
    "blackout",
)


@dataclass(slots=True)
class Outcome:
    violation: str = ""
    commits: int = 0
    takeovers: Counter[str] = field(default_factory=Counter)
    trace: list[str] = field(default_factory=list)

    def __str__(self) -> str:
        takeovers = ", ".join(f"{cause} {n}" for cause, n in sorted(self.takeovers.items()))
        return f"{self.commits} commits; takeovers: {takeovers or 'none'}"


def run(seed: int, bug: Bug | None = None, faults: tuple[str, ...] = FAULTS) -> Outcome:
    return _Run(World(Random(seed), bug), faults).play()


class _Run:
    def __init__(self, world: World, faults: tuple[str, ...]) -> None:
        self._world, self._faults = world, faults
        self._agents: dict[str, Agent] = {}
        self._active: list[tuple[float, str, str, str]] = []
        """The end, the kind, the victim and the other machine of each fault that lasts."""
        self._outcome = Outcome()
        self._generation = 1

    def play(self) -> Outcome:
        world, outcome = self._world, self._outcome
        while world.now < SECONDS + HEALING_SECONDS and not outcome.violation:
            if world.now < SECONDS and world.rng.random() < TICK / 10:
                self._inject()
            self._apply_faults()
            world.tick()
            for node, agent in self._agents.items():
                if step := agent.tick():
                    self._say(f"{node}: {steps.describe(step)}")
            outcome.violation = self._violation()
            if world.now > SECONDS and not self._active and self._is_well():
                break
        if not (outcome.violation or self._is_well()):
            outcome.violation = "there is no primary with a current standby after the last fault"
        outcome.commits = len(world.acknowledged)
        return outcome

    def _say(self, text: str) -> None:
        self._outcome.trace.append(f"{self._world.now:7.2f} {text}")

    def _inject(self) -> None:
        world, rng = self._world, self._world.rng
        kind, victim = rng.choice(self._faults), rng.choice((*NODES, world.stored.owner))
        other = rng.choice([each for each in NODES if each != victim])
        seconds = 1.0 if kind in MILD else rng.choice((1, 4, 7, 8, 9, 15, 40))
        self._say(f"fault: {kind} of {victim} (and {other}), for {seconds} s")
        machine = world.machines[victim]
        if kind == "crash" and machine.database:
            machine.database.kill()
        elif kind == "deploy" and machine in world.primaries():
            world.shut_down(machine)
        elif kind == "move" and world.stored.roles.current:
            record = structs.replace(world.stored.record, request=Request.MOVE)
            world.write(victim, replace(world.stored, record=record))
        self._active.append((world.now + seconds, kind, victim, other))

    def _apply_faults(self) -> None:
        world = self._world
        self._active = [each for each in self._active if each[0] > world.now]
        kinds = {(kind, victim) for _, kind, victim, _ in self._active}
        world.has_store = not any(kind == "store" for kind, _ in kinds)
        world.cut = {pair for _, *fault in self._active for pair in _cuts(*fault)}
        if world.stored.record.request and not world.stored.roles.standbys:
            # The controller would move the volume. Here, it reports a failure.
            record = steps.without_request(world.stored.record)
            world.write(world.stored.owner, replace(world.stored, record=record))
        for node, machine in world.machines.items():
            machine.is_up = ("power", node) not in kinds and "blackout" not in dict(kinds)
            is_stopped = not kinds.isdisjoint({("agent", node), ("agent-restart", node)})
            machine.has_agent = machine.is_up and not is_stopped
            self._keep_agent(machine)

    def _keep_agent(self, machine: Machine) -> None:
        if not machine.is_up and machine.held:
            machine.held.deadline = 0.0
        if not machine.has_agent:
            self._agents.pop(machine.name, None)
        elif machine.name not in self._agents:
            self._agents[machine.name] = Agent(self._world, machine)

    def _violation(self) -> str:
        world, roles = self._world, self._world.stored.roles
        if roles.generation > self._generation:
            self._generation = roles.generation
            self._outcome.takeovers[roles.takeovers[-1].cause] += 1
        if len(serving := world.primaries()) > 1:
            return f"{serving[0].name} and {serving[1].name} both serve as the primary"
        promised = [world.machines[roles.current.node]] if roles.current else []
        for machine in (*serving, *(promised if roles.phase is not Phase.PROMOTING else ())):
            if not (machine.database and world.acknowledged.issubset(machine.database.log)):
                what = "primary" if machine in serving else "current standby"
                return f"the {what} on {machine.name} lacks an acknowledged commit"
        return ""

    def _is_well(self) -> bool:
        stored = self._world.stored
        is_serving = [each.name for each in self._world.primaries()] == [stored.owner]
        return is_serving and stored.roles.phase is Phase.SERVING and bool(stored.roles.current)


def _cuts(kind: str, victim: str, other: str) -> list[tuple[str, str]]:
    if kind == "isolation":
        return [pair for each in NODES for pair in ((victim, each), (each, victim))]
    return {"link": [(victim, other), (other, victim)], "one-way": [(other, victim)]}.get(kind, [])
