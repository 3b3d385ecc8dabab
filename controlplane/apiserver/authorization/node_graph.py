"""A graph that relates each node to the objects that its pods need.

    secret, config map, service account, resource claim <- pod <- node
    secret <- persistent volume <- claim <- pod <- node
    volume attachment, resource slice, pod certificate request <- node

The watcher of these kinds calls `put` for every object it loads and every change, and `remove` for
deletions, in the order of events. Source: the Kubernetes document "Using Node Authorization".
"""

from collections.abc import Iterable

from podling.controlplane.apiserver.authorization import pod_references
from podling.controlplane.apiserver.authorization.pod_references import Reference
from podling.kube.objects import meta
from podling.kube.objects.meta import MIRROR, Object

NAMING = {
    "VolumeAttachment": "volumeattachments.storage.k8s.io",
    "ResourceSlice": "resourceslices.resource.k8s.io",
    "PodCertificateRequest": "podcertificaterequests.certificates.k8s.io",
}
"""Kinds whose `spec.nodeName` is the one node that they are for."""
KINDS = frozenset({"Pod", "PersistentVolume", *NAMING})


class NodeGraph:
    """Tells in constant time whether a node needs an object. It has a single writer."""

    def __init__(self) -> None:
        self._pods: dict[Reference, tuple[str, frozenset[Reference]]] = {}
        """The node and the referenced objects of each bound pod."""
        self._readers: dict[Reference, dict[str, int]] = {}
        """For each object, the number of pods on each node that refer to it."""
        self._volumes: dict[str, tuple[Reference, frozenset[Reference]]] = {}
        """The claim of each bound PersistentVolume, and the Secrets needed to mount it."""
        self._secret_volumes: dict[Reference, set[str]] = {}
        self._nodes: dict[Reference, str] = {}
        """The node of each object that has a `spec.nodeName`, other than pods."""

    def load(self, objects: Iterable[Object]) -> None:
        """Replace the content of the graph with `objects`."""
        for held in (
            self._pods, self._readers, self._volumes, self._secret_volumes, self._nodes,
        ):  # fmt: skip
            held.clear()
        for obj in objects:
            self.put(obj)

    def put(self, obj: Object) -> None:
        """Add or update an object of one of `KINDS`."""
        match obj["kind"]:
            case "Pod":
                self._put_pod(obj)
            case "PersistentVolume":
                self._put_volume(obj)
            case kind:
                node = (obj.get("spec") or {}).get("nodeName") or ""
                self._nodes[Reference(NAMING[kind], meta.namespace(obj), meta.name(obj))] = node

    def remove(self, obj: Object) -> None:
        """Remove an object, given by its last state or its kind, name and namespace."""
        match obj["kind"]:
            case "Pod":
                self._forget_pod(Reference("pods", meta.namespace(obj), meta.name(obj)))
            case "PersistentVolume":
                self._forget_volume(meta.name(obj))
            case kind:
                key = Reference(NAMING[kind], meta.namespace(obj), meta.name(obj))
                self._nodes.pop(key, None)

    def relates(self, node: str, obj: Reference) -> bool:
        """Return whether the kubelet of `node` needs to read `obj`."""
        # CEL's `authorizer` also asks from the worker thread, so each entry is read in one step.
        if obj.resource == "pods":
            return (pod := self._pods.get(obj)) is not None and pod[0] == node
        if obj.resource == "persistentvolumes":
            return self._mounts(node, obj.name)
        if (named := self._nodes.get(obj)) is not None:
            return named == node
        return self._reads(node, obj) or any(
            self._mounts(node, volume) for volume in tuple(self._secret_volumes.get(obj, ()))
        )

    def _reads(self, node: str, obj: Reference) -> bool:
        readers = self._readers.get(obj)
        return readers is not None and node in readers

    def _mounts(self, node: str, volume: str) -> bool:
        return (bound := self._volumes.get(volume)) is not None and self._reads(node, bound[0])

    def _put_pod(self, pod: Object) -> None:
        key = Reference("pods", meta.namespace(pod), meta.name(pod))
        node = (pod.get("spec") or {}).get("nodeName") or ""
        if not node:
            self._forget_pod(key)
            return
        # A node makes mirror pods itself, and must not gain access by what it writes into them.
        is_mirror = MIRROR in meta.annotations(pod)
        refers = frozenset[Reference]() if is_mirror else pod_references.references(pod)
        if self._pods.get(key) == (node, refers):
            return
        self._forget_pod(key)
        self._pods[key] = node, refers
        for obj in refers:
            readers = self._readers.setdefault(obj, {})
            readers[node] = readers.get(node, 0) + 1

    def _forget_pod(self, key: Reference) -> None:
        node, refers = self._pods.pop(key, ("", frozenset()))
        for obj in refers:
            readers = self._readers[obj]
            readers[node] -= 1
            if not readers[node]:
                del readers[node]
            if not readers:
                del self._readers[obj]

    def _put_volume(self, volume: Object) -> None:
        name = meta.name(volume)
        self._forget_volume(name)
        claim = (volume.get("spec") or {}).get("claimRef")
        if not claim:
            return
        key = Reference(
            "persistentvolumeclaims", claim.get("namespace") or "", claim.get("name") or ""
        )
        secrets = pod_references.volume_secrets(volume)
        self._volumes[name] = key, secrets
        for secret in secrets:
            self._secret_volumes.setdefault(secret, set()).add(name)

    def _forget_volume(self, name: str) -> None:
        _, secrets = self._volumes.pop(name, (None, frozenset()))
        for secret in secrets:
            volumes = self._secret_volumes[secret]
            volumes.discard(name)
            if not volumes:
                del self._secret_volumes[secret]
