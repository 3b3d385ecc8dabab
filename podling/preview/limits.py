"""What the real cluster would do about some changes, but its copy cannot. Pure."""

from collections.abc import Iterator

from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.preview.remarks import counted
from podling.preview.report import Report
from podling.preview.state import Key, State, controller_of, custom_kinds, of_kind

_PROVISIONER = "volume.kubernetes.io/storage-provisioner"


def not_imitated(report: Report, source: State, before: State, after: State) -> Iterator[str]:
    """Yield a sentence for each limit that matters to this report. `source` is what was copied."""
    if own := _pods(source) ^ _pods(before):
        yield (
            f"The cluster was not at rest: {counted(len(own), 'pod')} came or went in the copy "
            "before the command. The report starts from there."
        )
    if any(pod.action != "deleted" for pod in report.pods):
        yield "New pods count as Ready. No image was pulled, and no container or probe ran."
    custom = (*custom_kinds(before), *custom_kinds(after))
    changed = {change.object for change in report.objects}
    for key in sorted(changed):
        yield from _about(key, after.get(key) or before[key], key in after, custom)
    for key, autoscaler in of_kind(after, kinds.HORIZONTAL_POD_AUTOSCALER).items():
        target = autoscaler["spec"]["scaleTargetRef"]
        scaled = target["kind"], key.namespace, target["name"]
        if key in changed or any(each[1:] == scaled for each in changed):
            yield f"{key} did not run, and may choose another number of replicas."
    for key, service in of_kind(after, kinds.API_SERVICE).items():
        if service["spec"].get("service"):
            yield f"The aggregated API {key.name} was not copied."


def _about(key: Key, obj: Object, remains: bool, custom: tuple[Kind, ...]) -> Iterator[str]:
    if key.is_a(*custom):
        yield f"No operator ran for {key}, so what it would do is missing."
    elif (owner := controller_of(obj)) and owner.is_a(*custom):
        yield f"No operator ran for {owner}, which controls {key}."
    if not remains:
        return
    if meta.is_deleting(obj) and (left := meta.finalizers(obj)):
        yield f"{key} still waits for the finalizer {', '.join(left)}."
    is_pending = key.is_a(kinds.PERSISTENT_VOLUME_CLAIM) and not obj["spec"].get("volumeName")
    if is_pending and (provisioner := meta.annotations(obj).get(_PROVISIONER)):
        yield f"The provisioner {provisioner} did not run for {key}."
    if key.is_a(kinds.CRON_JOB):
        yield f"{key} started no Job."


def _pods(state: State) -> set[str]:
    return {
        meta.uid(pod) for pod in of_kind(state, kinds.POD).values() if not meta.is_deleting(pod)
    }
