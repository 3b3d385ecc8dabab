"""Static pods, which come from files of the node, and the mirror pods that show them. Pure.

A static pod's uid is a hash of its manifest, so a changed file is another pod of the same name.
Source: Kubernetes documentation, "Create static Pods".
"""

import hashlib

import orjson

from podling.kube.objects import meta
from podling.kube.objects.meta import Object

SOURCE = "kubernetes.io/config.source"
HASH = "kubernetes.io/config.hash"
MIRROR = "kubernetes.io/config.mirror"


def from_manifest(manifest: Object, node_name: str) -> Object:
    """Return the static pod that a manifest defines on this node."""
    text = orjson.dumps([node_name, manifest], option=orjson.OPT_SORT_KEYS)
    uid = hashlib.sha256(text).hexdigest()[:32]
    metadata = {
        "name": f"{meta.name(manifest)}-{node_name}",
        "namespace": meta.namespace(manifest) or "default",
        "uid": uid,
        "labels": dict(meta.labels(manifest)),
        "annotations": {**meta.annotations(manifest), SOURCE: "file", HASH: uid},
    }
    spec = {**manifest["spec"], "nodeName": node_name}
    # Evicting the mirror pod would not move the pod.
    stays = {"operator": "Exists", "effect": "NoExecute"}
    spec["tolerations"] = [*(spec.get("tolerations") or ()), stays]
    for field in spec.keys() & {"initContainers", "containers"}:
        defaults = {"terminationMessagePath": "/dev/termination-log"}
        spec[field] = [defaults | container for container in spec[field]]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def is_static(pod: Object) -> bool:
    """Return whether a pod is static: it has the source annotation and no resourceVersion."""
    return SOURCE in meta.annotations(pod) and not meta.resource_version(pod)


def is_mirror(pod: Object) -> bool:
    return MIRROR in meta.annotations(pod)


def mirrors(mirror: Object, pod: Object) -> bool:
    """Return whether `mirror` is the mirror of exactly this static pod, and is not being
    deleted.
    """
    return meta.annotations(mirror).get(MIRROR) == meta.uid(pod) and not meta.is_deleting(mirror)


def mirror_of(pod: Object, node: Object) -> Object:
    """Return the mirror pod to create for a static pod, owned by its Node."""
    owner = {"apiVersion": "v1", "kind": "Node", "name": meta.name(node), "uid": meta.uid(node)}
    metadata = {
        "name": meta.name(pod),
        "namespace": meta.namespace(pod),
        "labels": meta.labels(pod),
        "annotations": {**meta.annotations(pod), MIRROR: meta.uid(pod)},
        "ownerReferences": [{**owner, "controller": True}],
    }
    return {**pod, "metadata": metadata}
