"""Gathers what `podling status` needs to say whether volumes would survive a machine's loss."""

from collections.abc import Sequence

from podling.cluster.clients.api_client import ApiProbe
from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster
from podling.diagnosis import local_volumes
from podling.diagnosis.volume_safety import Situation
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.operate.machines.diagnosis import MachineState
from podling.operate.volumes.commands import reports


def situation(
    layout: Layout, cluster: Cluster, machines: Sequence[MachineState], now: float
) -> Situation:
    """Read the volumes from the API, and ask each machine for the ages of its copies, and for
    the obsolete volume data that it has kept for the user.

    Raises ProbeError if the API does not answer.
    """
    probe = ApiProbe.of(layout)
    with probe.session(reports.ASK_SECONDS) as session:

        def listed(kind: Kind) -> list[Object]:
            path = f"{kind.path()}?resourceVersion=0"
            return list(session.get_json(cluster.api_address, cluster.api_port, path)["items"])

        stored = listed(kinds.PERSISTENT_VOLUME)
        claims = listed(kinds.PERSISTENT_VOLUME_CLAIM) if stored else []
        volumes = local_volumes.among(stored, claims)
        nodes = listed(kinds.NODE) if volumes else []
    members = {each.machine.node_name: each for each in machines if each.machine.has_node}
    disks = reports.ask(probe, [each.machine for each in members.values() if each.report])
    return Situation(
        reports.applied(volumes, disks, now),
        members.keys(),
        now,
        {meta.key(each): each for each in claims},
        silent={node for node, each in members.items() if _is_silent(each, machines)},
        unreached=members.keys() - disks.keys(),
        cordoned={meta.name(each) for each in nodes if each["spec"].get("unschedulable")},
        aside={node: disk.aside for node, disk in disks.items()},
        replicas={each.machine.node_name for each in machines if each.machine.has_replica},
    )


def _is_silent(state: MachineState, machines: Sequence[MachineState]) -> bool:
    """Return whether a machine is down, meaning that no other machine can reach it.

    Only then may `podling status` suggest removing it.
    """
    links = (each.report.links.get(state.machine.name) for each in machines if each.report)
    is_reached = any(link and (link.flaw or not link.error) for link in links)
    return not (state.report or state.time or state.ready == "True" or is_reached)
