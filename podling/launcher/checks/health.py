"""Finds the problems of the cluster on this machine, and their remedies, for `podling status`."""

import shutil
from collections.abc import Iterator, Mapping, Set
from dataclasses import dataclass, field

from podling.cluster.layout import Layout
from podling.cluster.machines import membership
from podling.cluster.state import faults
from podling.cluster.state.cluster_file import NETWORK, Cluster, member_of, store_of
from podling.cluster.state.faults import Fault
from podling.diagnosis.problems import NO_QUORUM, Problem, Trouble
from podling.launcher import outdated, supervision
from podling.launcher.checks import stores
from podling.launcher.cluster_processes import ClusterProcesses
from podling.launcher.drill_traces import DrillTraces
from podling.launcher.fault_board import FaultBoard
from podling.launcher.forking import fork_client, process_logs
from podling.launcher.outdated import Outdated
from podling.launcher.status import ClusterStatus, NodeState

DISK_FREE_MIN = 200 * 1024 * 1024
"""Minimum free disk space in bytes. The kubelets also start to evict pods below this."""
HELPERS = fork_client.NAME, supervision.NAME, faults.PROCESS
"""The processes that are no targets of `podling chaos`."""


@dataclass(frozen=True, slots=True)
class Host:
    """The state of this machine's processes and of what they depend on."""

    stopped: tuple[str, ...] = ()
    """Processes that are not running and are not about to be restarted."""
    restarting: tuple[str, ...] = ()
    paused: tuple[str, ...] = ()
    paused_helpers: Mapping[str, int] = field(default_factory=dict)
    """The PIDs of those `HELPERS` that are paused."""
    outdated: Outdated = Outdated()  # noqa: RUF009 - it is frozen
    upgrade_command: str = "podling up"
    disk_free: int = DISK_FREE_MIN
    lost_address: str = ""
    """An explanation if the machine no longer has its advertised address, otherwise empty."""
    misplaced_service: str = ""
    """The installed systemd unit, if it starts the cluster of a different directory."""
    damaged_service: str = ""
    """The file of the installed service that is empty, if there is one."""
    lacks_supervisor: bool = False
    faults: tuple[Fault, ...] = ()
    """The injected faults, except a drill's, and the killed and paused processes named above."""
    refusals: Mapping[str, str] = field(default_factory=dict)
    """Why the API server last refused to register a node, by its name."""


def observe(layout: Layout, cluster: Cluster) -> Host:
    """Inspect this machine's processes, disk and network interfaces."""
    names = (*cluster.process_names, fork_client.NAME)
    processes = ClusterProcesses(layout)
    stopped = [name for name in names if processes.pid(name) is None]
    try:
        restarting = fork_client.ForkClient(layout).restarting()
    except fork_client.ForkServerError:
        restarting = []
    # A replica whose store was killed waits for `up`, just as its store does.
    waiting = {member_of(name) for name in stopped if name not in restarting}
    restarting = [name for name in restarting if member_of(name) not in waiting]
    if FaultBoard(layout).lacks_process():
        stopped.append(faults.PROCESS)
    old = outdated.find(layout, cluster)
    return Host(
        stopped=tuple(name for name in stopped if name not in restarting),
        restarting=tuple(restarting),
        paused=tuple(filter(processes.is_paused, cluster.process_names)),
        paused_helpers={
            name: pid for name in processes.paused(HELPERS) if (pid := processes.pid(name))
        },
        outdated=old,
        upgrade_command=old.command(cluster),
        disk_free=shutil.disk_usage(layout.root).free,
        lost_address=membership.lost_address(cluster, layout),
        misplaced_service=str(supervision.misplaced_service(layout) or ""),
        damaged_service=str(supervision.damaged_service(layout) or ""),
        lacks_supervisor=supervision.is_missing(layout),
        refusals={
            node.name: process_logs.refused_registration(layout, node.name)
            for node in cluster.nodes
        },
        faults=tuple(
            fault
            for fault in FaultBoard(layout).in_force()
            if not set(fault.processes) & set(names) and not fault.by_drill
        ),
    )


def host_problems(host: Host, directory: str) -> Iterator[str]:
    """Yield the problems that a machine can have in a single- or multi-machine cluster. No I/O."""
    if host.lost_address:
        yield host.lost_address
    yield from map(in_force, host.faults)
    if host.outdated:
        yield (
            f"old code is running: the processes have {host.outdated.code}, which is no longer "
            f"what is installed. Restart them with: {host.upgrade_command}"
        )
    if host.disk_free < DISK_FREE_MIN:
        yield Problem.of_machine(
            "disk-full",
            "",
            f"the disk of {directory} is full or nearly so ({host.disk_free >> 20} MiB are free). "
            "Free some space; processes that crashed then come back by themselves",
        )
    for name in host.restarting:
        yield f"{name} crashed and is being restarted; the cause is in {directory}/logs/{name}.log"
    for member in dict.fromkeys(map(member_of, host.paused)):
        # A store or a shim is named only if it alone is paused.
        name = min((each for each in host.paused if member_of(each) == member), key=len)
        yield f"{name} is paused; let it continue with: podling chaos resume {member}"
    for name, pid in host.paused_helpers.items():
        yield f"{name} is paused; let it continue with: kill -CONT {pid}"
    if host.lacks_supervisor:
        yield "the supervisor is not running, so killed processes stay down; run: podling up"
    if host.misplaced_service:
        yield (
            f"{host.misplaced_service} starts the cluster of another directory, so this one does "
            "not start at boot; run: podling install"
        )
    if host.damaged_service:
        yield (
            f"{host.damaged_service} is empty, so the cluster may not start at boot; "
            "run: podling install"
        )


