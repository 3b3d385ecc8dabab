"""Finds the volumes whose data or node is missing, as after a restore."""

import os
import shlex
from collections.abc import Iterable, Iterator
from pathlib import Path

from podling.cluster.config import host_names
from podling.cluster.layout import Layout
from podling.cluster.machines import remedies, roster
from podling.cluster.state.cluster_file import Cluster
from podling.diagnosis import volume_safety
from podling.diagnosis.local_volumes import Volume
from podling.kube.objects import meta, own_volumes
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_state import State


def problems(layout: Layout, cluster: Cluster, volumes: Iterable[Object]) -> Iterator[str]:
    """Yield a problem, with its remedies, for each bound PersistentVolume without a directory."""
    for volume in () if cluster.in_memory else volumes:
        claim = volume["spec"].get("claimRef")
        is_bound = claim and (volume.get("status") or {}).get("phase") == "Bound"
        folder = _folder(layout, cluster, volume) if is_bound else None
        if folder is None or os.path.exists(folder):
            continue
        key, path = meta.join_key(claim["namespace"], claim["name"]), shlex.quote(str(folder))
        remedy = (
            f"Restore it with `podling volume restore {key} --from BACKUP`, copy it to {path}, or "
            f"start with an empty volume: mkdir -p -m 777 {path}"
        )
        if (own := Volume.of(volume)) and own.state not in (None, State.NEW):
            if own.state is not State.OPEN:  # It is moving, or `volume_safety` reports it.
                continue
            remedy = volume_safety.without_data(own)
        yield (
            f"the data of the volume {meta.name(volume)} (claim {key}) is missing, "
            f"so its pods cannot start. {remedy}"
        )


def stranded(layout: Layout, cluster: Cluster, volumes: Iterable[Object]) -> Iterator[str]:
    """Yield a problem for each bound volume that is on this disk, but whose node is gone."""
    for volume, node, folder in _of_other_nodes(layout, cluster, volumes):
        is_bound = (volume.get("status") or {}).get("phase") == "Bound"
        if (
            is_bound
            and cluster.nodes
            and os.path.exists(folder)
            and _is_gone(layout, cluster, node)
        ):
            yield (
                f"the volume {meta.name(volume)} is on this disk, but its pods cannot start "
                f"without the node {node}: {_how_to_become(layout, cluster, node)}"
            )


def _how_to_become(layout: Layout, cluster: Cluster, node: str) -> str:
    name = node.removeprefix("node-")
    if cluster.machine and remedies.other_replicas(layout, cluster):
        return f"{remedies.replace_machine(cluster.machine.name)}, joining with --name {name}"
    how = f"with --advertise ADDRESS --name {name}"
    if name.isdigit() or name == node:
        how = "without --advertise, and with the former nodes"
    return f"run `{remedies.SAVE_AND_PURGE}`, and restore {how}"


def elsewhere(layout: Layout, cluster: Cluster, volumes: Iterable[Object]) -> Iterator[str]:
    """Yield a line for each of Podling's volumes that is on another machine."""
    for volume, node, folder in _of_other_nodes(layout, cluster, volumes):
        if cluster.machine and not os.path.exists(folder):
            name = node.removeprefix("node-")
            yield f"the volume {meta.name(volume)} is back only once the machine {name} has joined"


def _of_other_nodes(
    layout: Layout, cluster: Cluster, volumes: Iterable[Object]
) -> Iterator[tuple[Object, str, Path]]:
    """Yield each local volume of a node that this machine does not run, its node and directory."""
    for volume in volumes:
        csi = volume["spec"].get("csi") or {}
        node = csi.get("volumeHandle", "").partition("/")[0]
        if csi.get("driver") == own_volumes.LOCAL and node not in (n.name for n in cluster.nodes):
            yield volume, node, layout.volumes / own_volumes.LOCAL / csi["volumeHandle"]


def _is_gone(layout: Layout, cluster: Cluster, node: str) -> bool:
    """Whether a node is neither hollow, nor another machine's, nor one that autoscaling may add."""
    others = {f"node-{number + 1}" for number in range(cluster.max_nodes)}
    if cluster.machine:
        others = {machine.node_name for machine in roster.load(layout).machines}
    return host_names.is_node_process(node) and node not in others


def _folder(layout: Layout, cluster: Cluster, volume: Object) -> Path | None:
    """Return where this machine should have a volume, or None if it need not have it."""
    spec, nodes = volume["spec"], {node.name for node in cluster.nodes}
    if "local" in spec:
        terms = ((spec.get("nodeAffinity") or {}).get("required") or {}).get("nodeSelectorTerms")
        pinned = {
            value
            for term in terms or ()
            for expression in term.get("matchExpressions") or ()
            if (expression["key"], expression["operator"]) == ("kubernetes.io/hostname", "In")
            for value in expression["values"]
        }
        return Path(spec["local"]["path"]) if pinned & nodes else None
    try:
        folder = own_volumes.folder(spec["csi"])
    except KeyError, ValueError:  # It is not one of Podling's own.
        return None
    driver, node, *_ = folder.split("/")
    is_elsewhere = cluster.machine is not None and driver == own_volumes.LOCAL and node not in nodes
    return None if is_elsewhere or not nodes else layout.volumes / folder
