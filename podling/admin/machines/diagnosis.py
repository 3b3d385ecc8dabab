"""Determines the state and the problems of a cluster's machines, for `podling status`."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from podling.cluster.clients.api_client import ApiProbe
from podling.cluster.layout import Layout
from podling.cluster.machines import machine_reports
from podling.cluster.machines.machine_messages import CLOCK_SKEW_MAX, Report
from podling.cluster.machines.roster import Machine
from podling.cluster.state.cluster_file import Cluster
from podling.kube.objects import timestamps
from podling.launcher import status

EXPIRY_WARNING = 14 * 24 * 3600.0
STORE_PROBLEMS = {
    "learner": "its store is a learner, and votes once it has caught up with the leader",
    "no leader": "its store has no leader",
    "down": "its store does not answer",
}


@dataclass(frozen=True, slots=True)
class MachineState:
    machine: Machine
    report: Report | None
    """The machine's report, or None if its agent does not respond."""
    ready: str = "Unknown"
    """The Ready condition of its node."""


def observe(layout: Layout, cluster: Cluster) -> list[MachineState]:
    """Query all machines concurrently, which needs no quorum. Raises MachineError."""
    with ThreadPoolExecutor(1) as pool:
        reports = pool.submit(machine_reports.collect, layout)
        ready = status.readiness(cluster, ApiProbe.of(layout), machine_reports.ASK_SECONDS)
        return [
            MachineState(machine, report, ready.get(machine.node_name, "Unknown"))
            for machine, report in reports.result()
        ]


def problems(
    states: list[MachineState], now: float, backup_makers: Collection[str] = (), here: str = ""
) -> Iterator[str]:
    """Yield a message for each problem, including its remedy. No I/O.

    `backup_makers` comes from the roster, and `here` is the name of the local machine.
    """
    reports = {each.machine.name: each.report for each in states if each.report}
    served = any(report.serving for report in reports.values())
    if not served:
        replicas = sum(each.machine.has_replica for each in states)
        yield (
            f"no API server has a quorum: {replicas // 2 + 1} of {replicas} replicas must reach "
            "each other"
        )
        yield "if they are lost for good: `podling down` and `podling backup` here, then restore it"
    for state in states:
        name, report = state.machine.name, state.report
        if report is None and name == here:
            yield f"the agent of this machine ({name}) does not answer; start it with: podling up"
            continue
        if report is None:
            yield (
                f"{name} does not answer from here: run `podling up` there, or if it is lost: "
                f"podling machine remove {name}"
            )
            continue
        if report.stopped:
            stopped = ", ".join(report.stopped)
            yield f"{stopped} stopped on {name}: run `podling up` there, and follow its advice"
        elif served:
            yield from _out_of_service(state, report)
        yield from _neglected(name, report, now)
        yield from _broken_links(name, report, reports)
    if backup_makers and not any(s.report and s.machine.uid in backup_makers for s in states):
        yield (
            "the machine that made scheduled backups is gone: on one with a replica, run "
            "`podling backup FOLDER --every DURATION` (0: do without)"
        )
    if len({report.version for report in reports.values()}) > 1:
        yield "the machines run different versions; see: podling upgrade --plan"


def cluster_version(states: list[MachineState]) -> int:
    """Return the highest cluster version that any store reports, since it never decreases. 0 if
    none.
    """
    return max((each.report.cluster_version for each in states if each.report), default=0)


def _out_of_service(state: MachineState, report: Report) -> Iterator[str]:
    """Yield why a machine is not in service although its processes run and the cluster has a
    quorum.
    """
    name, node = state.machine.name, state.machine.node_name
    if state.machine.has_replica and (name not in report.serving or report.store in STORE_PROBLEMS):
        why = STORE_PROBLEMS.get(report.store, "its API server does not answer with a quorum")
        yield f"the replica on {name} does not serve: {why}; see logs/replica-{name}*.log there"
    elif not report.serving:
        yield f"{name} reaches no API server with a quorum; see logs/machine.log there"
    elif report.unbound_ports:
        yield f"nothing listens on TCP port {_listed(report.unbound_ports)} of {name}; see its logs"
    if state.machine.has_node and state.ready != "True":
        yield f"{node} is not Ready; see: podling kubectl describe node {node}"


def _broken_links(name: str, report: Report, reports: Mapping[str, Report]) -> Iterator[str]:
    for other, link in report.links.items():
        if other in reports:
            closed = [
                port for port in link.closed_ports if port not in reports[other].unbound_ports
            ]
            if link.error:
                yield f"{name} cannot reach {other} ({link.error}): check routes and firewalls"
            elif closed:
                yield f"{name} cannot reach TCP port {_listed(closed)} of {other}: check firewalls"
        if link.clock_offset > CLOCK_SKEW_MAX:
            yield f"the clock of {other} is {link.clock_offset:.0f} s ahead of {name}: set both"


def _listed(ports: Iterable[int]) -> str:
    return ", ".join(map(str, ports))


def _neglected(name: str, report: Report, now: float) -> Iterator[str]:
    if report.certificates_expire - now < EXPIRY_WARNING:
        when = timestamps.format_time(report.certificates_expire)
        yield f"the certificates of {name} expire at {when}; see logs/machine.log there"
    if report.backup_overdue:
        yield f"scheduled backups fail on {name}; see the log of its store"
