"""Helpers that read containers, policies and volumes from a pod's spec. Pure."""

from collections.abc import Iterable, Iterator

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.node.kubelet.planning import restart_policy

API_ACCESS = "kube-api-access-"
"""The name prefix of the service account token volume that admission adds to a pod."""
SHORTEST_GRACE = 1
"""The shortest grace period in seconds, so that even a force-deleted pod gets SIGTERM."""
FORCED_GRACE = 2
"""The longest grace period, in seconds, for a pod that is no longer in the API."""
STATUSES = {
    "initContainers": "initContainerStatuses",
    "containers": "containerStatuses",
    "ephemeralContainers": "ephemeralContainerStatuses",
}
"""The status field for each list of containers in a pod's spec."""


def containers(pod: Object) -> list[Object]:
    found: list[Object] = pod.get("spec", {}).get("containers") or []
    return found


def init_containers(pod: Object) -> list[Object]:
    found: list[Object] = pod.get("spec", {}).get("initContainers") or []
    return found


def ephemeral_containers(pod: Object) -> list[Object]:
    found: list[Object] = pod.get("spec", {}).get("ephemeralContainers") or []
    return found


def all_containers(pod: Object) -> Iterator[Object]:
    """Yield the init containers, then the main containers, but no ephemeral ones."""
    yield from init_containers(pod)
    yield from containers(pod)


def container(pod: Object, name: str) -> Object | None:
    specs = (*all_containers(pod), *ephemeral_containers(pod))
    return next((spec for spec in specs if spec["name"] == name), None)


def by_name(pod: Object) -> dict[str, Object]:
    """Return all of a pod's containers, for whoever looks up more than a few."""
    specs = (*all_containers(pod), *ephemeral_containers(pod))
    return {spec["name"]: spec for spec in reversed(specs)}


def field_path(pod: Object, name: str) -> str:
    """Return an Event's field path for a container, such as `spec.initContainers{setup}`, or ""."""
    for field in STATUSES:
        if any(spec["name"] == name for spec in pod["spec"].get(field) or ()):
            return f"spec.{field}{{{name}}}"
    return ""


def container_statuses(pod: Object) -> Iterator[Object]:
    """Yield the last reported statuses of all of a pod's containers."""
    status = pod.get("status", {})
    for field in STATUSES.values():
        yield from status.get(field) or ()


def policy(pod: Object) -> str:
    """The pod's restart policy."""
    text: str = pod.get("spec", {}).get("restartPolicy") or restart_policy.ALWAYS
    return text


def is_sidecar(spec: Object) -> bool:
    """Whether an init container keeps running beside the others (its own policy is Always)."""
    return spec.get("restartPolicy") == restart_policy.ALWAYS


def restarts(pod: Object, spec: Object, exit_code: int) -> bool:
    """Whether a container that exited runs again: by its rules, its own policy, or the pod's.

    An init container that has succeeded is done, unless it is a sidecar.
    """
    if exit_code == 0 and not is_sidecar(spec) and spec in init_containers(pod):
        return False
    if restart_policy.rule_action(spec, exit_code):
        return True
    return restart_policy.should_restart(spec.get("restartPolicy") or policy(pod), exit_code)


def grace_period(pod: Object) -> int:
    """Seconds between SIGTERM and SIGKILL for this pod as it is now."""
    grace = None
    if meta.is_deleting(pod):
        grace = pod["metadata"].get("deletionGracePeriodSeconds")
    if grace is None:
        grace = pod.get("spec", {}).get("terminationGracePeriodSeconds", 30)
    return max(SHORTEST_GRACE, int(grace))


def without_api_access(pod: Object) -> Object:
    """Return the pod without the service account token volume that admission added, if it
    has one.
    """
    return without_volumes(pod, API_ACCESS)


def without_volumes(pod: Object, prefix: str = "") -> Object:
    """The pod without the volumes whose names begin with `prefix`, and without their mounts."""
    volumes = pod["spec"].get("volumes") or []
    kept = [volume for volume in volumes if not volume["name"].startswith(prefix)]
    if len(kept) == len(volumes):
        return pod
    spec = {**pod["spec"], "volumes": kept}
    for field in STATUSES:
        if field in spec:
            spec[field] = [_without_mounts(container, prefix) for container in spec[field]]
    return {**pod, "spec": spec}


def with_used_volumes(pod: Object) -> Object:
    """The pod without the volumes that none of its containers mounts, or has as a device."""
    used = volume_names([*all_containers(pod), *ephemeral_containers(pod)])
    volumes = [volume for volume in pod["spec"].get("volumes") or () if volume["name"] in used]
    return {**pod, "spec": {**pod["spec"], "volumes": volumes}}


def volume_names(specs: Iterable[Object]) -> set[str]:
    """Return the names of the volumes that these containers use."""
    return {
        entry["name"]
        for spec in specs
        for field in ("volumeMounts", "volumeDevices")
        for entry in spec.get(field) or ()
    }


def shares_mounts(pod: Object) -> bool:
    """Whether the mounts that a container of the pod makes can reach the node, as a driver's do."""
    return any(
        mount.get("mountPropagation") == "Bidirectional"
        for spec in all_containers(pod)
        for mount in spec.get("volumeMounts") or ()
    )


def needs_new_volume(pod: Object, name: str) -> bool:
    """Whether an ephemeral container uses a volume that was not set up when the pod started."""
    own = volume_names(spec for spec in ephemeral_containers(pod) if spec["name"] == name)
    return bool(own - volume_names(all_containers(pod)))


def _without_mounts(spec: Object, prefix: str) -> Object:
    mounts = spec.get("volumeMounts") or []
    kept = [mount for mount in mounts if not mount["name"].startswith(prefix)]
    return {**spec, "volumeMounts": kept}


def has_post_start_hook(pod: Object, name: str) -> bool:
    spec = container(pod, name) or {}
    return bool((spec.get("lifecycle") or {}).get("postStart"))


def uses_host_network(pod: Object) -> bool:
    return bool(pod.get("spec", {}).get("hostNetwork"))


def port_number(spec: Object, port: int | str) -> int:
    """The number of a container's port, which may be given by name; ValueError if unknown."""
    if isinstance(port, int):
        return port
    for entry in spec.get("ports") or []:
        if entry.get("name") == port:
            return int(entry["containerPort"])
    if port.isdecimal():
        return int(port)
    raise ValueError(f'container "{spec["name"]}" has no port named "{port}"')
