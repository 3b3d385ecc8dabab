"""The one builder of pods. A suite sets its own defaults with `functools.partial`."""

import copy
from typing import Any

from podling.kube.objects.meta import Object
from podling.kube.objects.timestamps import format_time

_METADATA = ("namespace", "uid", "resourceVersion", "labels", "annotations", "ownerReferences")
_CONTAINER = (
    *("image", "command", "args", "workingDir", "env", "ports", "volumeMounts", "lifecycle"),
    *("startupProbe", "readinessProbe", "livenessProbe", "imagePullPolicy"),
)
_STATUS = (
    *("phase", "reason", "message", "startTime", "podIP", "conditions"),
    *("containerStatuses", "initContainerStatuses"),
)


def pod(name: str = "p", *containers: Object, **fields: Any) -> Object:
    """Return a pod, with each field in the part where Kubernetes has it.

        pod("web", labels={"app": "web"}, command=["true"], nodeName="n1", phase="Running")

    The functions below name the shorthands, such as `ready`. Any other field goes into the spec,
    unless it is given inside `metadata`, `container` or `status`. Without `containers`, the pod has
    one. A value may be a function of the pod's name.
    """
    fields = {key: value(name) if callable(value) else value for key, value in fields.items()}
    metadata = {"name": name} | _take_metadata(fields)
    main = _take_container(fields)
    status = _take_status(fields, main["name"])
    spec = {"containers": list(containers) or [main], **fields}
    made = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
    return made if status is None else made | {"status": status}


def app_label(name: str) -> dict[str, str]:
    return {"app": name}


def owner_reference(owner: Object) -> Object:
    return {
        "apiVersion": owner["apiVersion"],
        "kind": owner["kind"],
        "name": owner["metadata"]["name"],
        "uid": owner["metadata"]["uid"],
        "controller": True,
        "blockOwnerDeletion": True,
    }


def an_owner(kind: str, name: str = "web") -> Object:
    """Return as much of a workload as the `owner` of a pod needs."""
    version = "batch/v1" if kind == "Job" else "apps/v1"
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "uid": name}}


def _take(fields: Object, keys: tuple[str, ...]) -> Object:
    # Tests edit their pods, which must not change the defaults of their suite.
    return {key: copy.copy(fields.pop(key)) for key in keys if key in fields}


def _take_metadata(fields: Object) -> Object:
    metadata = _take(fields, _METADATA)
    if owner := fields.pop("owner", None):
        metadata["ownerReferences"] = [owner_reference(owner)]
    if "created" in fields:
        metadata["creationTimestamp"] = format_time(fields.pop("created"))
    if fields.pop("deleting", False):
        metadata["deletionTimestamp"] = format_time(0.0)
    return metadata | fields.pop("metadata", {})


def _take_container(fields: Object) -> Object:
    container = {"name": fields.pop("container_name", "main"), "image": "busybox"}
    if "requests" in fields:
        container["resources"] = {"requests": dict(fields.pop("requests"))}
    if port := fields.pop("host_port", 0):
        container["ports"] = [{"containerPort": 80, "hostPort": port}]
    return container | _take(fields, _CONTAINER) | fields.pop("container", {})


def _take_status(fields: Object, container: str) -> Object | None:
    status = _take(fields, _STATUS)
    if (address := fields.pop("address", None)) is not None:
        status |= {"podIP": address, "podIPs": [{"ip": address}] if address else []}
    if "ready" in fields:
        ready = {"type": "Ready", "status": str(bool(fields.pop("ready")))}
        if "ready_at" in fields:
            ready["lastTransitionTime"] = format_time(fields.pop("ready_at"))
        status["conditions"] = [ready]
    if "restarts" in fields:
        status["containerStatuses"] = [{"name": container, "restartCount": fields.pop("restarts")}]
    if "status" in fields:
        return status | fields.pop("status")
    return status or None
