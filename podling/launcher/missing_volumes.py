"""Finds the volumes whose data is not on this machine, as after a restore."""

import os
import shlex
from collections.abc import Iterable, Iterator
from pathlib import Path

from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster
from podling.kube.objects import meta, own_volumes
from podling.kube.objects.meta import Object


def problems(layout: Layout, cluster: Cluster, volumes: Iterable[Object]) -> Iterator[str]:
    """Yield a problem, with its remedies, for each bound PersistentVolume without a directory."""
    for volume in () if cluster.in_memory else volumes:
        claim = volume["spec"].get("claimRef")
        is_bound = claim and (volume.get("status") or {}).get("phase") == "Bound"
        folder = _folder(layout, cluster, volume) if is_bound else None
        if folder is not None and not os.path.exists(folder):
            key = meta.join_key(claim["namespace"], claim["name"])
            path = shlex.quote(str(folder))
            yield (
                f"the data of the volume {meta.name(volume)} (claim {key}) is missing, "
                f"so its pods cannot start. Copy it to {path}, or start with an empty volume: "
                f"mkdir -p -m 777 {path}"
            )


def elsewhere(cluster: Cluster, volumes: Iterable[Object]) -> Iterator[str]:
    """Yield a line for each of Podling's volumes that is on the node of another machine."""
    for volume in volumes if cluster.machine else ():
        csi = volume["spec"].get("csi") or {}
        node = csi.get("volumeHandle", "").partition("/")[0]
        if csi.get("driver") == own_volumes.LOCAL and node not in (n.name for n in cluster.nodes):
            name = node.removeprefix("node-")
            yield f"the volume {meta.name(volume)} is back only once the machine {name} has joined"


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
    except (KeyError, ValueError):  # It is not one of Podling's own.
        return None
    driver, node, *_ = folder.split("/")
    is_elsewhere = cluster.machine is not None and driver == own_volumes.LOCAL and node not in nodes
    return None if is_elsewhere or not nodes else layout.volumes / folder
