"""Waits for the services of a rollout, prints their progress, and fails early if
one cannot start.
"""

import asyncio
import contextlib
from collections.abc import Callable, Sequence
from typing import Final

from podling.aiokit.timing.clock import WallClock
from podling.deploy import checks, own_objects
from podling.deploy.live import CLAIM, Live
from podling.deploy.rollouts import front_pages, init_scripts, verdict
from podling.deploy.rollouts.diagnoser import Diagnoser
from podling.deploy.rollouts.failure import DeployFailed
from podling.deploy.rollouts.front_pages import FrontPages
from podling.deploy.rollouts.project_objects import WATCHED, ProjectObjects
from podling.deploy.rollouts.steps import Await
from podling.deploy.rollouts.verdict import Verdict
from podling.diagnosis import pod_summary
from podling.diagnosis.findings import Finding
from podling.diagnosis.pods.log_excerpts import excerpt
from podling.kube import kinds
from podling.kube.client.transport import TransportError
from podling.kube.objects import meta, pod_state, project_labels
from podling.kube.objects.errors import ApiError
from podling.kube.objects.first_request import FirstRequest
from podling.kube.objects.meta import Object

POLL_SECONDS: Final = 0.2
DIAGNOSE_SECONDS: Final = 3.0
HANG_SECONDS: Final = 5.0
_END: Final = {"tailLines": "200", "limitBytes": "262144"}


