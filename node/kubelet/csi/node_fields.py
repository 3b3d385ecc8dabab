"""Decides what a node's CSINode and Node say about its drivers. Pure."""

import contextlib
import json
from collections.abc import Iterable, Mapping

from podling.kube.objects import csi_volumes, meta
from podling.kube.objects.meta import Object
from podling.node.kubelet.csi.driver_info import DriverInfo

LIMIT_MAX = 2**31 - 1
"""The largest volume limit that a CSINode can hold."""


def entry(driver: DriverInfo) -> Object:
    """Return the driver's entry in `spec.drivers` of a CSINode."""
    found: Object = {"name": driver.name, "nodeID": driver.node_id}
    found["topologyKeys"] = sorted(driver.topology) or None
    if driver.volume_limit > 0:
        found["allocatable"] = {"count": min(driver.volume_limit, LIMIT_MAX)}
    return found


def is_same(one: Object, other: Object, *, but_for_limit: bool = False) -> bool:
    """Whether two entries are equal. The limit is the only field that the API lets change."""
    fields = ["name", "nodeID", "topologyKeys", *([] if but_for_limit else ["allocatable"])]
    return all((one.get(field) or None) == (other.get(field) or None) for field in fields)


def csi_node(node: Object, old: Object | None, entries: Iterable[Object]) -> Object:
    """Return the CSINode with these entries. It is deleted with its Node."""
    owner = {"apiVersion": "v1", "kind": "Node", "name": meta.name(node), "uid": meta.uid(node)}
    return {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "CSINode",
        "metadata": {**meta.metadata(old or {}), "name": owner["name"], "ownerReferences": [owner]},
        "spec": {"drivers": list(entries)},
    }


def is_owner(node: Object, csi_node: Object) -> bool:
    owners = meta.metadata(csi_node).get("ownerReferences") or ()
    return any(owner["uid"] == meta.uid(node) for owner in owners)


def collision(node: Object, driver: DriverInfo) -> str:
    """Return why the driver's topology contradicts the Node's labels, or "" if it does not."""
    labels = meta.labels(node)
    for key, value in driver.topology.items():
        if labels.get(key, value) != value:
            return (
                f'detected topology value collision: driver reported "{key}":"{value}" but '
                f'existing label is "{key}":"{labels[key]}"'
            )
    return ""


def metadata_patch(node: Object, entries: Iterable[Object], labels: Mapping[str, str]) -> Object:
    """Return the changes of the Node's metadata that `labels` and the CSINode's entries need."""
    patch: Object = {}
    if missing := dict(labels.items() - meta.labels(node).items()):
        patch["labels"] = missing
    wanted = {each["name"]: each["nodeID"] for each in entries}
    with contextlib.suppress(ValueError):
        if json.loads(meta.annotations(node).get(csi_volumes.NODE_IDS, "{}")) == wanted:
            return patch
    text = json.dumps(wanted, sort_keys=True, separators=(",", ":")) if wanted else None
    return patch | {"annotations": {csi_volumes.NODE_IDS: text}}


def is_attached(node: Object, unique_name: str) -> bool:
    attached = (node.get("status") or {}).get("volumesAttached") or ()
    return any(each["name"] == unique_name for each in attached)
