"""Says how an owner of pods is doing, and how far its rollout or its work has come. Pure."""

from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from podling.diagnosis import pod_summary
from podling.diagnosis.pod_summary import Summary, with_cause
from podling.kube.objects import conditions, meta
from podling.kube.objects.meta import Object

REVISION: Final = "deployment.kubernetes.io/revision"
UNKNOWN: Final = Summary("idle", "")


class Progress(NamedTuple):
    """What a progress bar shows."""

    done: int
    total: int
    text: str


class State(NamedTuple):
    """The summary of an object, and its progress if it has any."""

    summary: Summary
    progress: Progress | None = None


def state(obj: Object, warning: Object | None = None, now: float | None = None) -> State:
    """Summarize an object of any kind. `warning` is its latest Event that `explains` something."""
    api, kind, warning = obj["apiVersion"], obj["kind"], warning or {}
    if (api, kind) == ("v1", "Pod"):
        return State(pod_summary.summary(obj, warning.get("message", ""), now))
    if meta.is_deleting(obj):
        finalizers = ", ".join(meta.finalizers(obj))
        return State(Summary("busy", "Terminating", with_cause("Its deletion waits", finalizers)))
    reader = _READERS.get((api, kind))
    if reader is None:
        return State(_by_conventions(obj))
    found = reader(obj, obj.get("spec") or {}, obj.get("status") or {})
    refusal = _true(obj, "ReplicaFailure")
    if (
        warning.get("reason") == "FailedCreate"
        and found.summary.tone == "busy"
        and lacks_pods(kind, obj)
    ):
        refusal = warning
    if refusal:
        sentence = with_cause("Its pods cannot be created", refusal.get("message"))
        return State(Summary("bad", "Blocked", sentence), found.progress)
    return found


def explains(event: Object) -> bool:
    """Return whether an Event may add to the status. Scheduler Events go stale too quickly."""
    return event.get("type") == "Warning" and event.get("reason") != "FailedScheduling"


def last_seen(event: Object) -> str:
    """Return when an Event last occurred, in whichever field its writer has put that."""
    series = (event.get("series") or {}).get("lastObservedTime")
    seen = series or event.get("lastTimestamp") or event.get("eventTime")
    return str(seen or meta.metadata(event).get("creationTimestamp", ""))


def lacks_pods(kind: str, obj: Object) -> bool:
    """Whether an owner whose status cannot record a refusal has fewer pods than it wants."""
    spec, status = obj.get("spec") or {}, obj.get("status") or {}
    counts = {
        "StatefulSet": (status.get("replicas", 0), spec.get("replicas", 1)),
        "DaemonSet": (
            status.get("currentNumberScheduled", 0),
            status.get("desiredNumberScheduled", 0),
        ),
        "Job": (status.get("active", 0), 1),
    }
    has, wants = counts.get(kind, (0, 0))
    return bool(has < wants)


def _true(obj: Object, name: str) -> Mapping[str, object] | None:
    return conditions.of(obj, name) if conditions.status_of(obj, name) == "True" else None


def _scale_state(wanted: int, ready: int) -> State:
    if not wanted and not ready:
        return State(Summary("idle", "Scaled to zero"))
    summary = Summary("good", "Ready") if ready == wanted else Summary("busy", "Scaling")
    return State(summary, Progress(ready, wanted, f"{ready} of {wanted} ready"))


def _rollout_state(wanted: int, updated: int, ready: int, label: str = "Rolling out") -> State:
    text = f"{updated} of {wanted} updated, {ready} ready"
    return State(Summary("busy", label), Progress(updated, wanted, text))