class Watch:
    def __init__(
        self,
        objects: ProjectObjects,
        diagnoser: Diagnoser,
        clock: WallClock,
        say: Callable[[str], None],
    ) -> None:
        self._objects = objects
        self._diagnoser = diagnoser
        self._clock = clock
        self._say = say
        self._said: dict[str, str] = {}
        self._restarts: dict[str, int] = {}
        self._initialized: set[str] = set()
        self._trusted_from: dict[str, float] = {}

    async def wait(
        self,
        step: Await,
        before: Live,
        jobs: Sequence[str],
        timeout: float,
        pages: FrontPages | None = None,
    ) -> None:
        """Poll until the services that `step` needs are ready. Raises DeployFailed if one fails.

        `jobs` names the services that are Jobs, and `before` has the objects from before the
        rollout.
        """
        now = asyncio.get_running_loop().time
        began = diagnosed = now()
        waiting = step.needed
        while True:
            with contextlib.suppress(ApiError, TransportError):  # A leader may be being elected.
                live = await self._objects.look(WATCHED)
                judge = Verdict(before, live, self._clock())
                workloads = [_workload(live, name, name in jobs) for name in step.started]
                unready = [
                    it for it in workloads if not await self._is_reached(it, step, live, judge)
                ]
                waiting = [*filter(step.needed.__contains__, map(meta.name, unready))]
                # While one service is still starting, another that calls it may answer with errors.
                if pages and step.is_final and all(map(judge.is_answering, unready)):
                    await _check_pages(pages, live, is_last=not waiting)
                    waiting = waiting or pages.in_doubt
                if not waiting:
                    return
                if now() - diagnosed > DIAGNOSE_SECONDS:
                    await self._check_findings(unready, judge)
                    diagnosed = now()
            if now() - began > timeout:
                reason = f"{', '.join(waiting)} did not become ready within the --timeout"
                raise DeployFailed(reason, waiting)
            await asyncio.sleep(POLL_SECONDS)

    async def findings(self, before: Live, live: Live) -> Sequence[Finding]:
        return await self._findings(Verdict(before, live, self._clock()))

    async def _findings(self, judge: Verdict) -> Sequence[Finding]:
        return [*filter(judge.is_current, await self._diagnoser.findings())]

    async def failure_log(
        self, before: Live, live: Live, services: Sequence[str]
    ) -> tuple[str, list[str]]:
        """Return the name of one of the failed `services`, and the end of its failing pod's log."""
        judge = Verdict(before, live, self._clock())
        pods = [
            pod
            for kind in (kinds.DEPLOYMENT, kinds.JOB)
            for name, workload in live.own(kind).items()
            for pod in live.pods(workload)
            if name in services
        ]
        for pod in sorted(pods, key=lambda it: (-pod_state.restarts(it), pod_state.is_ready(it))):
            # A run that has just begun has yet to say why it fails.
            is_crashing = pod_state.restarts(pod) and (
                judge.is_new(pod) or not pod_state.is_ready(pod)
            )
            last = _last_run(pod) if is_crashing else {}
            if lines := (await self._objects.log(pod, **_END, **last)).splitlines():
                return meta.labels(pod)[own_objects.NAME], excerpt(lines, 20)
        return "", []

    def show(self, name: str, state: str) -> None:
        if self._said.get(name) != state:
            self._said[name] = state
            self._say(f"{name}: {state}")

    async def _is_reached(self, workload: Object, step: Await, live: Live, judge: Verdict) -> bool:
        name, state = meta.name(workload), judge.state(workload)
        if state.failure:
            raise DeployFailed(state.failure, [name])
        is_reached = state.is_done if step.is_final else state.is_usable
        for pod in live.pods(workload):
            if judge.restarts(pod) > self._restarts.get(meta.uid(pod), 0):
                self._restarts[meta.uid(pod)] = judge.restarts(pod)
                await self._report_restart(workload, pod, judge)
            if is_reached and judge.is_new(pod) and await self._is_initializing(workload, pod):
                self.show(name, "running its init scripts")
                return False
            if (
                is_reached
                and step.is_final
                and judge.is_new(pod)
                and await self._may_hang(workload, pod)
            ):
                return False
        if not state.text.startswith("0 of") or state.is_done:
            self.show(name, state.text)
        return is_reached

    async def _report_restart(self, workload: Object, pod: Object, judge: Verdict) -> None:
        name, status = meta.name(workload), pod["status"]["containerStatuses"][0]
        end = await self._objects.log(pod, **_END, previous="true")
        if judge.restarts(pod) == 1:
            ending = pod_summary.ending(status.get("lastState", {}).get("terminated", {}))
            self.show(f"{name} was restarted", f"it {ending}")
            for line in excerpt(end.splitlines(), 3):
                self._say(f"  | {line}")
        if judge.is_new(pod) and pod_state.restarts(pod) == 1:
            start = await self._objects.log(pod, limitBytes="65536", previous="true")
            if init_scripts.are_unfinished(start, end):
                await self._fail_initialization(workload)

    async def _may_hang(self, workload: Object, pod: Object) -> bool:
        """Return whether a new pod has left `GET /` unanswered within the last HANG_SECONDS.

        The rollout waits that long to see whether the requests of real clients fail too.
        """
        request, now = FirstRequest.of(pod), asyncio.get_running_loop().time
        if request and request.is_http and meta.uid(pod) not in self._trusted_from:
            status = await self._objects.answer(pod, checks.probed_port(workload))
            self._trusted_from[meta.uid(pod)] = now() + (0 if status else HANG_SECONDS)
        return now() < self._trusted_from.get(meta.uid(pod), 0)

    async def _is_initializing(self, workload: Object, pod: Object) -> bool:
        is_unknown = meta.uid(pod) not in self._initialized
        if not (is_unknown and init_scripts.are_mounted(own_objects.container(workload))):
            return False
        start = await self._objects.log(pod, limitBytes="65536")
        end = await self._objects.log(pod, **_END)
        if init_scripts.have_ended(end):  # Later lines may push that out of the tail.
            self._initialized.add(meta.uid(pod))
        return init_scripts.are_unfinished(start, end)

    async def _fail_initialization(self, workload: Object) -> None:
        name, remedy = meta.name(workload), ""
        for claim in sorted(own_objects.written(workload)):
            mark = {"metadata": {"annotations": {project_labels.FAILED_INIT: "true"}}}
            await self._objects.patch(CLAIM, claim, mark)
            remedy = init_scripts.failure_message(self._objects.name, name, claim)
        raise DeployFailed(f"an init script of {name} has failed", [name], remedy)

    async def _check_findings(self, workloads: Sequence[Object], judge: Verdict) -> None:
        findings = await self._findings(judge)
        for workload in workloads:
            name = meta.name(workload)
            for each in verdict.about(findings, workload):
                if judge.ends_attempt(each, workload):
                    failure = DeployFailed(f"{name} does not start", [name])
                    failure.findings = findings
                    raise failure
                if workload["kind"] != "Job":
                    self.show(f"{name} is not ready yet", each.summary)


async def _check_pages(pages: FrontPages, live: Live, *, is_last: bool) -> None:
    if broken := await pages.broken(live, is_last=is_last):
        name, reason = broken
        raise DeployFailed(reason, [name], front_pages.REMEDY)


def _workload(live: Live, name: str, is_job: bool) -> Object:
    kind = kinds.JOB if is_job else kinds.DEPLOYMENT
    if found := live.own(kind).get(name):
        return found
    raise DeployFailed(f"somebody has deleted the {kind.kind} {name}")


def _last_run(pod: Object) -> dict[str, str]:
    state = pod["status"]["containerStatuses"][0].get("state", {})
    return {} if "terminated" in state else {"previous": "true"}
