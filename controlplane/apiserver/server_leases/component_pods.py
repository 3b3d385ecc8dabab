"""What must be written for the control plane's components to be seen as pods. Pure.

They are mirror pods in `kube-system`, as kubeadm's clusters have them: no kubelet runs them, and
their node is a replica, which is no Node. Each server makes those of its own replica and reports
how they do; of the others it reports whether they are ready, by whether their API server lives.
"""

import copy
import hashlib
from collections.abc import Collection, Iterable, Mapping, Set
from dataclasses import dataclass

from podling.controlplane.apiserver.server_leases.endpoint_reconciler import Plan
from podling.controlplane.apiserver.server_leases.lease_keys import Endpoint
from podling.controlplane.apiserver.server_leases.slice_plan import Create, Remove, Replace, Write
from podling.kube import zero_values
from podling.kube.objects import meta, timestamps
from podling.kube.objects.meta import Object

NAMESPACE = "kube-system"
COMPONENTS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
TIER = {"tier": "control-plane"}
SOURCE = "kubernetes.io/config."
ADDRESS = "kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint"
"""Annotation by which the other servers find the lease of the pod's API server."""
READINESS = ("Ready", "ContainersReady")
CONDITIONS = ("PodReadyToStartContainers", "Initialized", "PodScheduled", *READINESS)


@dataclass(frozen=True, slots=True)
class ReplicaComponents:
    """The components of one replica, which live and die together."""

    replica: str
    """Its name, such as `replica-1`."""
    endpoint: Endpoint
    """Of its API server."""
    image: str
    started: float
    """Seconds since 1970."""
    members: Set[str] | None = None
    """Names of the replicas that the cluster has, if they are known; the set may change."""


def concerns(name: str, labels: Mapping[str, str]) -> bool:
    del name
    return labels.items() >= TIER.items() and labels.get("component") in COMPONENTS


def planner(own: ReplicaComponents) -> Plan:
    """The plan of the server that belongs to these components."""
    wanted = {meta.name(pod): pod for pod in (_pod(own, name) for name in COMPONENTS)}

    def plan(living: Collection[Endpoint], found: Iterable[Object]) -> list[Write]:
        """`found` are those that `concerns` names, as they are now."""
        pods = {meta.name(pod): pod for pod in found}
        writes: list[Write] = [Create(pod) for name, pod in wanted.items() if name not in pods]
        alive = {str(endpoint) for endpoint in living}
        for name, pod in pods.items():
            if meta.is_deleting(pod):
                # No kubelet confirms that it has ended; it is made again while its process lives.
                writes.append(Remove(pod))
            elif name in wanted and _hash(pod) != _hash(wanted[name]):
                writes.append(Remove(pod))  # of another version or address
            elif name in wanted:
                writes += _to_status(pod, wanted[name]["status"])
            elif (address := meta.annotations(pod).get(ADDRESS)) and address not in alive:
                if own.members is None or pod["spec"].get("nodeName") in own.members:
                    writes += _to_status(pod, _not_ready(pod["status"]))
                else:
                    writes.append(Remove(pod))  # It was removed, or is known from a backup.
        return writes

    return plan


def _hash(pod: Object) -> str | None:
    return meta.annotations(pod).get(f"{SOURCE}hash")


def _to_status(pod: Object, status: Object) -> list[Write]:
    return (
        []
        if _as_stored(pod.get("status")) == _as_stored(status)
        else [Replace({**pod, "status": status})]
    )


def _as_stored(status: Object | None) -> Object:
    pod = {"status": copy.deepcopy(status)}
    zero_values.fill("io.k8s.api.core.v1.Pod", pod, ("status",))
    return pod


def _not_ready(status: Object) -> Object:
    """Of a replica that does not answer; when it does again, it reports so itself."""
    status = copy.deepcopy(status)
    for condition in status.get("conditions", ()):
        if condition["type"] in READINESS:
            condition |= {"status": "False", "reason": "ReplicaNotResponding"}
    for container in status.get("containerStatuses", ()):
        container["ready"] = False
    return status


def _pod(own: ReplicaComponents, component: str) -> Object:
    name = f"{component}-{own.replica}"
    digest = hashlib.sha256(f"{name} {own.endpoint} {own.image}".encode()).hexdigest()[:32]
    return {
        "metadata": {
            "name": name,
            "namespace": NAMESPACE,
            "labels": {"component": component, **TIER},
            "annotations": {
                f"{SOURCE}hash": digest,
                f"{SOURCE}mirror": digest,
                f"{SOURCE}source": "file",
                ADDRESS: str(own.endpoint),
            },
        },
        "spec": {
            "containers": [{"name": component, "image": own.image}],
            "hostNetwork": True,
            "nodeName": own.replica,
            "priorityClassName": "system-node-critical",
            "tolerations": [{"effect": "NoExecute", "operator": "Exists"}],
        },
        "status": _status(own, component),
    }


def _status(own: ReplicaComponents, component: str) -> Object:
    address, started = own.endpoint.address, timestamps.format_time(own.started)
    return {
        "phase": "Running",
        "conditions": [
            {"type": condition, "status": "True", "lastTransitionTime": started}
            for condition in CONDITIONS
        ],
        "containerStatuses": [
            {
                "name": component,
                "image": own.image,
                "imageID": own.image,
                "ready": True,
                "started": True,
                "restartCount": 0,
                "state": {"running": {"startedAt": started}},
            }
        ],
        "hostIP": address,
        "hostIPs": [{"ip": address}],
        "podIP": address,
        "podIPs": [{"ip": address}],
        "qosClass": "BestEffort",
        "startTime": started,
    }
