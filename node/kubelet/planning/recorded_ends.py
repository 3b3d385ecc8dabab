"""Restores a container's exit state from the API when the runtime has forgotten it. Pure."""

from dataclasses import replace

from podling.kube.objects import timestamps
from podling.kube.objects.meta import Object
from podling.node.kubelet.planning import pod_spec
from podling.node.kubelet.planning.runtime_status import Container, ContainerState, PodRuntime

UNKNOWN = "ContainerStatusUnknown"


def restored(pod: Object, runtime: PodRuntime) -> PodRuntime:
    """`runtime`, with the pod's recorded terminated states in place of unknown ones."""
    if not any(map(_is_forgotten, runtime.containers)):
        return runtime
    ends = {
        end.get("containerID", "").rpartition("://")[2]: end
        for status in pod_spec.container_statuses(pod)
        for field in ("state", "lastState")
        if (end := (status.get(field) or {}).get("terminated"))
    }
    containers = (
        _with_termination(each, ends[each.id]) if _is_forgotten(each) and each.id in ends else each
        for each in runtime.containers
    )
    return replace(runtime, containers=tuple(containers))


def _is_forgotten(container: Container) -> bool:
    return container.reason == UNKNOWN or container.state is ContainerState.UNKNOWN


def _with_termination(container: Container, end: Object) -> Container:
    started, finished = end.get("startedAt"), end.get("finishedAt")
    return replace(
        container,
        exit_code=end["exitCode"],
        reason=end.get("reason", ""),
        message=end.get("message", ""),
        started_at=timestamps.parse_time(started) if started else 0.0,
        finished_at=timestamps.parse_time(finished) if finished else 0.0,
    )
