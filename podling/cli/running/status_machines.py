"""The checks that `podling status` makes, and imports, only for a cluster of several machines."""

import dataclasses
from collections.abc import Iterator

from podling.aiokit.timing.clock import system_wall_clock
from podling.cli.running.status_whole import Whole
from podling.cli.shared.tables import aligned
from podling.cluster.clients.api_client import ProbeError
from podling.cluster.config import optional_parts
from podling.cluster.layout import Layout
from podling.cluster.machines import membership, roster
from podling.cluster.state.cluster_file import Cluster
from podling.diagnosis import standbys, volume_safety
from podling.diagnosis.problems import NOT_CHECKED as UNCHECKED
from podling.diagnosis.problems import Problem
from podling.launcher.checks import (
    early_warnings,
    health,
    stores,
    stuck_objects,
)
from podling.launcher.status import (
    ClusterStatus,
    through_serving_replica,
)
from podling.operate.leases import alone
from podling.operate.machines import diagnosis
from podling.operate.machines.diagnosis import MachineState
from podling.operate.volumes.commands import survey


def examine(layout: Layout, cluster: Cluster, seen: ClusterStatus, host: health.Host) -> Whole:
    machines = diagnosis.observe(layout, cluster)
    version = diagnosis.cluster_version(machines)
    verdict, concerns, databases = _volumes(layout, cluster, seen, machines)
    unusable = stuck_objects.first((e.sentence for e in concerns if e.is_problem), "volumes")
    remarks = [each.text for each in concerns if not each.is_problem]
    if len(remarks) > (shown := stuck_objects.LISTED_MAX):
        remarks[shown:] = ["there are more notes about volumes; see: podling status -o json"]
    if not any(replica.serves for replica in seen.replicas):
        unusable = [*unusable, *alone.problems(layout)]
    return Whole(
        # A lost address explains all that the others seem to have.
        problems=[] if host.lost_address else [*_of_machines(layout, cluster, machines), *unusable],
        stores=diagnosis.store_healths(machines) if not cluster.etcd_servers else {},
        fields={
            "machines": list(map(dataclasses.asdict, machines)),
            "cluster_version": version,
            "volume_concerns": [each._asdict() for each in concerns],
        },
        lines=[
            *_machines(machines),
            "",
            *([f"the cluster version is {version}"] if version else []),
            *filter(None, [verdict]),
            *databases[: stuck_objects.LISTED_MAX],
        ],
        notes=[*diagnosis.slow_links(machines), *_early_warnings(cluster, machines), *remarks],
        concerns=concerns,
        warnings=[verdict, *(each.sentence for each in concerns)],
        full_ports=[port for each in machines if each.report for port in each.report.full_ports],
        resilience=_resilience(cluster, machines),
        without_cel=[
            each.machine.name for each in machines if each.report and each.report.lacks_cel
        ],
    )


def _early_warnings(cluster: Cluster, machines: list[MachineState]) -> Iterator[str]:
    reports = {each.machine.name: each.report for each in machines if each.report}
    yield from early_warnings.low_disks({name: each.disk_free for name, each in reports.items()})
    if optional_parts.INGRESS not in optional_parts.parse(cluster.disable):
        yield from early_warnings.different_ports({n: r.has_low_ports for n, r in reports.items()})


def _volumes(
    layout: Layout, cluster: Cluster, seen: ClusterStatus, machines: list[MachineState]
) -> tuple[str, list[volume_safety.Concern], list[str]]:
    """Return whether the data would survive the loss of a machine, the details, and the roles of
    the databases.
    """
    if cluster.strict or not any(replica.serves for replica in seen.replicas):
        return "", [], []
    try:
        direct = through_serving_replica(cluster, seen.replicas)
        situation = survey.situation(layout, direct, machines, system_wall_clock())
    except ProbeError as error:
        return Problem.of(UNCHECKED, f"not checked: the copies of volumes: {error}"), [], []
    concerns = volume_safety.concerns(situation)
    return (
        volume_safety.verdict(situation, concerns),
        concerns,
        [*standbys.lines(situation.volumes)],
    )


def _of_machines(layout: Layout, cluster: Cluster, states: list[MachineState]) -> Iterator[str]:
    me = membership.entry(cluster)
    if any(each.time is not None for each in states):  # A machine that runs refuses this one.
        try:
            membership.check_not_removed(layout, me)
        except roster.MachineError as error:
            yield str(error)
            return
        if restored := next(membership.restored_replicas(layout), None):
            yield (
                f"two clusters are running: {restored.name} has a restored one, and this machine "
                "is in the old one. To keep the restored one, save the old one with `podling "
                "backup FILE`, run `podling down --purge --keep-volumes` on its machines, and join "
                f"them again. To keep the old one, run: podling machine remove {restored.name}"
            )
            return
    makers = roster.load(layout).backup_makers
    yield from diagnosis.problems(states, system_wall_clock(), makers, me.name)
    yield from diagnosis.stray_nodes(layout, cluster, states)


def _resilience(cluster: Cluster, machines: list[MachineState]) -> str:
    replicas = sum(each.machine.has_replica for each in machines)
    spare = (
        replicas - 1 if cluster.etcd_servers else stores.spare(diagnosis.store_healths(machines))
    )
    return f"; the API survives the loss of {spare} of its {replicas} machine(s)"


def _machines(states: list[MachineState]) -> list[str]:
    rows = [("MACHINE", "ADDRESS", "VERSION", "REPLICA", "NODE READY", "LINKS")]
    for state in states:
        machine, report = state.machine, state.report
        version = role = links = "?"
        if report is not None:
            version, role = report.version, report.store or "on etcd"
            links = ", ".join(
                f"{name} " + ("down" if link.error else f"{link.round_trip * 1000:.1f} ms")
                for name, link in report.links.items()
            )
        parts = role if machine.has_replica else "-", state.ready if machine.has_node else "-"
        rows.append((machine.name, machine.address, version, *parts, links))
    return aligned(rows)
