"""Decides which writes bring the store back to a snapshot. Pure.

The writes bypass admission, finalizers and allocators, whose state is among the stored keys. What
running processes report about themselves is not put back, because it would not be true.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field

import orjson

from podling.controlplane.apiserver.storage import encoded
from podling.controlplane.apiserver.storage.interface import KeyValue
from podling.kube import protobuf
from podling.kube.objects import meta, pod_state
from podling.kube.objects.meta import Object
from podling.kube.objects.volumes import PROVISIONED_BY

ROOT = b"/registry/"
PODS, NODES, EVENTS = ROOT + b"pods/", ROOT + b"minions/", ROOT + b"events/"
CLAIMS, VOLUMES = ROOT + b"persistentvolumeclaims/", ROOT + b"persistentvolumes/"
ATTACHMENTS, CSI_NODES = ROOT + b"volumeattachments/csi-", ROOT + b"csinodes/"
NAMESPACES, LEASES = ROOT + b"namespaces/", ROOT + b"leases/"
DEFINITIONS = ROOT + b"apiextensions.k8s.io/customresourcedefinitions/"
NODE_LEASES = LEASES + b"kube-node-lease/"
SERVER_LEASES = ROOT + b"masterleases/"
SERVER_ENDPOINTS = (
    ROOT + b"services/endpoints/default/kubernetes",
    ROOT + b"endpointslices/default/kubernetes",
)
_UID = re.compile(rb'"uid":"([^"]+)"')
MIRROR = "kubernetes.io/config.mirror"

#: The stored value of each key.
Snapshot = Mapping[bytes, bytes]


@dataclass(frozen=True, slots=True)
class Step:
    """What happens to one key: it is deleted, written, or deleted and then written."""

    key: bytes
    revision: int
    """The key's current revision; 0 if it does not exist."""
    deletes: bool
    wanted: Object | None
    """The object to write, if any."""
    current: Object | None = None


@dataclass(slots=True)
class _Planner:
    saved: Snapshot
    stored: Mapping[bytes, KeyValue]
    new_uid: Callable[[], str]
    uids: dict[str, str] = field(default_factory=dict)
    """The UID that each saved pod has now, if that is another."""

    def steps(self) -> Iterator[Step]:
        keys = sorted(self.saved.keys() | self.stored.keys(), key=lambda k: not k.startswith(PODS))
        for key in keys:
            value, kv = self.saved.get(key), self.stored.get(key)
            if key.startswith(SERVER_LEASES) or key in SERVER_ENDPOINTS:
                continue
            if kv and kv.value == value and not any(uid.encode() in value for uid in self.uids):
                continue
            current = kv and _decode(kv.value)
            wanted = self._wanted(key, None if value is None else _decode(value), current)
            if wanted != current:
                deletes = current is not None and (wanted is None or _differ(wanted, current))
                yield Step(key, kv.mod_revision if kv else 0, deletes, wanted, current)

    def _wanted(self, key: bytes, saved: Object | None, current: Object | None) -> Object | None:
        either = saved or current
        assert either is not None
        namespace = meta.namespace(either).encode()
        if saved is None and namespace and NAMESPACES + namespace not in self.saved:
            return None
        if key.startswith(EVENTS):  # They expire, so none is brought back.
            return saved and current
        if _is_heartbeat(key, either) or (current and _is_heartbeat(key, current)):
            return current
        if self._is_about_a_driver(key, either):
            return current
        if key.startswith(NODES) and self._has_kubelet(meta.name(either)) and current:
            return _as_running(saved, current) if saved else current
        if saved is None:
            return current if key.startswith(VOLUMES) and self._is_reclaimed(either) else None
        if key.startswith(PODS):
            saved = self._pod(saved, current)
        for owner in saved["metadata"].get("ownerReferences") or ():
            owner["uid"] = self.uids.get(owner["uid"], owner["uid"])
        return _with_other_generation(saved, current)

    def _has_kubelet(self, node: str) -> bool:
        return any(NODE_LEASES + node.encode() in keys for keys in (self.stored, self.saved))

    def _is_about_a_driver(self, key: bytes, obj: Object) -> bool:
        """Whether the object records what a CSI driver has done on a running node. A volume is
        moved only by its attacher, which the controller asks once the pods are back.
        """
        if key.startswith(ATTACHMENTS):
            return self._has_kubelet(obj["spec"]["nodeName"])
        return (
            key.startswith(CSI_NODES) and bool(_owners(obj)) and self._has_kubelet(meta.name(obj))
        )

    def _is_reclaimed(self, volume: Object) -> bool:
        """Whether a provisioner will delete the volume and its contents once its claim is gone."""
        spec = volume["spec"]
        deleted = spec.get("persistentVolumeReclaimPolicy") == "Delete" and "claimRef" in spec
        return deleted and PROVISIONED_BY in meta.annotations(volume)

    def _pod(self, saved: Object, current: Object | None) -> Object:
        """A pod that still runs keeps its status. One that does not starts again, as a new pod."""
        nodes = {pod_state.node_name(pod) for pod in (saved, current) if pod}
        if pod_state.is_finished(saved) or not any(map(self._has_kubelet, nodes)):
            return saved
        if (
            current is not None
            and pod_state.is_active(current)
            and len(nodes) == 1
            and (meta.uid(saved) == meta.uid(current) or saved["spec"] == current["spec"])
        ):
            wanted = _as_running(saved, current)
        else:
            status = {"phase": "Pending", "qosClass": saved["status"].get("qosClass", "")}
            metadata = saved["metadata"] | {"uid": self.new_uid()}
            wanted = saved | {"metadata": metadata, "status": status}
        if meta.uid(wanted) != meta.uid(saved):
            self.uids[meta.uid(saved)] = meta.uid(wanted)
        return wanted


