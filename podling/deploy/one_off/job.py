"""Makes the Job of a one-off command, and tells how its pod is doing. Pure."""

import math
from collections.abc import Sequence
from typing import Final

from podling.kube import kinds
from podling.kube.objects import conditions, meta, project_users
from podling.kube.objects.meta import Object
from podling.kube.objects.project_labels import AWAIT_ATTACH, ONE_OFF
from podling.node.images import packed_names

ATTACH_SECONDS: Final = 30
KEPT_SECONDS: Final = 60
"""The seconds for which a finished one-off Job is kept, if the command that created it has not
deleted it.
"""
NOT_FOUND, NOT_STARTED = 127, 126
_OF_A_SERVER: Final = frozenset(
    {"args", "ports", "lifecycle", "readinessProbe", "livenessProbe", "startupProbe"}
    | {"affinity", "topologySpreadConstraints", "readinessGates"}
)
"""The fields of a service's pod and container that a one-off pod does not inherit.

Affinity rules are among them, because the scheduler already puts a pod on the node of its volumes.
"""
_STARTING: Final = (None, "ContainerCreating", "PodInitializing")


def manifest(
    workload: Object, command: Sequence[str], timeout: float, *, is_terminal: bool
) -> Object:
    """Return a Job that runs `command` in a copy of the workload's pod.

    The pod lacks the workload's labels, so that it gets no traffic and is not counted as a replica.
    The Job has a deadline, which the client removes once it has attached.
    """
    spec = _kept(workload["spec"]["template"]["spec"])
    container = _kept(spec["containers"][0])
    field = "command" if packed_names.is_packed(container["image"]) else "args"
    container[field] = [word.replace("$", "$$") for word in command]
    container |= {"stdin": True, "stdinOnce": True, "tty": is_terminal}
    # As PID 1, most programs would survive Ctrl-C.
    spec |= {"containers": [container], "restartPolicy": "Never", "shareProcessNamespace": True}
    service = meta.name(workload)
    labels = {ONE_OFF: service}
    notes = {AWAIT_ATTACH: "true", **project_users.marks(workload["spec"]["template"])}
    return {
        "apiVersion": kinds.JOB.api_version,
        "kind": kinds.JOB.kind,
        "metadata": {
            "generateName": f"{service}-run-",
            "namespace": meta.namespace(workload),
            "labels": labels,
        },
        "spec": {
            "backoffLimit": 0,
            "activeDeadlineSeconds": math.ceil(min(timeout, 1 << 30)) + ATTACH_SECONDS,
            "ttlSecondsAfterFinished": KEPT_SECONDS,
            "template": {
                "metadata": {"labels": labels, "annotations": notes},
                "spec": spec,
            },
        },
    }


def unattached(workload: Object, command: Sequence[str], timeout: float) -> Object:
    """Return a Job that runs `command` in the workload's image, and logs its output.

    It has neither the image's entrypoint nor the workload's volumes and variables.
    """
    made = manifest(workload, command, timeout, is_terminal=False)
    template = made["spec"]["template"]
    del template["metadata"]["annotations"][AWAIT_ATTACH]
    template["spec"].pop("volumes", None)
    given = template["spec"]["containers"][0]
    kept = {name: given[name] for name in ("name", "image", "resources") if name in given}
    template["spec"]["containers"] = [kept | {"command": [*command]}]
    return made


def _kept(fields: Object) -> Object:
    return {name: value for name, value in fields.items() if name not in _OF_A_SERVER}


def state(pod: Object) -> Object:
    """Return the state of the pod's container, such as `{"running": {...}}`, or {}."""
    statuses = pod.get("status", {}).get("containerStatuses") or [{}]
    found: Object = statuses[0].get("state", {})
    return found


def start_error(pod: Object, events: Sequence[Object]) -> str:
    """Return why a pod cannot start, or "" if nothing is known to be wrong.

    `events` are the pod's Events, or those of its Job if there is no pod yet.
    """
    waiting = state(pod).get("waiting", {})
    if waiting.get("reason") not in _STARTING:
        return str(waiting.get("message") or waiting["reason"])
    if conditions.status_of(pod, "PodScheduled") == "False":
        return str(
            (conditions.of(pod, "PodScheduled") or {}).get("message", "no node can run the pod")
        )
    last = max(events, key=lambda each: int(each["metadata"]["resourceVersion"]), default={})
    return str(last.get("message", "")) if last.get("type") == "Warning" else ""


def outcome(pod: Object) -> tuple[int, str] | None:
    """Return the command's exit status and a message for the user, or None if it has not ended."""
    if not (ended := state(pod).get("terminated")):
        return None
    reason, message = ended.get("reason"), ended.get("message", "")
    if reason == "StartError":
        is_missing = "not found" in message or "no such file" in message
        return NOT_FOUND if is_missing else NOT_STARTED, f"the command cannot start: {message}"
    if reason == "OOMKilled":
        return ended["exitCode"], "the command was killed, because it ran out of memory"
    return ended["exitCode"], pod["status"].get("message", "")
