"""Plans a Job's next step: which pods it creates, deletes and counts, and how it ends. Pure.

Every finished pod is counted exactly once, even if the controller dies at any point. A finalizer
keeps the pod until it is counted, in three steps that are each safe to repeat:

    the pod finishes                           its UID is added to status.uncountedTerminatedPods
    the status has its UID                     its finalizer is removed
    the UID is listed, the finalizer is gone   the UID is removed, and the counter is incremented

Successes of an Indexed Job are counted by index, which needs no UIDs.

Source: the Kubernetes document "Jobs", pkg/controller/job.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import islice

from podling.controlplane.controllers import pod_ranking
from podling.controlplane.controllers.batch import job_backoff, job_policies
from podling.controlplane.controllers.batch.job_backoff import Streak
from podling.controlplane.controllers.batch.job_policies import FAIL_JOB, IGNORE
from podling.controlplane.controllers.batch.job_tally import (
    Tally,
    all_failures,
    has_finalizer,
    index_of,
)
from podling.kube.objects import conditions, job_indexes, meta, pod_state, timestamps
from podling.kube.objects.meta import Object

BURST = 500
"""Most pods created or deleted in one sync."""

SUCCEEDING, COMPLETE = "SuccessCriteriaMet", "Complete"
FAILING, FAILED = "FailureTarget", "Failed"
SUSPENDED = "Suspended"


@dataclass(frozen=True, slots=True)
class End:
    """A Job's outcome: the interim condition that it has until its last pods are gone, and the
    reason.
    """

    type: str
    reason: str
    message: str

    @property
    def final(self) -> str:
        return COMPLETE if self.type == SUCCEEDING else FAILED


@dataclass(slots=True)
class JobPlan:
    """The actions of one sync of a Job, in the order in which they must be taken."""

    status: Object
    """The new status, which is written first if it has changed."""
    streak: Streak
    """The Job's consecutive failures, to pass to the next plan."""
    release: list[Object] = field(default_factory=list)
    """Pods that the status has counted, whose finalizer can be removed."""
    delete: list[Object] = field(default_factory=list)
    create: list[int | None] = field(default_factory=list)
    """The completion indexes of the pods to create; None for each pod of a non-indexed Job."""
    wait: float = 0.0
    """Seconds after which to sync again even if nothing changes; 0 if that is not needed."""


def is_finished(job: Object) -> bool:
    listed = (job.get("status") or {}).get("conditions")
    return conditions.is_true(listed, COMPLETE) or conditions.is_true(listed, FAILED)


def to_count(job: Object, pods: Sequence[Object], now: float) -> list[Object]:
    """Return the Job's pods that the next plan would add to its succeeded and failed counts."""
    tally = Tally(job, pods)
    return [*tally.succeeded, *tally.failed, *_killed(tally, _early_end(job, tally, now))]


def plan_job(
    job: Object, pods: Sequence[Object], now: float, backoff: float, behind: bool, streak: Streak
) -> JobPlan:
    """Plan one sync of a Job.

    `backoff` is the seconds to wait after the first failure, and doubles with each further one.
    `behind` says that `pods` does not yet show all creates and deletes, so no count is certain.
    """
    tally = Tally(job, pods)
    status = _begun(job, now)
    plan = JobPlan(status, streak.including(tally, now))
    end = _early_end(job, tally, now)
    if end is not None:
        plan.delete = list(tally.active)
    elif not behind:
        if not meta.is_deleting(job):
            _manage(plan, job, tally, now, backoff)
        end = _completion(tally, len(tally.active) - len(plan.delete))
    _account(plan, tally, end)
    _set_conditions(plan, job, tally, end, now, behind)
    if end is None and (left := _until_deadline(job, status, now)) is not None:
        plan.wait = min(filter(None, (plan.wait, left)))
    return plan


def _begun(job: Object, now: float) -> Object:
    status = dict(job.get("status") or {})
    if not job["spec"].get("suspend"):
        status.setdefault("startTime", timestamps.format_time(now))
    return status


def _early_end(job: Object, tally: Tally, now: float) -> End | None:
    """Return the Job's outcome if it is decided without waiting for the active pods."""
    return _known_end(job) or _failure(job, tally, now) or _success_by_policy(job, tally)


def _killed(tally: Tally, end: End | None) -> list[Object]:
    """Return the unfinished pods that count as failed because their Job fails, however they
    exit.
    """
    if end is None or end.type != FAILING:
        return []
    return [pod for pod in tally.unended if job_policies.judge(tally.job, pod).action != IGNORE]