def steps(
    saved: Snapshot, stored: Mapping[bytes, KeyValue], new_uid: Callable[[], str]
) -> list[Step]:
    """Return the steps in an order that gives running controllers the least to react to.

    Namespaces and owners come first, but after the surplus pods of an owner that is scaled down,
    which would otherwise choose itself which pods to delete. A CRD is deleted after its objects, so
    that watches see them go. Raises ValueError if a value is not an object.
    """
    found = list(_Planner(saved, stored, new_uid).steps())
    found += _rewrites(found, saved, stored)
    objects = {meta.uid(obj): obj for step in found for obj in (step.current, step.wanted) if obj}
    staying = {meta.uid(step.wanted) for step in found if step.wanted and not step.deletes}

    def rank(step: Step) -> tuple[int, int, bytes]:
        if step.key.startswith(PODS) and not step.wanted and _owners(step.current or {}) & staying:
            return -1, 0, step.key
        if step.key.startswith(DEFINITIONS):
            return (0 if step.wanted else 2), 0, step.key
        depth = _depth(step.wanted or step.current or {}, objects)
        return (0 if step.key.startswith(NAMESPACES) else 1), depth, step.key

    return sorted(found, key=rank)


def _rewrites(found: list[Step], saved: Snapshot, stored: Mapping[bytes, KeyValue]) -> list[Step]:
    """Write the unchanged dependents of what comes back, which may be about to be deleted.

    The controllers that empty a namespace or CRD, or collect garbage, delete an object only at the
    revision at which they have read it.
    """
    back = {s.key: s.wanted for s in found if s.wanted and (s.deletes or s.current is None)}
    uids = {meta.uid(obj).encode() for obj in back.values()}
    namespaces = {key.removeprefix(NAMESPACES) for key in back if key.startswith(NAMESPACES)}
    prefixes = tuple(
        ROOT + f"{obj['spec']['group']}/{obj['spec']['names']['plural']}/".encode()
        for key, obj in back.items()
        if key.startswith(DEFINITIONS)
    )
    unchanged = (stored.keys() & saved.keys()) - {step.key for step in found} if back else ()
    rewrites = []
    for key in unchanged:
        value = stored[key].value
        is_owned = b'"ownerReferences"' in value and not uids.isdisjoint(_UID.findall(value))
        is_inside = key.startswith(prefixes) or key.rsplit(b"/", 2)[1] in namespaces
        if (is_owned or is_inside) and not key.startswith((EVENTS, SERVER_LEASES)):
            rewrites.append(Step(key, stored[key].mod_revision, False, obj := _decode(value), obj))
    return rewrites


def deleted_claims(planned: list[Step]) -> list[str]:
    """Return the PersistentVolumeClaims that would be gone, as NAMESPACE/NAME."""
    return [
        meta.key(step.current)
        for step in planned
        if step.key.startswith(CLAIMS)
        and step.current
        and meta.uid(step.current) != meta.uid(step.wanted or {})
    ]


def _depth(obj: Object, objects: Mapping[str, Object]) -> int:
    """Count the generations of owners that are among `objects`."""
    seen: set[str] = set()
    generation, depth = [obj], 0
    while owners := {uid for each in generation for uid in _owners(each) if uid in objects} - seen:
        seen |= owners
        generation, depth = [objects[uid] for uid in owners], depth + 1
    return depth


def _owners(obj: Object) -> set[str]:
    return {owner["uid"] for owner in meta.metadata(obj).get("ownerReferences") or ()}


def _decode(value: bytes) -> Object:
    is_protobuf = value.startswith(encoded.PROTOBUF_MAGIC)
    obj: Object = protobuf.decode(value) if is_protobuf else orjson.loads(value)
    obj.setdefault("metadata", {})
    return obj


def _differ(wanted: Object, current: Object) -> bool:
    """Whether no update could turn one into the other, so that clients must see a deletion."""
    revived = meta.is_deleting(current) and not meta.is_deleting(wanted)
    return revived or meta.uid(wanted) != meta.uid(current)


def _is_heartbeat(key: bytes, obj: Object) -> bool:
    if key.startswith(LEASES):
        return "renewTime" in obj.get("spec", ())
    return key.startswith(PODS) and MIRROR in meta.annotations(obj)


def _as_running(saved: Object, current: Object) -> Object:
    own = ("uid", "creationTimestamp", "managedFields")
    kept = {key: current["metadata"][key] for key in own if key in current["metadata"]}
    return saved | {"metadata": saved["metadata"] | kept, "status": current.get("status", {})}


def _with_other_generation(saved: Object, current: Object | None) -> Object:
    """Operators notice a new spec by its generation, which two histories can have in common."""
    generation = saved["metadata"].get("generation")
    is_update = current and generation and not _differ(saved, current)
    if current and is_update and generation == current["metadata"].get("generation"):
        saved["metadata"]["generation"] += saved.get("spec") != current.get("spec")
    return saved
