"""Plans the pods that represent the control-plane components in `kube-system`. Pure.

They are mirror pods, as in a kubeadm cluster, but no kubelet runs them and their `nodeName` is a
replica, not a Node. Each server creates the pods of its own replica and reports their status. It
marks the pods of another replica as not ready when that replica's API server is not alive.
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
ADD_ONS = {"coredns": "kube-dns", "kindnet": "kindnet", "kube-proxy": "kube-proxy"}
"""The pods that tools wait for in kind, each with its label `k8s-app`. Nodes do their work."""
TIER = {"tier": "control-plane"}
SOURCE = "kubernetes.io/config."
ADDRESS = "kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint"
"""Annotation by which the other servers find the lease of the pod's API server."""
READINESS = ("Ready", "ContainersReady")
CONDITIONS = ("PodReadyToStartContainers", "Initialized", "PodScheduled", *READINESS)


@dataclass(frozen=True, slots=True)
class ReplicaComponents:
    """Describes the control-plane components of one replica, which run and fail together."""

    replica: str
    """The replica's name, such as `replica-1`."""
    endpoint: Endpoint
    """The endpoint of the replica's API server."""
    image: str
    started: float
    """The Unix time at which the replica started."""
    members: Set[str] | None = None
    """Names of the replicas that the cluster has, if they are known; the set may change."""
    shows_add_ons: bool = False


def concerns(name: str, labels: Mapping[str, str]) -> bool:
    del name
    return labels.items() >= TIER.items() and labels.get("component") in (*COMPONENTS, *ADD_ONS)


def planner(own: ReplicaComponents) -> Plan:
    """Return the function that plans the pod writes of the server on this replica."""
    wanted = {meta.name(pod): pod for pod in (_pod(own, name) for name in COMPONENTS)}
    if own.shows_add_ons:
        wanted |= {meta.name(pod): pod for pod in (_add_on(own, name) for name in ADD_ONS)}

    def plan(living: Collection[Endpoint], found: Iterable[Object]) -> list[Write]:
        """Plan the writes, given the current pods that `concerns` selects in `found`."""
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
    """Return a not-ready copy of a silent replica's pod status; it restores its own when back."""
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


def _add_on(own: ReplicaComponents, component: str) -> Object:
    pod = _pod(own, component)
    pod["metadata"]["labels"]["k8s-app"] = ADD_ONS[component]
    # With an address, it would become an endpoint of the Service kube-dns.
    del pod["status"]["podIP"], pod["status"]["podIPs"]
    return pod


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