def cluster_problems(seen: ClusterStatus, host: Host, *, has_stores: bool) -> Iterator[str]:
    """Yield the problems of a single-machine cluster. No I/O."""
    running = any(each.pid for each in seen.replicas) or any(each.pid for each in seen.nodes)
    if not running and not host.restarting:
        yield Problem.of(NO_QUORUM, "the cluster is down; start it with: podling up")
        return
    if NETWORK in host.stopped:  # Without it, no replica can be asked.
        yield Problem.of(NO_QUORUM, _stopped(host.stopped))
        return
    serving = any(replica.serves for replica in seen.replicas)
    slow_disks = "" if serving else stores.outage_by_disks({r.name: r.store for r in seen.replicas})
    if not serving:
        yield Problem.of(NO_QUORUM, slow_disks or _no_api(seen, host, has_stores=has_stores))
    # With old code, what seems stopped may be a process that its version does not have.
    if host.stopped and not host.outdated:
        yield Problem.of_machine("process-stopped", "", _stopped(host.stopped))
    if slow_disks:
        return
    explained = set(map(member_of, (*host.stopped, *host.restarting, *host.paused)))
    hit = {end for fault in host.faults for end in (fault.target, fault.peer)}
    is_leader_hit = any(each.role == "leader" and each.name in hit for each in seen.replicas)
    # Without a quorum, or with a faulty leader, the healthy replicas do not serve either.
    if serving or (explained | hit).isdisjoint(replica.name for replica in seen.replicas):
        for replica in seen.replicas:
            if is_leader_hit and replica.name not in hit:
                continue
            if replica.name not in explained and replica.error:
                logs = f"{seen.directory}/logs/{replica.name}*.log"
                yield f"{replica.name} does not serve: {replica.error}; see {logs}"
    if serving:
        yield from _node_problems(seen, host, explained, hit)


def _node_problems(
    seen: ClusterStatus, host: Host, explained: Set[str], hit: Set[str]
) -> Iterator[str]:
    if any(node.registered is None for node in seen.nodes):
        yield "the nodes could not be checked, because the API did not list them; see: podling logs"
        return
    for node in seen.nodes:
        if node.name not in explained and node.ready != "True":
            yield Problem.of(
                Trouble("not-ready", "Node", name=node.name), _unready(node, host, hit)
            )
    if (hollow := seen.hollow_nodes) and hollow.pid and hollow.ready < hollow.count:
        yield (
            f"only {hollow.ready} of {hollow.count} hollow nodes are known to be Ready; "
            "see: podling kubectl get nodes"
        )


def drill_problems(layout: Layout, *, api_serves: bool) -> Iterator[str]:
    """Yield what a running or abandoned drill has in force."""
    if not layout.drill_lock.exists():
        return
    traces = DrillTraces(layout)
    found = [fault for fault in FaultBoard(layout).in_force() if fault.by_drill]
    found += traces.in_api() if api_serves else []
    if pid := traces.pid():
        yield from (f"in force until the drill (pid {pid}) ends it: {fault}" for fault in found)
        return
    for fault in found:
        yield f"left by an interrupted drill: {fault}; end it with: podling chaos heal"
    if not api_serves:
        yield "an interrupted drill may have left cordons and pods; remove them with: podling up"


def in_force(fault: Fault) -> str:
    return f"a fault is in force: {fault}; end it with: podling chaos heal"


def notes(host: Host) -> Iterator[str]:
    """Yield informational messages that need no action. No I/O."""
    if host.outdated.newer:
        yield f"the cluster runs Podling {host.outdated.newer}, which is later than this command"
    if host.outdated.kept_shims and not host.outdated:
        yield (
            "the shims still run an earlier version, so that their pods keep running; "
            "`podling down` and `podling up` replace them, and empty what pods keep outside volumes"
        )


def _unready(node: NodeState, host: Host, hit: Set[str]) -> str:
    """Return the problem of a node whose processes run. `hit` has the ends of injected faults."""
    name = node.name
    if node.ready == "Unknown" and (refusal := host.refusals.get(name)):
        return f"{name} is not Ready; {refusal}"
    if not node.registered:
        return f"the Node {name} was deleted or is not registered yet; register it with: podling up"
    if node.ready == "Unknown" and name in hit:
        return f"{name} is not Ready while a fault is in force; end that with: podling chaos heal"
    why = node.message.rstrip(".") or "it has not said why"
    return (
        f"{name} is not Ready: {why}; see `podling logs {name}`. "
        f"If that lasts, kill and restart the node and its pods with: podling chaos restart {name}"
    )


def _no_api(seen: ClusterStatus, host: Host, *, has_stores: bool) -> str:
    replicas = len(seen.replicas)
    running = sum(
        each.store_pid is not None and store_of(each.name) not in host.paused
        for each in seen.replicas
    )
    if all(each.role in ("down", "silent") for each in seen.replicas) and (
        running > replicas // 2 or not has_stores
    ):
        # Only an API server could tell whether its store has a quorum.
        return "the API is unavailable: no replica's API server responds"
    if not has_stores:
        return "the API is unavailable: no replica runs and reaches an etcd with a quorum"
    return f"the API is unavailable: there is no quorum, which takes {replicas // 2 + 1} replica(s)"


def _stopped(names: tuple[str, ...]) -> str:
    if names == (fork_client.NAME,):
        return "the fork server is not running, so crashes are not repaired; run: podling up"
    return f"not running: {', '.join(names)}; start what is missing with: podling up"
