"""Determines the state and the problems of a cluster's machines, for `podling status`."""

import itertools
from collections.abc import Collection, Iterable, Iterator, Mapping, Set
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from podling.cluster.clients.api_client import ApiProbe, ProbeError
from podling.cluster.layout import Layout
from podling.cluster.machines import machine_reports
from podling.cluster.machines.machine_messages import (
    CLOCK_SKEW_MAX,
    SLOW_LINK_SECONDS,
    Link,
    Report,
)
from podling.cluster.machines.roster import Machine
from podling.cluster.machines.store_health import StoreHealth
from podling.cluster.state.cluster_file import Cluster, member_of
from podling.diagnosis.problems import NO_QUORUM, Problem, Trouble
from podling.kube.objects import conditions, meta, timestamps
from podling.launcher import hollow_nodes, status
from podling.launcher.checks import health, stores
from podling.node.network.peers.peer_network import ROUTED_LABEL

EXPIRY_WARNING = 14 * 24 * 3600.0
RESTORE = (
    "`podling down` and `podling backup` on a machine with a replica, then restore it, which loses "
    "the writes that this replica has not received"
)
STORE_PROBLEMS = {
    "learner": "its store is a learner, and votes once it has caught up with the leader",
    "no leader": "its store has no leader",
    "down": "its store does not answer",
}
FLAWS = {
    "mtu": "large packets between {} and {} are lost: give both machines the MTU of the network "
    "between them",
    "slow": "the link between {} and {} is so slow that requests time out: check what else uses "
    "it, and the load of both",
    "lossy": "many packets between {} and {} are lost, although some arrive: check the network "
    "between them",
}


@dataclass(frozen=True, slots=True)
class MachineState:
    machine: Machine
    report: Report | None
    """The machine's report, or None if its agent does not respond."""
    ready: str = "Unknown"
    """The Ready condition of its node."""
    time: float | None = None
    """The time on a machine that gives no report, but answers without certificates."""
    lacks_node: bool = False
    """Whether the API is known to have no Node of this machine."""


def observe(layout: Layout, cluster: Cluster) -> list[MachineState]:
    """Query all machines concurrently, which needs no quorum. Raises MachineError."""
    with ThreadPoolExecutor() as pool:
        asked = pool.submit(machine_reports.collect, layout)
        nodes = status.list_nodes(cluster, ApiProbe.of(layout), machine_reports.ASK_SECONDS)
        silent = [machine for machine, report in asked.result() if report is None]
        times = dict(zip(silent, pool.map(machine_reports.time_of, silent), strict=True))
    return [
        MachineState(
            machine,
            report,
            conditions.status_of((nodes or {}).get(machine.node_name, {}), "Ready"),
            times.get(machine),
            lacks_node=nodes is not None and machine.node_name not in nodes,
        )
        for machine, report in asked.result()
    ]


def stray_nodes(layout: Layout, cluster: Cluster, states: list[MachineState]) -> Iterator[str]:
    """Yield the differences between the Nodes and the roster, if there is an API to ask."""
    if not any(each.report and each.report.serving for each in states):
        return
    path = f"{hollow_nodes.REAL},!{ROUTED_LABEL}"
    try:
        nodes = ApiProbe.of(layout).get_json(
            cluster.api_address, cluster.api_port, path, machine_reports.ASK_SECONDS
        )
    except ProbeError as error:
        yield f"the Nodes were not checked: {error.message}"
    else:
        yield from compare_nodes(set(map(meta.name, nodes["items"])), states)


def compare_nodes(nodes: Set[str], states: list[MachineState]) -> Iterator[str]:
    known = {each.machine.node_name: each for each in states if each.machine.has_node}
    for name in sorted(nodes - known.keys()):
        yield (
            f"the Node {name} belongs to no machine of this cluster, so its pods cannot be "
            f"reached: stop what runs it, and then run: podling kubectl delete node {name}"
        )
    for name in sorted(known.keys() - nodes):
        if known[name].report is not None:
            where = known[name].machine.name
            yield f"{where} has no Node: run `podling down` and `podling up` there"


