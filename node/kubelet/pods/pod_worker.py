"""The worker of one pod, which repeats: observe, plan, start actions, report status, wait.

Each sync (a "turn") is synchronous, so it sees one consistent moment. Actions run as tasks:

* one brings the pod up (volumes, sandbox, containers in order), and is canceled if it must stop;
* one for each container that is being killed, so that a long grace period blocks nothing else;
* one stops the sandbox, or cleans up at the end.

Each action triggers another turn when it ends. Repeated notifications cost nothing: a change calls
`poke` or `update`, and the next turn reads the newest state.
"""

import asyncio
import logging
import math
from collections.abc import Callable, Coroutine
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from podling.aiokit.concurrency.tasks import TaskSet, contain
from podling.kube.objects import meta, pod_state, timestamps
from podling.kube.objects.meta import Object
from podling.node.container_notes import rest_seconds
from podling.node.kubelet.cri.runtime_cache import RuntimeCache
from podling.node.kubelet.cri.runtime_client import RuntimeCallError
from podling.node.kubelet.logs import missing_ids
from podling.node.kubelet.planning import pod_plan, pod_spec, pod_status, recorded_ends, static_pod
from podling.node.kubelet.planning.admission import Rejection
from podling.node.kubelet.planning.pod_plan import PodPlan, Start
from podling.node.kubelet.planning.pod_view import Eviction, Halt, PodView, StopReason, Waiting
from podling.node.kubelet.planning.restart_policy import DelayRange, RestartHistory
from podling.node.kubelet.planning.runtime_status import PodRuntime
from podling.node.kubelet.planning.start_failures import PULL_BACK_OFF, RETRY, StartFailures
from podling.node.kubelet.planning.timeline import Timeline
from podling.node.kubelet.pods.container_start import ContainerStart
from podling.node.kubelet.pods.container_warnings import ContainerWarnings
from podling.node.kubelet.pods.interruptions import Interruptions
from podling.node.kubelet.pods.metrics import PodMetrics, WorkerMetrics
from podling.node.kubelet.pods.node_tools import NORMAL, WARNING, ActionFailedError, NodeTools
from podling.node.kubelet.pods.pod_actions import PodActions
from podling.node.kubelet.pods.pod_kills import PodKills
from podling.node.kubelet.pods.pod_resizer import PodResizer
from podling.node.kubelet.pods.pod_timers import PodTimers
from podling.node.kubelet.pods.pod_volumes import PodVolumes
from podling.node.kubelet.pods.start_objects import StartObjects
from podling.node.kubelet.pods.status_manager import StatusManager
from podling.node.kubelet.pods.sync_turns import SyncTurns
from podling.node.kubelet.probes.pod_probes import PodProbes
from podling.node.kubelet.probes.probe_state import ProbeKind
from podling.node.kubelet.probes.prober import Answer

log = logging.getLogger(__name__)

ACTION_PATIENCE = 10.0
"""Seconds after which an action, such as a slow pull, no longer keeps the node from being idle."""


@dataclass(frozen=True, slots=True)
class WorkerSettings:
    """The services and settings that all pod workers of a node share."""

    tools: NodeTools
    cache: RuntimeCache
    status: StatusManager
    crash_loop: DelayRange
    settle_time: float
    """Seconds that a container has to have run before it can be ready."""
    report_unsettled: bool
    interruptions: Interruptions
    metrics: WorkerMetrics
    turns: SyncTurns = field(default_factory=SyncTurns)


