"""Plans the order in which machines are upgraded, and what each step would disrupt. No I/O.

Replicas go first, so that no kubelet is newer than an API server (Kubernetes' version skew policy).
The leader is the last replica, so that leadership moves only once. The store's cluster version
rises automatically once the last replica is upgraded.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from podling.cluster.machines.machine_messages import Report, version_skew
from podling.cluster.machines.roster import Machine, MachineError
from podling.launcher.checks import stores
from podling.launcher.outdated import RESTART_MACHINES
from podling.operate.machines.diagnosis import MachineState, store_healths
from podling.version import PREVIOUS_RELEASE, is_too_old


@dataclass(frozen=True, slots=True)
class Release:
    """The release to upgrade to."""

    version: str
    shim_protocol: int


@dataclass(frozen=True, slots=True)
class Step:
    """One step of an upgrade: the restart of one machine."""

    state: MachineState
    restarts_pods: bool
    effects: tuple[str, ...]
    """The effects of the restart that users will notice."""
    obstacles: tuple[str, ...]
    """The reasons why this step should not be taken now."""


def check_joining(machine: Machine, version: str, member: str, *, of_replica: bool) -> None:
    """Raise MachineError unless `machine` may join with `version` when a member has version
    `member`.

    As during an upgrade, a replica may be one minor version ahead of the other replicas, and a node
    one behind. Neither may be older than the previous release.
    """
    allowed = (0, 1 if machine.has_replica else -1) if of_replica else (-1, 0, 1)
    if version_skew(member, version) not in allowed or is_too_old(version) or is_too_old(member):
        raise MachineError(
            f"the cluster has a machine with Podling {member}, and this one has {version}: "
            "install that version here, or upgrade the cluster first"
        )


def check_finished(reports: Iterable[tuple[Machine, Report | None]], version: str) -> None:
    """Raise MachineError if a machine that answers runs another version."""
    if others := [machine.name for machine, it in reports if it and it.version != version]:
        raise MachineError(
            f"{', '.join(others)} would not enforce the same limits as Podling {version}; first "
            "finish the upgrade on every machine with: podling upgrade"
        )


def check_running(reports: Iterable[tuple[Machine, Report | None]]) -> None:
    """Raise MachineError if a machine runs a version that is older than the previous release."""
    old = [
        f"{machine.name} runs Podling {report.version}"
        for machine, report in reports
        if report and is_too_old(report.version)
    ]
    if old:
        raise MachineError(
            f"{', and '.join(old)}. A live upgrade needs {PREVIOUS_RELEASE} or later, so nothing "
            f"was changed. {RESTART_MACHINES}"
        )


def plan(states: list[MachineState], release: Release) -> list[Step]:
    """Return an upgrade step for each machine that is not known to run `release`, in order."""
    old = [each for each in states if not each.report or each.report.version != release.version]
    old.sort(
        key=lambda s: (not s.machine.has_replica, bool(s.report and s.report.store == "leader"))
    )
    return [step(each, states, release) for each in old]


def step(state: MachineState, states: list[MachineState], release: Release) -> Step:
    machine, report = state.machine, state.report
    restarts_pods = report is not None and report.shim_protocol != release.shim_protocol
    effects = []
    if machine.has_replica and sum(each.machine.has_replica for each in states) < 3:
        effects.append("the API pauses, as there are fewer than three replicas")
    if machine.has_node and restarts_pods:
        effects.append("its pods restart; connections through its proxy are cut and refused")
    elif machine.has_node:
        effects.append("its pods keep running; long-lived connections through its proxy are cut")
    return Step(state, restarts_pods, tuple(effects), tuple(_obstacles(state, states, release)))


def _obstacles(state: MachineState, states: list[MachineState], release: Release) -> Iterator[str]:
    if state.report is None:
        yield f"{state.machine.name} does not answer"
        return
    if version_skew(state.report.version, release.version) < 0:
        yield f"{release.version} is older than {state.report.version}, and may not read its data"
    stuck = stores.delayed(store_healths(states), stores.STUCK_SECONDS)
    for other in states:
        name = other.machine.name
        skew = version_skew(other.report.version, release.version) if other.report else 0
        if other is state or not other.machine.has_replica:
            continue
        if state.machine.has_replica and name not in state.report.serving:
            yield f"the replica on {name} does not serve, so the quorum could be lost"
        elif state.machine.has_replica and other.machine.replica.name in stuck:
            yield f"the replica on {name} is far behind, so the quorum could be lost"
        elif not state.machine.has_replica and skew > 0:
            yield f"the replica on {name} must be upgraded first"