def problems(
    states: list[MachineState], now: float, backup_makers: Collection[str] = (), here: str = ""
) -> Iterator[str]:
    """Yield a message for each problem, including its remedy. No I/O.

    `backup_makers` comes from the roster, and `here` is the name of the local machine.
    """
    reports = {each.machine.name: each.report for each in states if each.report}
    served = any(report.serving for report in reports.values())
    has_asked_api = not here or here in reports  # This machine's agent is its way to the API.
    is_alone = len(states) > 1 and reports.keys() == {here}
    if not served and is_alone and not any(link.flaw for link in reports[here].links.values()):
        yield from (Problem.of(NO_QUORUM, each) for each in _alone(states, now, here))
        return
    if not served:
        yield from (Problem.of(NO_QUORUM, each) for each in _no_quorum(states, reports))
    serving = {s.machine.replica.name for s in states if _serves(s)}
    yield from stores.problems(store_healths(states), serving)
    for state in states:
        name, report = state.machine.name, state.report
        if report is None:
            why = _silent(state, now, here, reports, sum(s.machine.has_replica for s in states))
            yield Problem.of_machine("machine-lost", name, why)
            continue
        if report.stopped:
            stopped = ", ".join(report.stopped)
            text = f"{stopped} stopped on {name}: run `podling up` there, and follow its advice"
            yield Problem.of_machine("process-stopped", name, text)
        elif served and not report.paused:
            yield from _out_of_service(state, report)
            has_node = state.machine.has_node and not state.lacks_node  # See `stray_nodes`.
            if has_node and state.ready != "True" and has_asked_api:
                node = state.machine.node_name
                text = f"{node} is not Ready; see: podling kubectl describe node {node}"
                yield Problem.of(Trouble("not-ready", "Node", name=node), text)
        if name != here:  # The command finds these itself for the local machine.
            yield from _of_host(name, report)
        yield from _neglected(name, report, now)
        yield from _broken_links(name, report, reports)
    yield from _pod_paths(states) if served else ()
    yield from _different_keys(reports)
    if backup_makers and not any(s.report and s.machine.uid in backup_makers for s in states):
        yield Problem.of(
            Trouble("late-backup"),
            "the machine that made scheduled backups is gone: on one with a replica, run `podling "
            "backup FOLDER --every DURATION` (or `--every 0` if you want none)",
        )
    if len({report.version for report in reports.values()}) > 1:
        yield "the machines run different versions; see: podling upgrade --plan"


def store_healths(states: list[MachineState]) -> dict[str, StoreHealth]:
    """Return the health of every machine's store, by the name of its replica."""
    return {
        each.machine.replica.name: each.report.store_health if each.report else StoreHealth()
        for each in states
        if each.machine.has_replica
    }


def slow_links(states: list[MachineState]) -> Iterator[str]:
    """Yield a note for each link that works, but is slow as seen from both ends."""
    links = {each.machine.name: each.report.links for each in states if each.report}
    for one, other in itertools.combinations(links, 2):
        both = links[one].get(other, Link()), links[other].get(one, Link())
        seconds = min(link.round_trip for link in both)
        if seconds >= SLOW_LINK_SECONDS and all(link.flaw == "slow" for link in both):
            yield f"the link between {one} and {other} is slow: a round trip takes {seconds:.1f} s"


def cluster_version(states: list[MachineState]) -> int:
    """Return the highest cluster version that any store reports, since it never decreases. 0 if
    none.
    """
    return max((each.report.cluster_version for each in states if each.report), default=0)


def _serves(state: MachineState) -> bool:
    return state.report is not None and state.machine.name in state.report.serving


def _no_quorum(states: list[MachineState], reports: Mapping[str, Report]) -> Iterator[str]:
    replicas = [each for each in states if each.machine.has_replica]
    yield stores.outage_by_disks(store_healths(states)) or (
        f"no API server has a quorum: {len(replicas) // 2 + 1} of {len(replicas)} replicas must "
        "reach each other"
    )
    silent = [s for s in replicas if s.report is None and not _flaw(s.machine.name, reports)]
    if 2 * len(silent) >= len(replicas):
        yield f"if they are lost for good: {RESTORE}"


def _flaw(name: str, reports: Mapping[str, Report]) -> str:
    """Return what others have found wrong with their path to a machine, which is then not lost."""
    for other, report in reports.items():
        if text := FLAWS.get(report.links.get(name, Link()).flaw):
            return text.format(other, name)
    return ""


def _different_keys(reports: Mapping[str, Report]) -> Iterator[str]:
    holders: dict[str, list[str]] = {}
    for name, report in reports.items():
        if report.token_key_id:
            holders.setdefault(report.token_key_id, []).append(name)
    if len(holders) > 1:
        groups = " and ".join(f"({', '.join(names)})" for names in holders.values())
        yield (
            f"{groups} have different keys in pki/sa.key, and refuse each other's tokens: where "
            "that file is newer, run `podling down`, copy it from a machine with the older one, "
            "and run `podling up`"
        )


def _alone(states: list[MachineState], now: float, here: str) -> Iterator[str]:
    """Yield what a machine knows that gets no other's report. The fault may well be its own."""
    if clocks := [text for each in states if (text := _wrong_clock(each, now))]:
        yield from clocks
        return
    yield (
        f"this machine ({here}) reaches none of the others, and no API server has a quorum as far "
        "as it knows: check its network and firewall, and run `podling status` on another machine"
    )
    for state in states:
        if state.report and state.report.stopped:
            yield f"{', '.join(state.report.stopped)} stopped on {here}: run `podling up`"
        if state.report and state.report.store_health.failure:
            yield from stores.problems(store_healths([state]), ())
        elif state.report and state.machine.has_replica:
            yield f"only if all the other replicas are lost for good: {RESTORE}"