class PodWorker:
    """Makes the runtime match one pod's spec, until nothing is left of the pod."""

    def __init__(
        self, pod: Object, settings: WorkerSettings, ended: Callable[[PodWorker], None]
    ) -> None:
        self.uid = meta.uid(pod)
        self.key = meta.key(pod)
        self._pod = pod
        self._gone = False
        self._settings = settings
        self._tools = settings.tools
        self._actions = PodActions(settings.tools)
        self._metrics = PodMetrics(pod, settings.metrics)
        self._ended = ended
        self._clock = settings.tools.clock
        self._timers = PodTimers(self._clock, self.key, self.poke)
        self._volumes = PodVolumes(pod, settings.tools, self._actions.mountable, self.poke)
        self._objects = StartObjects(pod, settings.tools.objects)
        self._resizer = PodResizer(settings.tools, self._timers.real, self._volumes.invalidate)
        self._timeline = Timeline()
        self._history = RestartHistory(settings.crash_loop)
        self._failures = StartFailures(settings.crash_loop)
        self._images: dict[str, str] = {}
        self._mirror: Object | None = None
        self._eviction: Eviction | None = None
        self._halt: Halt | None = None
        self.finished = asyncio.Event()
        """Set once the pod has terminated for good and its volumes are removed, except for
        those that CSI drivers are still unmounting."""
        self._kills = PodKills(settings.tools, self._spawn)
        self._bringing_up: asyncio.Task[None] | None = None
        self._starting = ""
        """The container whose postStart hook is still running, so it is not started or probed
        yet.
        """
        self._ending: asyncio.Task[None] | None = None
        self._admitted = settings.cache.pod(self.uid) is not None or static_pod.is_static(pod)
        if self._admitted:
            self._tools.admissions.keep(pod)
        self._rejection: Rejection | None = None
        self._backing_off: set[tuple[str, int]] = set()
        self._missing_ids = missing_ids.MissingIds()
        self._warnings = ContainerWarnings()
        self._wake = asyncio.Event()
        self._tasks = TaskSet(f"pod/{self.key}", contain)
        self._probes = PodProbes(
            self._tools.prober,
            self._tools.events.refresh,
            self.poke,
            self._probe_failed,
            partial(self._tools.tolerates, pod),
            f"pod/{self.key}",
            settle_time=settings.settle_time,
            activity=self._clock.activity,
        )
        self._probes.on_result = self._metrics.probed
        self._reported: Object = pod.get("status") or {}

    @property
    def pod(self) -> Object:
        """The newest known state of the pod."""
        return self._pod

    def start(self) -> None:
        self._tasks.keep(self._run, name="worker")
        if self._admitted and self._reported.get("phase") not in pod_state.FINISHED:
            self._tasks.spawn(self._objects.read_ahead(self._pod), name="read-ahead")
        self.poke()

    async def stop(self) -> None:
        """Stop the worker, leaving the pod's containers running."""
        self._timers.cancel()
        self._volumes.close()
        await self._probes.close()
        self._metrics.close()
        await self._tasks.close()
        self._objects.close()

    def update(self, pod: Object) -> None:
        """Take a new state of the pod from the API, and trigger a sync."""
        self._pod = pod
        self.poke()

    def report_to(self, mirror: Object | None) -> None:
        """Report this static pod's status to the mirror pod `mirror`, or nowhere if that is
        None.
        """
        if self._mirror is not None and meta.uid(self._mirror) != meta.uid(mirror or {}):
            self._settings.status.forget(meta.uid(self._mirror))
        self._mirror = mirror
        # Readiness gates are set there.
        conditions = (mirror or {}).get("status", {}).get("conditions")
        self.update({**self._pod, "status": {"conditions": conditions}})

    def evict(self, eviction: Eviction) -> None:
        """Terminate the pod and report it as Failed, unless it has finished by itself."""
        if self._eviction is None and self._reported.get("phase") not in pod_state.FINISHED:
            self._eviction = eviction
            self.poke()

    def halt(self, halt: Halt | None) -> None:
        """Stop the pod's containers and start none; None lets it run again."""
        self._halt = halt
        self.poke()

    def remove(self) -> None:
        """Note that the pod is no longer in the API, so that it is stopped and cleaned up."""
        self._gone = True
        self._tools.admissions.release(self.uid)
        self.poke()

    def poke(self) -> None:
        """Trigger another sync of the pod."""
        self._wake.set()

    async def _run(self) -> None:
        while True:
            await self._wake.wait()
            try:
                with self._clock.activity.doing(f"pod/{self.key}"):
                    await self._settings.turns.take(len([*pod_spec.all_containers(self._pod)]))
                    self._wake.clear()
                    self._sync_once()
            except Exception as error:
                log.exception("pod %s: sync failed", self.key)
                self._report_sync_failure(error)
                self._timers.back_off(RETRY.cap)

    def _sync_once(self) -> None:
        now = self._clock.steady()
        if (left := self._volumes.check_expiry()) is not None:
            self._timers.real(left)
        runtime = self._settings.cache.pod(self.uid) or PodRuntime(self.uid, "", "")
        view = self._view(self._tools.messages.add_to(self._pod, runtime), now)
        plan = pod_plan.plan(view, now)
        self._back_off_events(view, plan)
        self._missing_ids_events(runtime)
        for name, reason, text in self._warnings.new(runtime):
            self._tools.event(self._pod, WARNING, reason, text, container=name)
        self._execute_plan(view, plan)
        self._report(view, plan, now)
        if plan.wake_after is not None:
            self._timers.back_off(plan.wake_after)

    def _view(self, runtime: PodRuntime, now: float) -> PodView:
        self._pod = self._settings.status.newest(self._pod)
        runtime = recorded_ends.restored(self._pod, runtime)
        self._notice_changes()
        self._timeline.observe(runtime, now)
        addresses = pod_status.sandbox_ips(self._pod, runtime, self._tools.facts.host_ips)
        running = [each for each in runtime.running if each.name != self._starting]
        self._probes.follow(self._pod, running, next(iter(addresses), ""))
        return PodView(
            pod=self._resizer.allocate(self._pod),
            resize=self._resizer.state,
            runtime=runtime,
            history=self._history,
            health=self._probes.health,
            holds=self._failures.holds,
            killing=self._kills.under_way,
            to_restart=self._kills.to_restart,
            interrupted=self._settings.interruptions.ids,
            halt=self._halt,
            timeline=self._timeline,
            gone=self._gone,
            rejection=self._rejection,
            eviction=self._eviction,
            deadline_passed=self._deadline_passed(),
        )

    def _notice_changes(self) -> None:
        """React to changes of the pod's volume inputs and images, whichever way they arrived."""
        self._volumes.observe(self._pod)
        for spec in pod_spec.all_containers(self._pod):
            name, image = spec["name"], spec.get("image", "")
            if self._images.get(name, image) != image:  # Back-off is for the one that failed.
                self._history.forget(name)
                self._failures.succeeded(name)
            elif self._history.has(name) and self._tools.volumes.why_fenced(self.uid):
                self._history.forget(name)  # A container that a lease has ended did not crash.
            self._images[name] = image

    def _deadline_passed(self) -> bool:
        limit = self._pod["spec"].get("activeDeadlineSeconds")
        began = self._reported.get("startTime")
        if limit is None or began is None:
            return False
        remaining = timestamps.parse_time(began) + limit - self._tools.clock()
        if remaining > 0:
            self._timers.deadline(remaining)
        return bool(remaining <= 0)

    def _execute_plan(self, view: PodView, plan: PodPlan) -> None:
        stopping = view.stop_reason is not None or view.halt is not None
        if stopping:
            self._probes.stop_liveness()
            if self._bringing_up is not None:
                self._bringing_up.cancel()
            self._kills.hurry(view)
        if plan.finished:
            self._volumes.close()
            self._objects.close()
            self._tools.admissions.release(self.uid)
        resizing = not stopping and self._resizer.is_due(view)
        for kill in plan.kill:
            self._kills.begin(view, kill)
        self._volumes.hurry_for(plan.start)
        if self._bringing_up is not None or self._ending is not None:
            return
        if plan.stop_sandboxes:
            self._ending = self._spawn(self._stop_sandboxes(plan.stop_sandboxes), "stop")
        elif plan.finished and not self.finished.is_set():
            self._ending = self._spawn(self._finish(), "finish")
        elif plan.finished and self._gone:
            sandboxes = [sandbox.id for sandbox in view.runtime.sandboxes]
            self._ending = self._spawn(self._clean_up(sandboxes), "clean-up")
        elif not stopping and self._has_work(plan):
            self._bringing_up = self._spawn(self._bring_up(view, plan), "bring-up")
        elif resizing:
            self._bringing_up = self._spawn(self._resize(view), "resize")

    def _has_work(self, plan: PodPlan) -> bool:
        if plan.finished:
            return False
        held = self._failures.holds.get("")
        if held is not None and held.until > self._clock.steady():
            self._timers.back_off(held.until - self._clock.steady())
            return False
        makes = (
            plan.create_sandbox is not None or plan.start or plan.remove or plan.remove_sandboxes
        )
        return bool(makes) or not self._volumes.is_current

    def _report(self, view: PodView, plan: PodPlan, now: float) -> None:
        if self._gone or (not self._settings.report_unsettled and self._in_transition(view, now)):
            return
        if self.uid in self._settings.cache.withheld:
            if plan.finished:
                return  # The hook is about to return, and the phase needs every exit code.
            view = replace(view, runtime=self._settings.cache.shown(view.runtime))
        status = pod_status.compute(
            view,
            plan,
            self._reported,
            host_ips=self._tools.facts.host_ips,
            runtime_name=self._tools.facts.runtime_name,
            now=self._tools.clock(),
        )
        before, self._reported = self._reported, status
        self._metrics.reported(status["phase"])
        if status["phase"] in pod_state.FINISHED:
            # Before the scheduler sees it and assigns its resources to another pod.
            self._tools.admissions.release(self.uid)
        deleted = plan.finished and view.stop_reason is StopReason.DELETED
        # Its claims stay protected, and its name taken, until drivers have unmounted its volumes.
        finished = deleted and not self._volumes.is_published
        urgent = deleted or (
            not meta.is_deleting(self._pod) and pod_status.is_urgent(before, status, plan)
        )
        if self._tools.network_gate.active and before.get("podIP") != status.get("podIP"):
            urgent = True
        subject = self._mirror if static_pod.is_static(self._pod) else self._pod
        if subject is not None:
            self._settings.status.publish(subject, status, finished=finished, urgent=urgent)

    def _in_transition(self, view: PodView, now: float) -> bool:
        """Whether a container has just started, or has just ended to get another image."""
        remaining = view.replaced_at + self._settings.settle_time - now
        if remaining > 0:
            self._timers.real(remaining)
        return remaining > 0 or self._probes.settling

    # What the actions are.

    async def _bring_up(self, view: PodView, plan: PodPlan) -> None:
        end_sync = self._metrics.begin_sync()
        try:
            if not self._admitted:
                self._rejection = await self._actions.admit(view.pod)
                self._admitted = self._rejection is None
                if not self._admitted:
                    return
            if not self._volumes.is_current or self._volumes.lags:
                await self._volumes.update(view, plan.start)
            for container_id in plan.remove:
                old = view.runtime.by_id(container_id)
                await self._actions.remove_container(container_id, old.log_path if old else "")
            await self._actions.remove_sandboxes(plan.remove_sandboxes)
            if plan.create_sandbox is not None:
                if plan.sandbox_changed:
                    message = "Pod sandbox changed, it will be killed and re-created."
                    self._tools.event(view.pod, NORMAL, "SandboxChanged", message)
                    # One that died by itself still has its address.
                    await self._actions.stop_sandbox(view.runtime.sandboxes[0].id)
                await self._actions.create_sandbox(view.pod, plan.create_sandbox)
            await self._actions.wait_for_network(view, plan.start)
            self._failures.succeeded("")
            await self._start_all(view, plan.start)
            if plan.remove and (sandbox := view.runtime.sandbox) is not None:
                await self._tools.events.refresh(sandbox.id)
        except ActionFailedError as error:
            self._failed("", error.waiting)
        except RuntimeCallError as error:
            log.warning("pod %s: %s: %s", self.key, error.call, error)
            self._failed("", Waiting("ContainerCreating", str(error)))
        except Exception as error:
            log.exception("pod %s: sync failed", self.key)
            self._report_sync_failure(error)
            self._failed("", Waiting("ContainerCreating", repr(error)))
        finally:
            self._bringing_up = None
            end_sync()

    async def _resize(self, view: PodView) -> None:
        try:
            await self._resizer.apply(view)
        finally:
            self._bringing_up = None

    async def _start_all(self, view: PodView, starts: list[Start]) -> None:
        withheld = self._settings.cache.withheld
        if any(pod_spec.has_post_start_hook(view.pod, start.name) for start in starts):
            withheld[self.uid] = {(start.name, start.attempt) for start in starts}
        are_many = rest_seconds(len(starts)) > 0
        try:
            for start in starts:
                await self._start(view, start, refresh=not are_many)
        finally:
            withheld.pop(self.uid, None)
            if are_many:
                await self._tools.refresh(view.runtime.sandboxes[0].id)

    async def _start(self, view: PodView, start: Start, *, refresh: bool) -> None:
        if self._volumes.update_failed and pod_spec.needs_new_volume(view.pod, start.name):
            self._failed(start.name, Waiting("ContainerCreating"))
            return
        if start.restart:
            last = view.runtime.newest(start.name)
            ended_at = view.timeline.finished(last) if last and last.ended else math.inf
            self._history.restarted(start.name, self._clock.steady(), start.attempt, ended_at)
        if pod_spec.has_post_start_hook(view.pod, start.name):
            self._starting = start.name
        try:
            await ContainerStart(self._tools, view, start, self._objects).run(refresh=refresh)
            self._failures.succeeded(start.name)
        except ActionFailedError as error:
            self._failed(start.name, error.waiting)
        finally:
            self._starting = ""
            self.poke()

    async def _stop_sandboxes(self, sandbox_ids: list[str]) -> None:
        try:
            for sandbox_id in sandbox_ids:
                await self._actions.stop_sandbox(sandbox_id)
        except RuntimeCallError as error:
            log.warning("pod %s: cannot stop its sandbox: %s", self.key, error)
            await asyncio.sleep(RETRY.initial)
        finally:
            self._ending = None

    async def _finish(self) -> None:
        try:
            await self._volumes.remove(self._pod)
            self._tools.messages.discard_empty(self.uid)
        finally:
            self._ending = None
            self.finished.set()

    async def _clean_up(self, sandbox_ids: list[str]) -> None:
        try:
            await self._actions.clean_up(self._pod, sandbox_ids)
        except RuntimeCallError as error:
            log.warning("pod %s: cannot clean up: %s", self.key, error)
            await asyncio.sleep(RETRY.initial)
            self._ending = None
        else:
            self._settings.status.forget(meta.uid(self._mirror or self._pod))
            self._ended(self)

    def _spawn(
        self, work: Coroutine[Any, Any, None], name: str, patience: float = ACTION_PATIENCE
    ) -> asyncio.Task[None]:
        task = self._tasks.spawn(work, name=name)
        self._clock.activity.track(task, patience)
        task.add_done_callback(lambda _: self.poke())
        return task

    def _report_sync_failure(self, error: Exception) -> None:
        """Record an unexpected error as an Event on this pod, so that other pods are not
        affected.
        """
        self._tools.event(self._pod, WARNING, "FailedSync", f"error syncing pod: {error!r}")

    def _failed(self, name: str, waiting: Waiting) -> None:
        shown = self._failures.failed(self._pod, name, waiting, self._clock.steady())
        if shown.reason == PULL_BACK_OFF:
            event = partial(self._tools.event, self._pod, container=name)
            event(NORMAL, "BackOff", shown.message.partition(": ")[0])
            event(WARNING, "Failed", f"Error: {PULL_BACK_OFF}")

    def _back_off_events(self, view: PodView, plan: PodPlan) -> None:
        for name, waiting in plan.waiting.items():
            container = view.runtime.newest(name)
            if waiting.reason != "CrashLoopBackOff" or container is None:
                continue
            if (name, container.attempt) not in self._backing_off:
                self._backing_off = {each for each in self._backing_off if each[0] != name}
                self._backing_off.add((name, container.attempt))
                where = pod_status.describe(view.pod)
                message = f"Back-off restarting failed container {name} in pod {where}"
                self._tools.event(view.pod, WARNING, "BackOff", message, container=name)

    def _missing_ids_events(self, runtime: PodRuntime) -> None:
        lacking = self._tools.facts.lacking(runtime.sandbox.handler) if runtime.sandbox else ()
        for name in self._missing_ids.new_failures(runtime, lacking):
            self._tools.event(
                self._pod, WARNING, missing_ids.REASON, missing_ids.MESSAGE, container=name
            )

    def _probe_failed(self, name: str, kind: ProbeKind, answer: Answer) -> None:
        verb = "warning" if answer.warning else "errored" if answer.errored else "failed"
        message = f"{kind.value.capitalize()} probe {verb}: {answer.output}"
        reason = "ProbeWarning" if answer.warning else "Unhealthy"
        self._tools.event(self._pod, WARNING, reason, message, container=name)
