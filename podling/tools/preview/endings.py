"""Predicts which remaining pods a kubelet or a timer will end or restart after a change. Pure.

A copy has no kubelets, and advancing its clock would also end the pods that were about to expire
anyway. A deadline therefore counts if the change has set or shortened it, however far off it is.
"""

import math
from collections.abc import Iterator

from podling.kube import kinds
from podling.kube.objects import meta, pod_state
from podling.kube.objects.meta import Object
from podling.kube.objects.node_selection import NO_EXECUTE, taints_of, tolerations
from podling.tools.preview.fields import Field, compare
from podling.tools.preview.state import State, controller_of, key_of

_DEADLINE = "activeDeadlineSeconds"


def eviction_reason(old: Object, new: Object, before: State, after: State) -> str:
    """Return why a pod will end, after which its controller may replace it, or ""."""
    node = key_of(kinds.NODE, "", pod_state.node_name(new))
    if _deadline(new) < _deadline(old):
        return f"the pod's {_DEADLINE} ends it {_deadline(new)} s after its start"
    phase = pod_state.phase(new)
    if phase == "Failed" or (phase == "Succeeded" and new["spec"].get("restartPolicy") == "Always"):
        return f"the pod's phase becomes {phase}"
    if node in before and node not in after:
        return f"{node} is deleted"
    if (stay := _toleration_seconds(new, after.get(node, {}))) < _toleration_seconds(
        old, before.get(node, {})
    ):
        return f"it tolerates a NoExecute taint of {node} for only {stay} s"
    return ""


def removal_reason(pod: Object, before: State, after: State) -> str:
    """Return why a pod ends without a successor, or the empty string."""
    owner = controller_of(pod)
    if owner is None or owner not in before or owner not in after:
        return ""
    old = before[owner]
    new = after[owner]
    if owner.is_a(kinds.JOB) and _deadline(new) < _deadline(old):
        return f"the Job's {_DEADLINE} ends it {_deadline(new)} s after the Job's start"
    # A StatefulSet does not scale down while another of its pods is not Ready.
    if (
        owner.is_a(kinds.STATEFUL_SET)
        and _includes_ordinal(old, pod)
        and not _includes_ordinal(new, pod)
    ):
        return "the StatefulSet no longer includes its ordinal"
    return ""


def restarting_fields(old: Object, new: Object) -> Iterator[Field]:
    """Yield the changes of a pod for which its kubelet restarts a container."""
    for group in "containers", "initContainers":
        for was, now in zip(old["spec"].get(group, ()), new["spec"].get(group, ()), strict=True):
            causes = {"image"} | {
                each["resourceName"]
                for each in now.get("resizePolicy") or ()
                if each["restartPolicy"] == "RestartContainer"
            }
            found = compare(was, now, f"spec.{group}[{now['name']}]")
            yield from (each for each in found if each.path.rpartition(".")[2] in causes)


def has_restarted(old: Object, new: Object) -> bool:
    """Whether a container was restarted. A pod that was not Ready may be crashing anyway."""
    return pod_state.is_ready(old) and _restarts(new) > _restarts(old)


def _restarts(pod: Object) -> int:
    status = pod["status"]
    statuses = *status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())
    return sum(each.get("restartCount", 0) for each in statuses)


def _deadline(obj: Object) -> float:
    seconds: float = obj["spec"].get(_DEADLINE, math.inf)
    return seconds


def _toleration_seconds(pod: Object, node: Object) -> float:
    """Return the seconds for which a pod tolerates the NoExecute taints of a node."""
    limits: list[float] = []
    for taint in taints_of(node, NO_EXECUTE):
        matching = [each.seconds for each in tolerations(pod["spec"]) if each.tolerates(taint)]
        limits += [max(0, seconds) for seconds in matching[:1] or [0] if seconds is not None]
    return min(limits, default=math.inf)


def _includes_ordinal(stateful_set: Object, pod: Object) -> bool:
    spec = stateful_set["spec"]
    first = (spec.get("ordinals") or {}).get("start", 0)
    ordinal = meta.name(pod).rpartition("-")[2]
    return ordinal.isdigit() and int(ordinal) - first in range(spec["replicas"])
