"""The Job controller, which runs pods to completion."""

import math
from collections.abc import Iterable, Sequence

from podling.controlplane.controllers import batches, indexes
from podling.controlplane.controllers.batch import job_pods, job_tally
from podling.controlplane.controllers.batch.job_backoff import Streak
from podling.controlplane.controllers.batch.job_pods import JobPlan
from podling.controlplane.controllers.batch.job_tally import FINALIZER, INDEX, Tally
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.controlplane.controllers.ownership import Terms
from podling.controlplane.controllers.pod_control import PodControl, pod_from_template
from podling.kube import kinds
from podling.kube.control.event_recorder import NORMAL, WARNING
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import conditions, generated_names, meta, timestamps
from podling.kube.objects.errors import NotFound
from podling.kube.objects.meta import Object

MANAGER = "kubernetes.io/job-controller"
"""This controller's value of `spec.managedBy`. Jobs with another value are left alone."""
INDEX_VARIABLE = "JOB_COMPLETION_INDEX"
AT_A_TIME = 50
"""Most concurrent API requests."""
TERMS = Terms(finalizer=FINALIZER)
TRACKED_INDEX = "controllers/tracking-job"


def by_tracking_job(pod: Object) -> list[str]:
    """Index pods with the tracking finalizer by their Job's key, or `NAMESPACE/` if they are
    orphans.
    """
    controller = meta.controller_of(pod) or {"kind": kinds.JOB.kind, "name": ""}
    tracked = job_tally.has_finalizer(pod) and controller["kind"] == kinds.JOB.kind
    return [meta.join_key(meta.namespace(pod), controller["name"])] if tracked else []


