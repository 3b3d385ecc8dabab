"""Chooses the machine to which a group of volumes is copied or moved. Pure."""

from podling.controlplane.controllers.storage.copies.groups import Group, Observation
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_state import Request


class NoMachineFits(Exception):
    """No machine can take the volumes. The message has the reason for each machine."""


def for_copy(group: Group, seen: Observation) -> str:
    """Return the node that is to receive the volumes' next copy. Raises NoMachineFits."""
    reasons = {
        node: host.why_unsuitable or _why_absent(group, seen, node)
        for node, host in group.hosts.items()
    }
    refused = {each.record.refused for each in group.volumes}
    return min(
        _fitting(reasons), key=lambda node: (node in refused, *_rank(group, seen, node), node)
    )


def for_move(group: Group, seen: Observation, wanted: str) -> str:
    """Return the node to move the volumes to: `wanted`, or the best one if that is empty.

    Raises NoMachineFits.
    """
    is_drain = group.request not in (Request.MOVE, Request.EVACUATE)
    if wanted and wanted not in group.hosts:
        raise NoMachineFits(f"no machine of the cluster has the node {wanted}")
    if is_drain:
        for pod in group.pods:
            if path := _written_host_path(pod):
                raise NoMachineFits(f"the pod {meta.name(pod)} also writes to the hostPath {path}")

    def reason(node: str) -> str:
        if is_drain and group.hosts[node].has_sibling:
            return f"{node} has another member of the same StatefulSet"
        if why := _why_absent(group, seen, node):
            return why
        if group.hosts[node].is_cordoned:
            return f"{node} is cordoned"
        why = seen.unmet_needs.get(node) or group.why_unschedulable(node)
        return f"the pods cannot run on {node}: {why}" if why else ""

    fitting = _fitting({node: reason(node) for node in ([wanted] if wanted else group.hosts)})
    return min(
        fitting, key=lambda node: (group.hosts[node].has_sibling, *_rank(group, seen, node), node)
    )


def _why_absent(group: Group, seen: Observation, node: str) -> str:
    return "" if group.hosts[node].is_ready and node in seen.disks else seen.why_unreachable(node)


def _fitting(reasons: dict[str, str]) -> list[str]:
    if fitting := [node for node, why in reasons.items() if not why]:
        return fitting
    raise NoMachineFits(
        "; ".join(reasons.values()) or "the cluster has no other machine with a node"
    )


def _rank(group: Group, seen: Observation, node: str) -> tuple[int, ...]:
    """Return the key by which nodes are sorted as destinations for volumes, with the best first.

    A node that has a copy, or the files from before a move, is preferred, since only the changes
    must be sent to it.
    """
    host, disk = group.hosts[node], seen.disks[node]
    return (
        node != group.holder,
        not any(seen.has_copy(node, each) for each in group.volumes),
        not any(seen.has_former_directory(node, each) for each in group.volumes),
        disk.free < sum(each.record.size for each in group.volumes),
        host.is_cordoned,
        host.has_sibling,
        not host.has_control_plane,
        -disk.free,
    )


def _written_host_path(pod: Object) -> str:
    """Return a hostPath that the pod writes to, whose files would not move with its
    volumes, or "".
    """
    spec = pod["spec"]
    paths = {v["name"]: v["hostPath"]["path"] for v in spec.get("volumes", ()) if "hostPath" in v}
    for container in (*spec.get("initContainers", ()), *spec["containers"]):
        for mount in container.get("volumeMounts", ()):
            if mount["name"] in paths and not mount.get("readOnly"):
                return str(paths[mount["name"]])
    return ""