def _known_end(job: Object) -> End | None:
    """Return the outcome that the Job's conditions already record, which is final."""
    listed = (job.get("status") or {}).get("conditions")
    for kind in (SUCCEEDING, FAILING):
        found = conditions.find(listed, kind)
        if found is not None and found.get("status") == conditions.TRUE:
            return End(kind, found.get("reason", ""), found.get("message", ""))
    return None


def _failure(job: Object, tally: Tally, now: float) -> End | None:
    spec = job["spec"]
    for pod in tally.pods:
        if spec.get("podFailurePolicy") and tally.is_failed(pod):
            verdict = job_policies.judge(job, pod)
            if verdict.action == FAIL_JOB:
                return End(FAILING, "PodFailurePolicy", verdict.message)
    if tally.failures > spec.get("backoffLimit", 6) or _restarted_too_often(job, tally):
        text = "Job has reached the specified backoff limit"
        return End(FAILING, "BackoffLimitExceeded", text)
    left = _until_deadline(job, _begun(job, now), now)
    if left is not None and left <= 0:
        text = "Job was active longer than specified deadline"
        return End(FAILING, "DeadlineExceeded", text)
    if failed := len(tally.failed_indexes):
        most = spec.get("maxFailedIndexes")
        if most is not None and failed > most:
            text = "Job has exceeded the specified maximal number of failed indexes"
            return End(FAILING, "MaxFailedIndexesExceeded", text)
        if failed + len(tally.succeeded_indexes) >= (tally.completions or 0):
            return End(FAILING, "FailedIndexes", "Job has failed indexes")
    return None


def _until_deadline(job: Object, status: Object, now: float) -> float | None:
    """Return the seconds until `activeDeadlineSeconds`; None if it is unset or the Job is not
    active.
    """
    deadline, started = job["spec"].get("activeDeadlineSeconds"), status.get("startTime")
    if deadline is None or not started or job["spec"].get("suspend"):
        return None
    return float(timestamps.parse_time(started) + deadline - now)


def _restarted_too_often(job: Object, tally: Tally) -> bool:
    """Whether container restarts under `restartPolicy: OnFailure` have used up the backoff
    limit.
    """
    if job["spec"]["template"]["spec"].get("restartPolicy") != "OnFailure":
        return False
    restarts = sum(
        one.get("restartCount", 0)
        for pod in tally.pods
        if pod_state.phase(pod) in ("Running", "Pending")
        for field_ in ("initContainerStatuses", "containerStatuses")
        for one in (pod.get("status") or {}).get(field_) or ()
    )
    return bool(restarts >= max(1, job["spec"].get("backoffLimit", 6)))


def _success_by_policy(job: Object, tally: Tally) -> End | None:
    if not job["spec"].get("successPolicy") or not tally.succeeded_indexes:
        return None
    why = job_policies.success(job, tally.succeeded_indexes)
    return End(SUCCEEDING, "SuccessPolicy", why) if why else None


def _completion(tally: Tally, active: int) -> End | None:
    wanted = 1 if tally.completions is None else tally.completions
    if active or tally.successes < wanted:
        return None
    return End(SUCCEEDING, "CompletionsReached", "Reached expected number of succeeded pods")


def _manage(plan: JobPlan, job: Object, tally: Tally, now: float, backoff: float) -> None:
    """Plan the creates and deletes that bring the active pods to the desired number."""
    spec, active = job["spec"], len(tally.active)
    if spec.get("suspend"):
        plan.delete = list(tally.active)
        return
    parallelism = spec.get("parallelism", 1)
    if tally.completions is not None:
        wanted = max(0, min(parallelism, tally.completions - tally.successes))
    else:
        wanted = active if tally.successes else parallelism
    plan.delete = _surplus(tally, active - wanted)[:BURST]
    if plan.delete:
        return
    missing = wanted - active - (len(tally.terminating) if tally.replaces_failed_only else 0)
    if missing <= 0:
        return
    per_index = spec.get("backoffLimitPerIndex") is not None
    if not per_index and (wait := plan.streak.wait(now, backoff)):
        plan.wait = wait
        return
    if not tally.is_indexed:
        plan.create = [None] * min(missing, BURST)
        return
    waits = []
    for index in _pending_indexes(tally, min(missing, BURST)):
        last = tally.to_replace.get(index)
        count = 0 if last is None else all_failures(last) + 1
        since = 0.0 if last is None else pod_state.finished_at(last)
        if wait := job_backoff.remaining(count, since, now, backoff):
            waits.append(wait)
        else:
            plan.create.append(index)
    plan.wait = min(waits, default=0.0)


