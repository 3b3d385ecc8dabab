"""What the real cluster would do about some changes, but its copy cannot. Pure."""

from collections.abc import Iterator

from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import conditions, meta, pod_state
from podling.kube.objects.meta import Object
from podling.kube.objects.node_selection import NO_EXECUTE
from podling.tools.preview.remarks import counted
from podling.tools.preview.report import Report
from podling.tools.preview.state import Key, State, controller_of, custom_kinds, key_of, of_kind

_PROVISIONER = "volume.kubernetes.io/storage-provisioner"
_JOBS = "kubernetes.io/job-controller"
_CRITICAL = 2_000_000_000
"""The priority from which a kubelet evicts other pods to admit one."""


def not_imitated(report: Report, source: State, before: State, after: State) -> Iterator[str]:
    """Yield a sentence for each limit that matters to this report. `source` is what was copied."""
    if own := _pods(source) ^ _pods(before):
        yield (
            f"The cluster was not at rest: {counted(len(own), 'pod')} appeared or disappeared in "
            "the copy before the command. The report starts from there."
        )
    if any(pod.action != "deleted" for pod in report.pods):
        yield "New pods count as Ready. No image was pulled, and no container or probe ran."
    custom = (*custom_kinds(before), *custom_kinds(after))
    changed = {change.object for change in report.objects}
    for key in sorted(changed):
        yield from _object_limits(key, after.get(key) or before[key], key in after, custom)
    yield from _without_kubelets(report, before, after)
    yield from _without_nodes(before, after)
    for key, autoscaler in of_kind(after, kinds.HORIZONTAL_POD_AUTOSCALER).items():
        target = autoscaler["spec"]["scaleTargetRef"]
        scaled = target["kind"], key.namespace, target["name"]
        if key in changed or any(each[1:] == scaled for each in changed):
            yield f"{key} did not run, and may choose another number of replicas."
    for key, service in of_kind(after, kinds.API_SERVICE).items():
        if service["spec"].get("service"):
            yield f"The aggregated API {key.name} was not copied."


def _object_limits(key: Key, obj: Object, remains: bool, custom: tuple[Kind, ...]) -> Iterator[str]:
    if key.is_a(*custom):
        yield f"No operator ran for {key}, so what it would do is missing."
    elif (owner := controller_of(obj)) and owner.is_a(*custom):
        yield f"No operator ran for {owner}, which controls {key}."
    is_needed = key.is_a(kinds.SERVICE, kinds.SERVICE_ACCOUNT, kinds.PERSISTENT_VOLUME)
    if key.is_a(kinds.NETWORK_POLICY) or (is_needed and not remains):
        yield f"No container or probe ran, so pods that fail because of {key} are missing."
    if not remains:
        return
    if meta.is_deleting(obj) and (left := meta.finalizers(obj)):
        yield f"{key} still waits for the finalizer {', '.join(left)}."
    is_pending = key.is_a(kinds.PERSISTENT_VOLUME_CLAIM) and not obj["spec"].get("volumeName")
    if is_pending and (provisioner := meta.annotations(obj).get(_PROVISIONER)):
        yield f"The provisioner {provisioner} did not run for {key}."
    if key.is_a(kinds.CRON_JOB):
        yield f"{key} started no Job."
    if key.is_a(kinds.JOB) and obj["spec"].get("managedBy", _JOBS) != _JOBS:
        yield f"{obj['spec']['managedBy']} did not run for {key}."
    if key.is_a(kinds.DEVICE_TAINT_RULE, kinds.RESOURCE_SLICE) and NO_EXECUTE in str(obj["spec"]):
        yield f"The pods that use the devices which {key} taints were not evicted."


def _without_kubelets(report: Report, before: State, after: State) -> Iterator[str]:
    interrupted = {key_of(kinds.POD, pod.namespace, pod.name): pod for pod in report.interrupted}
    for key, pod in of_kind(after, kinds.POD).items():
        old = before.get(key, {})
        if meta.uid(old) != meta.uid(pod):
            is_placed = pod_state.node_name(pod) and not conditions.of(pod, "PodScheduled")
            if is_placed and pod["spec"].get("priority", 0) >= _CRITICAL:
                yield f"No kubelet ran, which may evict other pods to admit the critical {key}."
        elif key in interrupted:
            if interrupted[key].action == "replaced" and not interrupted[key].fields:
                yield f"The successor of {key} was not scheduled, and may preempt other pods."
        elif _spec_and_generation(old) != _spec_and_generation(pod):
            yield f"No kubelet applied the changes of {key}, which may end a container."


def _spec_and_generation(pod: Object) -> object:
    """Return a pod's spec and its generation, which reveals even a change that was reverted."""
    return pod["spec"] | {"nodeName": ""}, pod["metadata"].get("generation")


def _without_nodes(before: State, after: State) -> Iterator[str]:
    for key, node in of_kind(after, kinds.NODE).items():
        old = before.get(key, node)
        has_lost_labels = not meta.labels(old).items() <= meta.labels(node).items()
        if has_lost_labels or old.get("status") != node.get("status"):
            yield f"No kubelet or node controller ran for {key}, and either may evict its pods."


def _pods(state: State) -> set[str]:
    return {
        meta.uid(pod) for pod in of_kind(state, kinds.POD).values() if not meta.is_deleting(pod)
    }
