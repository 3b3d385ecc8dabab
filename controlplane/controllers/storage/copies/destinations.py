"""Chooses the machine that gets a group's copy, or the group itself. Pure."""

from podling.controlplane.controllers.storage.copies.groups import Group, Seen
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_placement import Request


class Nowhere(Exception):
    """No machine fits. The message has the reason for each."""


def for_copy(group: Group, seen: Seen) -> str:
    """Return the next copy's holder. Raises Nowhere."""
    reasons = {
        node: host.refusal or _absence(group, seen, node) for node, host in group.hosts.items()
    }
    refused = {each.record.refused for each in group.volumes}
    return min(
        _fitting(reasons), key=lambda node: (node in refused, *_rank(group, seen, node), node)
    )


def for_move(group: Group, seen: Seen, wanted: str) -> str:
    """Return the node to move to, which is `wanted` unless that is empty. Raises Nowhere."""
    is_drain = group.request not in (Request.MOVE, Request.EVACUATE)
    if wanted and wanted not in group.hosts:
        raise Nowhere(f"no machine of the cluster has the node {wanted}")
    for pod in group.pods if is_drain else ():
        if name := _written_host_path(pod):
            raise Nowhere(f"the pod {meta.name(pod)} also writes to the hostPath {name}")

    def reason(node: str) -> str:
        if is_drain and group.hosts[node].has_sibling:
            return f"{node} has another member of the same StatefulSet"
        if why := _absence(group, seen, node):
            return why
        if group.hosts[node].is_cordoned:
            return f"{node} is cordoned"
        why = seen.objections.get(node) or group.obstacle(node)
        return why and f"the pods cannot run on {node}: {why}"

    fitting = _fitting({node: reason(node) for node in ([wanted] if wanted else group.hosts)})
    return min(
        fitting, key=lambda node: (group.hosts[node].has_sibling, *_rank(group, seen, node), node)
    )


def _absence(group: Group, seen: Seen, node: str) -> str:
    return "" if group.hosts[node].is_ready and node in seen.disks else seen.silence(node)


def _fitting(reasons: dict[str, str]) -> list[str]:
    if fitting := [node for node, why in reasons.items() if not why]:
        return fitting
    raise Nowhere("; ".join(reasons.values()) or "the cluster has no other machine with a node")


def _rank(group: Group, seen: Seen, node: str) -> tuple[int, ...]:
    """Prefer a machine that has a copy, since only the changes need to travel."""
    host, disk = group.hosts[node], seen.disks[node]
    return (
        node != group.holder,
        not any(seen.has_copy(node, each) for each in group.volumes),
        disk.free < sum(each.record.size for each in group.volumes),
        host.is_cordoned,
        host.has_sibling,
        not host.has_replica,
        -disk.free,
    )


def _written_host_path(pod: Object) -> str:
    """Return a hostPath that the pod would find empty on another machine, or ""."""
    spec = pod["spec"]
    paths = {v["name"]: v["hostPath"]["path"] for v in spec.get("volumes", ()) if "hostPath" in v}
    for container in (*spec.get("initContainers", ()), *spec["containers"]):
        for mount in container.get("volumeMounts", ()):
            if mount["name"] in paths and not mount.get("readOnly"):
                return str(paths[mount["name"]])
    return ""