def _surplus(tally: Tally, count: int) -> list[Object]:
    """Return at least `count` active pods to delete, first those with a duplicate or invalid
    index.
    """
    extra: list[Object] = []
    kept = sorted(tally.active, key=pod_ranking.progress)
    if tally.is_indexed:
        crowd = Counter(map(index_of, kept))
        ranked, kept = kept, []
        for pod in ranked:
            index = index_of(pod)
            if not tally.counts(pod) or crowd[index] > 1:
                crowd[index] -= 1
                extra.append(pod)
            else:
                kept.append(pod)
    return extra + kept[: max(0, count - len(extra))]


def _pending_indexes(tally: Tally, count: int) -> list[int]:
    busy = tally.busy_indexes
    if tally.replaces_failed_only:
        busy = busy.union(map(index_of, tally.terminating))
    return list(islice(busy.missing(tally.completions or 0), count))


def _account(plan: JobPlan, tally: Tally, end: End | None) -> None:
    """Count the finished pods in the status, in the steps that the module's docstring describes."""
    status, lists = plan.status, {}
    for key, uids in tally.uncounted.items():
        lists[key] = [uid for uid in uids if uid in tally.held]
        if settled := len(uids) - len(lists[key]):
            status[key] = (status.get(key) or 0) + settled
    if not tally.is_indexed:
        lists["succeeded"] += map(meta.uid, tally.succeeded)
    waiting = {meta.uid(pod) for pod in tally.to_replace.values()} if end is None else set()
    counted = [pod for pod in tally.counted_failures if meta.uid(pod) not in waiting]
    lists["failed"] += map(meta.uid, (*counted, *_killed(tally, end)))
    over = end is not None or meta.is_deleting(tally.job)
    # Pods deleted because the Job was suspended or scaled down do not count as failed.
    surplus = {meta.uid(pod) for pod in plan.delete}
    plan.release = [
        pod
        for pod in tally.pods
        if has_finalizer(pod)
        and meta.uid(pod) not in waiting
        and (
            over
            or meta.uid(pod) in surplus
            or pod_state.phase(pod) == "Succeeded"
            or tally.is_failed(pod)
        )
    ]
    status["uncountedTerminatedPods"] = {key: uids for key, uids in lists.items() if uids}
    if tally.is_indexed:
        status["succeeded"] = len(tally.succeeded_indexes)
        status["completedIndexes"] = job_indexes.text(tally.succeeded_indexes)
        if tally.job["spec"].get("backoffLimitPerIndex") is not None:
            status["failedIndexes"] = job_indexes.text(tally.failed_indexes)
    status["active"] = len(tally.active)
    status["ready"] = sum(map(pod_state.is_ready, tally.active))
    status["terminating"] = len(tally.terminating)


def _set_conditions(
    plan: JobPlan, job: Object, tally: Tally, end: End | None, now: float, behind: bool
) -> None:
    status, listed = plan.status, plan.status.get("conditions")
    if end is not None:
        listed = _with_condition(listed, end.type, "True", end.reason, end.message, now)
        settled = not (status["uncountedTerminatedPods"] or plan.release or behind)
        if settled and not tally.active and not tally.terminating:
            listed = _with_condition(listed, end.final, "True", end.reason, end.message, now)
            if end.final == COMPLETE:
                # The clock may have been set back, and the API refuses an end before the start.
                started = status.get("startTime") or ""
                status["completionTime"] = max(timestamps.format_time(now), started)
    elif meta.is_deleting(job):
        pass
    elif job["spec"].get("suspend"):
        text = "Job suspended"
        listed = _with_condition(listed, SUSPENDED, "True", "JobSuspended", text, now)
        status.pop("startTime", None)
    elif conditions.is_true(listed, SUSPENDED):
        text = "Job resumed"
        listed = _with_condition(listed, SUSPENDED, "False", "JobResumed", text, now)
        status["startTime"] = timestamps.format_time(now)
    status["conditions"] = listed
    for key in [key for key, value in status.items() if not value and key not in _KEPT]:
        del status[key]


def _with_condition(
    listed: list[Object] | None, type_: str, status: str, reason: str, message: str, now: float
) -> list[Object] | None:
    """Set a condition unless it has this status already. It is probed only when it changes."""
    if (conditions.find(listed, type_) or {}).get("status") == status:
        return listed
    probed = {"lastProbeTime": timestamps.format_time(now)}
    return conditions.set_condition(listed, type_, status, reason, message, now, probed)


_KEPT = ("uncountedTerminatedPods", "ready", "terminating", "failedIndexes")
"""Status fields that Go writes even when they are empty."""
