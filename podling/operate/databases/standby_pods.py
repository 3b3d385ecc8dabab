"""Makes the pods that build and run a standby, from the pod of its primary. Pure.

The standby's pod differs from the primary's only in its labels, owner and node. The file
`standby.signal` makes it a standby, so it can go on as the application's pod once it is promoted.
"""

import base64
import hashlib
from collections.abc import Sequence
from typing import Final

import orjson

from podling.kube.objects import meta, pod_state, service_annotations
from podling.kube.objects.database_roles import STANDBY_POD, Standby
from podling.kube.objects.meta import Object
from podling.operate.databases import queries
from podling.operate.databases.plan.observations import Source
from podling.operate.databases.plan.standby import PodState

ORIGINAL: Final = "podling.io/standby-of"
"""The annotation with the labels and the owner that a standby's pod gets when it is promoted."""
_LASTING: Final = frozenset({"persistentVolumeClaim", "ephemeral", "hostPath", "nfs", "csi"})
_ONLY_FOR_SERVERS: Final = ("readinessProbe", "livenessProbe", "startupProbe", "lifecycle", "args")


def servers(pods: Sequence[Object]) -> list[Object]:
    """Return the application's pods that run a claim's server, or will, the likeliest first."""
    found = [each for each in pods if owner_of(each).get("kind") != "Job"]
    return sorted(found, key=lambda pod: (not running_container(pod), not pod_state.is_active(pod)))


def obstacle(pods: Sequence[Object]) -> str:
    """Return why the server in these pods of the application can have no standby, or ""."""
    running = [each for each in pods if pod_state.is_active(each) and running_container(each)]
    if len(running) > 1:
        return "several pods use its volume"
    for pod in running:
        spec = pod["spec"]
        if owner_of(pod).get("kind") != "ReplicaSet":
            return "its pod does not belong to a Deployment"
        if len(spec["containers"]) > 1 or spec.get("initContainers"):
            return "its pod has several containers"
        if sum(not _LASTING.isdisjoint(each) for each in spec.get("volumes") or ()) > 1:
            return "its pod has another volume with lasting data"
    return ""


def owner_of(pod: Object) -> Object:
    return meta.controller_of(pod) or {}


def running_container(pod: Object) -> str:
    """Return the runtime's ID of the pod's container if that runs, or else ""."""
    for each in pod.get("status", {}).get("containerStatuses") or ():
        if "running" in each.get("state", {}):
            return str(each.get("containerID", "").rpartition("/")[2])
    return ""


def address(pod: Object) -> str:
    return str(pod.get("status", {}).get("podIP", ""))


def state(pod: Object | None) -> PodState:
    if pod is None:
        return PodState.ABSENT
    if meta.is_deleting(pod):
        return PodState.DELETING
    ended = {"Succeeded": PodState.SUCCEEDED, "Failed": PodState.FAILED}
    return ended.get(pod_state.phase(pod), PodState.ACTIVE)


def failure(pod: Object) -> str:
    """Return why a pod has failed or cannot start, or ""."""
    status = pod.get("status", {})
    for each in (each.get("state", {}) for each in status.get("containerStatuses") or ()):
        ended, waiting = each.get("terminated", {}), each.get("waiting", {})
        if ended.get("exitCode"):
            lines = ended.get("message", "").strip().splitlines()
            return str(next((it for it in lines if "error" in it), " ".join(lines[-1:])))[:300]
        if waiting.get("reason", "").endswith(("BackOff", "NeverPull", "ContainerError")):
            return str(waiting.get("message", waiting["reason"]))[:300]
    return str(status.get("message", "")) if pod_state.phase(pod) == "Failed" else ""


def original(pod: Object) -> Object:
    """Return the `labels` and `ownerReferences` of the pod that a standby's pod was made from."""
    return dict(orjson.loads(meta.annotations(pod).get(ORIGINAL, "{}")))


def template_of(pod: Object) -> str:
    """Return the UID of the ReplicaSet whose template a standby's pod has."""
    return str(owner_of({"metadata": original(pod)}).get("uid", ""))


def server_pod(primary: Object, claim: Object, standby: Standby) -> Object:
    prefix = f"{owner_of(primary).get('name', meta.name(claim))}-"[:58]
    suffix = hashlib.sha256(f"{meta.uid(primary)} {standby.number}".encode()).hexdigest()[:5]
    kept = {"labels": meta.labels(primary), "ownerReferences": meta.owner_references(primary)}
    notes = {**meta.annotations(primary), ORIGINAL: orjson.dumps(kept).decode()}
    # The primary's anti-affinity would keep its own replacement from being scheduled.
    spec = {
        k: v for k, v in primary["spec"].items() if k not in ("affinity", "ephemeralContainers")
    }
    labels = {STANDBY_POD: str(standby.number)}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": _owned(claim, prefix + suffix) | {"labels": labels, "annotations": notes},
        "spec": spec | {"nodeName": standby.node},
    }


def backup_name(claim: Object, standby: Standby) -> str:
    return f"{meta.name(claim)[:40].rstrip('.-')}-base-backup-{standby.number}"


def backup_pod(primary: Object, claim: Object, standby: Standby, source: Source) -> Object:
    pod, name = server_pod(primary, claim, standby), backup_name(claim, standby)
    given = pod["spec"]["containers"][0]
    password = {"secretKeyRef": {"name": name, "key": "password"}}
    variables = [each for each in given.get("env") or () if each["name"] != "PGPASSWORD"]
    arguments = source.address, str(source.port), standby.name
    container = {k: v for k, v in given.items() if k not in _ONLY_FOR_SERVERS} | {
        "command": ["sh", "-ec", queries.BASE_BACKUP, "sh", *arguments],
        "env": [*variables, {"name": "PGPASSWORD", "valueFrom": password}],
        "terminationMessagePolicy": "FallbackToLogsOnError",
    }
    changes = {"restartPolicy": "Never", "terminationGracePeriodSeconds": 1}
    spec = pod["spec"] | changes | {"containers": [container]}
    return pod | {"metadata": pod["metadata"] | {"name": name}, "spec": spec}


def password_secret(claim: Object, standby: Standby, password: bytes) -> Object:
    metadata = _owned(claim, backup_name(claim, standby))
    data = {"password": base64.b64encode(password).decode()}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data}


def network_policy(claim: Object) -> Object:
    """Return a policy that admits nobody to standbys, which lack the labels that others select."""
    metadata = _owned(claim, f"{meta.name(claim)[:240]}-standby")
    selector = {"matchExpressions": [{"key": STANDBY_POD, "operator": "Exists"}]}
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": metadata | {"annotations": {service_annotations.FALLBACK: "true"}},
        "spec": {"podSelector": selector, "policyTypes": ["Ingress"]},
    }


def _owned(claim: Object, name: str) -> Object:
    """A drain evicts only pods that have a controller."""
    owner = meta.controller_reference(claim) | {"blockOwnerDeletion": False}
    return {"name": name, "namespace": meta.namespace(claim), "ownerReferences": [owner]}