class JobController(Controller):
    """Creates, deletes and counts the pods of each Job, and writes its status."""

    def __init__(
        self, context: ControllerContext, workers: int, backoff: float, batch_period: float
    ) -> None:
        """`backoff` is the seconds to wait before replacing the first failed pod.

        Changes other than of a Job's spec are gathered for `batch_period` seconds.
        """
        super().__init__(context, kinds.JOB, owns=(kinds.POD,), workers=workers)
        self._backoff = backoff
        self._batch_period = batch_period
        self._keeps_start = "MutableSchedulingDirectivesForSuspendedJobs" in context.disabled_gates
        """Whether a suspended Job keeps its `startTime`."""
        self._streaks: dict[str, tuple[str, Streak]] = {}
        """Each Job's UID and consecutive failures, by the Job's key."""
        self._released: dict[str, tuple[str, str]] = {}
        """By the Job's key, the pod that was released last, and its resourceVersion before that."""
        self._pods = PodControl(context, kinds.JOB)
        self._pods.pods.add_index(TRACKED_INDEX, by_tracking_job)
        self.also(self._pods.pods, by_tracking_job)
        self.observe(self._pods.pods, self._pods.writes.observe)

    def _relative_changed(self, key: str) -> None:
        job = self.owners.view(key) if self._batch_period else None
        if job is None or job_pods.is_finished(job):
            self._reconciler.enqueue(key)
        else:
            self._reconciler.enqueue_soon(key, self._batch_period)

    def _owner_changed(self, key: str) -> None:
        before, job = self.owners.previous(key), self.owners.view(key)
        if before and job and meta.generation(before) == meta.generation(job):
            self._relative_changed(key)
        else:
            self._reconciler.enqueue(key)

    async def reconcile(self, key: str) -> Result:
        if key in self._released:
            pod, outdated = self._released[key]
            if self._pods.pods.resource_version(pod) == outdated:
                return DONE  # Releasing it again would conflict. The informer will enqueue the Job.
            del self._released[key]
        job = self.owners.get(key)
        await self._release(self._orphans(key, job))
        if job is None or job_pods.is_finished(job):
            self._streaks.pop(key, None)
        if job is None:
            self._pods.writes.forget(key)
            return DONE
        if job["spec"].get("managedBy", MANAGER) != MANAGER:
            return await self._expire(job) if job_pods.is_finished(job) else DONE
        if job_pods.is_finished(job):
            held = filter(job_tally.has_finalizer, indexes.controlled_by(self._pods.pods, job))
            await self._release(held)
            return await self._expire(job)
        behind = self._pods.writes.behind(key)
        pods, now = await self._pods.claim(job, TERMS), self.context.clock()
        pods = await self._confirm(pods, job_pods.to_count(job, pods, now))
        uid, streak = self._streaks.get(key, ("", Streak()))
        streak = streak if uid == meta.uid(job) else Streak()
        plan = job_pods.plan_job(job, pods, now, self._backoff, bool(behind), streak)
        self._streaks[key] = meta.uid(job), plan.streak
        if self._keeps_start and (started := (job.get("status") or {}).get("startTime")):
            plan.status.setdefault("startTime", started)
        if await self.write_status(job, plan.status):
            self._record_changes(job, plan.status)
        await self._release(plan.release)
        if plan.release:
            last = plan.release[-1]
            self._released[key] = meta.key(last), meta.resource_version(last)
        await self._carry_out(job, pods, plan)
        waits = [one for one in (behind, plan.wait) if one]
        return RequeueAfter(min(waits)) if waits else DONE

    async def _confirm(self, pods: Sequence[Object], ended: Sequence[Object]) -> list[Object]:
        """Return `pods`, with a live read of each `ended` pod that is about to be counted.

        The cached copy may be from before the pod was counted and its finalizer removed.
        """
        newest: dict[str, Object | None] = {}

        async def look(pod: Object) -> None:
            name, namespace = meta.name(pod), meta.namespace(pod)
            try:
                found = await self.context.client.get(kinds.POD, name, namespace)
            except NotFound:
                found = {}
            newest[meta.uid(pod)] = found if meta.uid(found) == meta.uid(pod) else None

        for start in range(0, len(ended), AT_A_TIME):
            failure = await batches.all_of(ended[start : start + AT_A_TIME], look, self.name)
            if failure is not None:
                raise failure
        confirmed = (newest.get(meta.uid(pod), pod) for pod in pods)
        return [pod for pod in confirmed if pod is not None]

    async def _carry_out(self, job: Object, pods: Sequence[Object], plan: JobPlan) -> None:
        failure = await self._pods.delete(job, plan.delete)
        tally = Tally(job, pods)
        fresh = [self._new_pod(job, tally, index) for index in plan.create]
        failure = await self._pods.create(job, fresh) or failure
        if failure is not None:
            raise failure

    def _new_pod(self, job: Object, tally: Tally, index: int | None) -> Object:
        base = meta.name(job)
        if index is not None:  # A long name is shortened, so that the index stays in it.
            base = f"{base[: generated_names.MAX_BASE - len(f'-{index}-')]}-{index}"
        pod = pod_from_template(job, job["spec"]["template"], self._pods.name(base))
        metadata, spec = pod["metadata"], pod["spec"]
        if not job_tally.has_finalizer(pod):
            metadata["finalizers"] = [*meta.finalizers(pod), FINALIZER]
        if index is None:
            return pod
        place = {INDEX: str(index)}
        metadata["generateName"] = f"{base}-"
        metadata["labels"] = {**metadata.get("labels", {}), **place}
        metadata["annotations"] = {**metadata.get("annotations", {}), **place}
        if job["spec"].get("backoffLimitPerIndex") is not None:
            metadata["annotations"] |= job_tally.next_failures(tally, index)
        pod["spec"] = {**spec, "hostname": f"{meta.name(job)}-{index}"}
        for field in ("initContainers", "containers"):
            if containers := spec.get(field):
                pod["spec"][field] = [_with_index(one) for one in containers]
        return pod

    async def _release(self, pods: Iterable[Object]) -> None:
        """Remove the tracking finalizer from pods that have been counted."""

        async def release(pod: Object) -> None:
            kept = [one for one in meta.finalizers(pod) if one != FINALIZER]
            same = {"uid": meta.uid(pod), "resourceVersion": meta.resource_version(pod)}
            patch = {"metadata": {**same, "finalizers": kept or None}}
            try:
                name, namespace = meta.name(pod), meta.namespace(pod)
                await self.context.client.patch(kinds.POD, name, patch, namespace)
            except NotFound:
                return

        waiting = list(pods)
        for start in range(0, len(waiting), AT_A_TIME):
            failure = await batches.all_of(waiting[start : start + AT_A_TIME], release, self.name)
            if failure is not None:
                raise failure

    def _orphans(self, key: str, job: Object | None) -> list[Object]:
        """Return the tracked pods whose Job is gone, was replaced by `job`, or has orphaned
        them.
        """
        pods = self._pods.pods.by_index(TRACKED_INDEX, key)
        return [pod for pod in pods if job is None or not meta.is_controlled_by(pod, job)]

    async def _expire(self, job: Object) -> Result:
        """Delete a finished Job once its `ttlSecondsAfterFinished` has passed."""
        seconds = job["spec"].get("ttlSecondsAfterFinished")
        if seconds is None or meta.is_deleting(job):
            return DONE
        ended = max(
            timestamps.parse_time(one["lastTransitionTime"])
            for one in job["status"]["conditions"]
            if one["type"] in (job_pods.COMPLETE, job_pods.FAILED) and one["status"] == "True"
        )
        left = ended + seconds - self.context.clock()
        if left > 0:
            return RequeueAfter(left)
        try:
            await self.context.client.delete(
                kinds.JOB,
                meta.name(job),
                meta.namespace(job),
                uid=meta.uid(job),
                resource_version=meta.resource_version(job),  # its TTL may have been extended
                propagation_policy="Foreground",
            )
        except NotFound:
            return DONE
        return DONE

    def _record_changes(self, job: Object, status: Object) -> None:
        """Record Events for the Job's conditions that have changed."""
        before = (job.get("status") or {}).get("conditions")
        for one in status.get("conditions") or ():
            old = conditions.find(before, one["type"])
            if old is not None and old.get("status") == one["status"]:
                continue
            if one["type"] == job_pods.COMPLETE:
                if status.get("succeeded", 0) > job["spec"].get("completions", math.inf):
                    text = "Too many succeeded pods running after completion count reached"
                    self.context.recorder.event(job, WARNING, "TooManySucceededPods", text)
                self.context.recorder.event(job, NORMAL, "Completed", "Job completed")
            elif one["type"] == job_pods.FAILED:
                self.context.recorder.event(job, WARNING, one["reason"], one["message"])
            elif one["type"] == job_pods.SUSPENDED:
                reason = "Suspended" if one["status"] == "True" else "Resumed"
                self.context.recorder.event(job, NORMAL, reason, one["message"])


def _with_index(container: Object) -> Object:
    """A container with its pod's completion index in the environment."""
    variables = container.get("env") or []
    if any(one["name"] == INDEX_VARIABLE for one in variables):
        return container
    source = {"fieldRef": {"fieldPath": f"metadata.labels['{INDEX}']"}}
    return {**container, "env": [*variables, {"name": INDEX_VARIABLE, "valueFrom": source}]}