def _deployment(obj: Object, spec: Object, status: Object) -> State:
    wanted, ready = spec.get("replicas", 1), status.get("readyReplicas", 0)
    updated = status.get("updatedReplicas", 0)
    is_rolling = status.get("replicas", 0) > updated
    found = _rollout_state(wanted, updated, ready) if is_rolling else _scale_state(wanted, ready)
    if spec.get("paused"):
        return State(Summary("idle", "Paused"), found.progress)
    if (conditions.of(obj, "Progressing") or {}).get("reason") == "ProgressDeadlineExceeded":
        sentence = "Its rollout has made no progress within its deadline."
        return State(Summary("bad", "Stalled", sentence), found.progress)
    return found


def _replica_set(_: Object, spec: Object, status: Object) -> State:
    return _scale_state(spec.get("replicas", 1), status.get("readyReplicas", 0))


def _stateful_set(_: Object, spec: Object, status: Object) -> State:
    wanted, ready = spec.get("replicas", 1), status.get("readyReplicas", 0)
    updated, strategy = status.get("updatedReplicas", 0), spec.get("updateStrategy") or {}
    if status.get("currentRevision") == status.get("updateRevision") or updated >= wanted:
        return _scale_state(wanted, ready)
    held = (strategy.get("rollingUpdate") or {}).get("partition", 0)
    is_held = strategy.get("type") == "OnDelete" or updated >= wanted - held
    return _rollout_state(wanted, updated, ready, "Partly updated" if is_held else "Rolling out")


def _daemon_set(_: Object, __: Object, status: Object) -> State:
    wanted, ready = status.get("desiredNumberScheduled", 0), status.get("numberReady", 0)
    updated = status.get("updatedNumberScheduled", 0)
    if not wanted:
        return State(Summary("idle", "No nodes"))
    if updated < status.get("currentNumberScheduled", 0):
        return _rollout_state(wanted, updated, ready)
    return _scale_state(wanted, ready)


def _job(obj: Object, spec: Object, status: Object) -> State:
    done = status.get("succeeded", 0)
    wanted: int = spec["completions"] if "completions" in spec else spec.get("parallelism", 1)
    failed = f", {status['failed']} failed" if status.get("failed") else ""
    progress = Progress(done, wanted, f"{done} of {wanted} done{failed}")
    if failure := _true(obj, "Failed"):
        sentence = with_cause("It has given up", failure.get("message"))
        return State(Summary("bad", "Failed", sentence), progress)
    if _true(obj, "Complete"):
        return State(pod_summary.COMPLETED, progress)
    summary = Summary("idle", "Suspended") if spec.get("suspend") else Summary("busy", "Running")
    return State(summary, progress)


def _cron_job(_: Object, spec: Object, status: Object) -> State:
    summary = Summary("idle", "Suspended" if spec.get("suspend") else "Scheduled")
    summary = Summary("busy", "Running") if status.get("active") else summary
    return State(summary, Progress(0, 0, spec.get("schedule", "")))


def _by_conventions(obj: Object) -> Summary:
    """Summarize a custom resource by its conventional status fields, which may have any type."""
    status = obj.get("status")
    if not isinstance(status, dict):
        return UNKNOWN
    listed = status.get("conditions")
    for one in listed if isinstance(listed, list) else ():
        if isinstance(one, dict) and one.get("type") in ("Ready", "Available"):
            if one.get("status") == "True":
                return Summary("good", one["type"])
            label = f"Not {one['type'].lower()}"
            why = one.get("message") or one.get("reason")
            return Summary("warning", label, with_cause(f"It is {label.lower()}", why))
    phase = status.get("phase")
    return Summary("idle", phase[:24]) if isinstance(phase, str) else UNKNOWN


_READERS: Final[Mapping[tuple[str, str], Callable[[Object, Object, Object], State]]] = {
    ("apps/v1", "Deployment"): _deployment,
    ("apps/v1", "ReplicaSet"): _replica_set,
    ("v1", "ReplicationController"): _replica_set,
    ("apps/v1", "StatefulSet"): _stateful_set,
    ("apps/v1", "DaemonSet"): _daemon_set,
    ("batch/v1", "Job"): _job,
    ("batch/v1", "CronJob"): _cron_job,
}
