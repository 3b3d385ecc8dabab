"""Builders of nodes, pods and claims, every option defaulted."""

from collections.abc import Iterable, Mapping
from functools import partial
from typing import Any

from podling.controlplane.scheduler.node_info import NodeInfo, node_facts
from podling.controlplane.scheduler.plugins.plugin import GetObject, Plugin
from podling.controlplane.scheduler.plugins.volume_binding import NO_VOLUMES, PodVolumes
from podling.controlplane.scheduler.pod_info import PodInfo, pod_info
from podling.controlplane.scheduler.profiles import Listers, Profile, default_profile
from podling.controlplane.scheduler.snapshot import Snapshot
from podling.kube.objects import meta, volumes
from podling.kube.objects.meta import Object
from tests import manifests

DELAYED = {
    "apiVersion": "storage.k8s.io/v1",
    "kind": "StorageClass",
    "metadata": {"name": "delayed"},
    "provisioner": "example.com/disk",
    "volumeBindingMode": "WaitForFirstConsumer",
}
DATA = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]


def node(
    name: str = "n1",
    *,
    cpu: str = "4",
    memory: str = "8Gi",
    pods: str = "110",
    labels: Mapping[str, str] | None = None,
    taints: Iterable[Mapping[str, str]] = (),
    unschedulable: bool = False,
    extended: Mapping[str, str] | None = None,
    images: Mapping[str, int] | None = None,
) -> Object:
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": name,
            "labels": {"kubernetes.io/hostname": name, **(labels or {})},
        },
        "spec": {"taints": list(taints), "unschedulable": unschedulable},
        "status": {
            "allocatable": {"cpu": cpu, "memory": memory, "pods": pods, **(extended or {})},
            "images": [
                {"names": [name], "sizeBytes": size} for name, size in (images or {}).items()
            ],
        },
    }


pod = partial(
    manifests.pod,
    namespace="default",
    uid="uid-{}".format,
    labels={},
    image="app",
    requests={},
    phase="Pending",
)


def a_pod(name: str = "p", **more: Any) -> PodInfo:
    return pod_info(pod(name, **more))


def terminating(name: str, reason: str = "PreemptionByScheduler", **more: Any) -> PodInfo:
    """A pod that is being deleted; `reason` is that of its condition DisruptionTarget."""
    made = pod(name, phase="Running", **more)
    made["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    condition = {"type": "DisruptionTarget", "status": "True", "reason": reason}
    made["status"]["conditions"] = [condition]
    return pod_info(made)


def a_node(name: str = "n1", running: Iterable[PodInfo] = (), **more: Any) -> NodeInfo:
    info = NodeInfo(node_facts(node(name, **more)))
    for each in running:
        info.add(each)
    return info


def node_affinity(kind: str, value: Any) -> Object:
    """`kind` is `required` or `preferred`."""
    return {"nodeAffinity": {f"{kind}DuringSchedulingIgnoredDuringExecution": value}}


def expression(key: str, operator: str, *values: str) -> Object:
    return {"key": key, "operator": operator, "values": list(values)}


def a_profile(volumes: PodVolumes = NO_VOLUMES) -> Profile:
    """Upstream's plug-ins, with these volumes for every pod."""
    return default_profile(Listers(lambda pod: volumes))


def verdicts(plugin: Plugin[Any], pod: PodInfo, *nodes: NodeInfo) -> list[list[str]]:
    """What the plug-in has against each node."""
    state = plugin.prepare(pod, Snapshot.of(nodes))
    return [[] if state is None else list(plugin.filter(state, node)) for node in nodes]


def points(plugin: Plugin[Any], pod: PodInfo, *nodes: NodeInfo) -> list[float] | None:
    """The plug-in's score of each node; None if they are alike to it."""
    state = plugin.prepare(pod, Snapshot.of(nodes))
    return None if state is None else plugin.score(state, nodes)


def a_claim(class_name: str = "delayed", volume: str = "", **annotations: str) -> Object:
    if volume:
        annotations[volumes.BIND_COMPLETED] = "yes"
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": "data", "namespace": "default", "annotations": annotations},
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": "1Gi"}},
            "storageClassName": class_name,
            "volumeName": volume,
        },
        "status": {"phase": "Bound" if volume else "Pending"},
    }


def reader(*objects: Object) -> GetObject:
    """What a plug-in reads these objects with."""
    known = {(each["kind"], meta.key(each)): each for each in objects}
    return lambda kind, key: known.get((kind.kind, key))


def mounts(*claims: str) -> list[Object]:
    return [{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in claims]