def _silent(
    state: MachineState, now: float, here: str, reports: Mapping[str, Report], replicas: int
) -> str:
    """Return why a machine gives no report. Only one that nobody reaches may be lost."""
    name = state.machine.name
    if clock := _wrong_clock(state, now):
        return clock
    if name == here:
        return f"the agent of this machine ({name}) does not answer; start it with: podling up"
    if flaw := _flaw(name, reports):
        return f"{name} does not answer from here, because {flaw}"
    for other, report in reports.items():
        if name in report.links and not report.links[name].error:
            return f"{name} does not answer from here, but {other} reaches it: check firewalls"
    is_alive = state.time is not None or state.ready == "True"
    if is_alive or not reports or (state.machine.has_replica and replicas == 1):
        return f"{name} does not answer from here: run `podling status` and `podling up` there"
    return (
        f"{name} does not answer from here: run `podling up` there, or if it is lost: "
        f"podling machine remove {name}"
    )


def _wrong_clock(state: MachineState, now: float) -> str:
    if state.time is None or abs(state.time - now) <= CLOCK_SKEW_MAX:
        return ""
    return (
        f"the clock of {state.machine.name} shows {timestamps.format_time(state.time)}, and that "
        f"of this machine {timestamps.format_time(now)}: set the one that is wrong"
    )


def _of_host(name: str, report: Report) -> Iterator[str]:
    if report.disk_free is not None and report.disk_free < health.DISK_FREE_MIN:
        free = f"{report.disk_free >> 20} MiB are free"
        text = f"the disk of {name} is full or nearly so ({free}): free some space there"
        yield Problem.of_machine("disk-full", name, text)
    if report.firewall:
        yield f"on {name}, {report.firewall}"
    for problem in report.lost_keys:
        yield f"on {name}, {problem}"
    for member in dict.fromkeys(map(member_of, report.paused)):
        yield f"{member} is paused on {name}; run there: podling chaos resume {member}"


def _pod_paths(states: list[MachineState]) -> Iterator[str]:
    """Yield each pair of nodes between which no traffic has passed, unless that is explained."""
    running = {
        each.machine: each.report
        for each in states
        if each.machine.has_node and each.report and not (each.report.stopped or each.report.paused)
    }
    for one, other in itertools.permutations(running, 2):
        link = running[one].links.get(other.name, Link())
        problem = running[one].pod_paths.get(other.node_name)
        if link.error or link.closed_ports or link.loses_large_packets:
            continue
        if running[one].firewall or running[other].firewall:
            continue
        if problem is None:
            yield (
                f"the traffic of pods from {one.name} to {other.name} was not checked; unless one "
                f"of these machines is starting, run `podling logs` on {one.name}"
            )
        elif problem:
            why = FLAWS[link.flaw].format(one.name, other.name) if link.flaw in FLAWS else problem
            yield f"pods on {one.name} cannot reach those on {other.name}: {why}"


def _out_of_service(state: MachineState, report: Report) -> Iterator[str]:
    """Yield why a machine is not in service although its processes run and the cluster has a
    quorum.
    """
    name = state.machine.name
    if state.machine.has_replica and (name not in report.serving or report.store in STORE_PROBLEMS):
        why = STORE_PROBLEMS.get(report.store, "its API server does not answer with a quorum")
        yield f"the replica on {name} does not serve: {why}; see logs/replica-{name}*.log there"
    elif not report.serving:
        yield f"{name} reaches no API server with a quorum; see logs/machine.log there"
    elif report.unbound_ports:
        yield f"nothing listens on TCP port {_listed(report.unbound_ports)} of {name}; see its logs"


def _broken_links(name: str, report: Report, reports: Mapping[str, Report]) -> Iterator[str]:
    for other, link in report.links.items():
        if other in reports:
            closed = [
                port for port in link.closed_ports if port not in reports[other].unbound_ports
            ]
            if link.flaw in FLAWS and (link.error or (closed and link.flaw == "lossy")):
                yield FLAWS[link.flaw].format(name, other)
            elif link.error:
                yield f"{name} cannot reach {other} ({link.error}): check routes and firewalls"
            elif closed:
                yield f"{name} cannot reach TCP port {_listed(closed)} of {other}: check firewalls"
            elif link.loses_large_packets:
                yield FLAWS["mtu"].format(name, other)
        if link.clock_offset > CLOCK_SKEW_MAX:
            yield f"the clock of {other} is {link.clock_offset:.0f} s ahead of {name}: set both"


def _listed(ports: Iterable[int]) -> str:
    return ", ".join(map(str, ports))


def _neglected(name: str, report: Report, now: float) -> Iterator[str]:
    if report.certificates_expire - now < EXPIRY_WARNING:
        when = timestamps.format_time(report.certificates_expire)
        text = f"the certificates of {name} expire at {when}; see logs/machine.log there"
        yield Problem.of_machine("certificate-expiring", name, text)
    if report.taken_ports:
        yield (
            f"another program on {name} uses {', '.join(report.taken_ports)}, which Services, "
            "Ingresses or hostPorts need: stop it, or have it listen on another address or port"
        )
    if report.backup_overdue:
        why = f": {report.backup_error}" if report.backup_error else ""
        text = f"scheduled backups fail on {name}{why}; see the log of its store"
        yield Problem.of_machine("late-backup", name, text)
    if report.hold:
        yield Problem.of_machine("held-after-restore", name, f"on {name}, {report.hold}")
    for failure in report.backup_failures:
        yield Problem.of_machine("incomplete-backup", name, f"on {name}, {failure}")
