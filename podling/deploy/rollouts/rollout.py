"""Records a release, runs the steps of its plan, and restores the previous release if it fails."""

import asyncio
import contextlib
import dataclasses
from collections.abc import Callable, Iterable, Sequence

from podling.deploy import checks, manifests
from podling.deploy.live import Key, Live, key
from podling.deploy.model import ProjectError
from podling.deploy.releases import release as records
from podling.deploy.releases.drafts import Draft
from podling.deploy.releases.history import History
from podling.deploy.releases.release import FAILED, SUCCEEDED, UNFINISHED, Release
from podling.deploy.rollouts import advice, databases, plan, steps
from podling.deploy.rollouts.failure import DeployFailed
from podling.deploy.rollouts.front_pages import FrontPages
from podling.deploy.rollouts.project_objects import WATCHED, ProjectObjects
from podling.deploy.rollouts.watch import POLL_SECONDS, Watch
from podling.kube import kinds
from podling.kube.client.transport import TransportError
from podling.kube.deployments import release_labels
from podling.kube.objects import meta, pod_state
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object

_LEFT_TO_THE_CLUSTER = (
    "the cluster goes back by itself within a minute, to the previous release; see: podling status"
)


class Rollout:
    """Rolls out one release of a project. The caller must hold the project's deploy lock.

    Methods raise LockNotHeld, ApiError and TransportError.
    """

    def __init__(
        self, objects: ProjectObjects, watch: Watch, timeout: float, say: Callable[[str], None]
    ) -> None:
        self._objects = objects
        self._watch = watch
        self._timeout = timeout
        self._say = say
        self._before = Live(objects.name, {})
        self._jobs: Sequence[str] = ()
        self._pages: FrontPages | None = None

    async def after_migrations(self) -> Live:
        """Wait until none of the project's Jobs is running or the timeout ends, and return its
        objects.
        """
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(self._timeout):
                while running := (await self._objects.look([kinds.JOB, kinds.POD])).migrations():
                    self._watch.show(running[0], "waiting for this Job's earlier run to end")
                    await asyncio.sleep(POLL_SECONDS)
        return await self._objects.look()

    async def run(self, history: History, live: Live, draft: Draft) -> Release:
        """Roll out a draft, and return the release that is now current.

        Raises ProjectError if it is refused before any change, and DeployFailed if it fails later.
        """
        draft = await self._with_old_answers(draft, live)
        release, previous = draft.release, history.previous
        self._objects.act_for(release)
        planned = plan.forward(previous, live, draft)
        new_passwords = [*databases.password_steps(history, live, release)]
        record = records.encode(live.project, release)
        await self._objects.validate([*draft.secrets, *map(manifests.as_applied, release.objects)])
        await self._catch_up(history)
        is_new = planned.changes_pods or previous is None or not _is_same(previous, release)
        if is_new and previous and not draft.accepts_new_answers:
            self._pages = await FrontPages.before(
                self._objects, live, previous.objects, release.objects
            )
        if is_new:
            for each in record:
                await self._objects.put(each)
        self._before = live
        self._jobs = [name for name, each in release.workloads.items() if each["kind"] == "Job"]
        try:
            await self._take([*new_passwords, *planned.attempt])
            if is_new:
                await self._end(release, SUCCEEDED)
        except DeployFailed as failure:
            await self._fail(failure, history, release, is_recorded=is_new)
            raise
        except (ApiError, TransportError, ProjectError, asyncio.CancelledError) as error:
            stopped = DeployFailed(str(error) or "the deploy was interrupted")
            await self._fail(stopped, history, release, is_recorded=is_new)
            raise stopped from None
        await self._take(planned.conclusion)
        if is_new:
            await self._collect(history, release)
        return release if is_new or previous is None else previous

    async def adjust(self, release: Release, live: Live, planned: Sequence[steps.Step]) -> None:
        """Take steps that make no release, and are not undone. Raises DeployFailed."""
        self._before = live
        try:
            await self._take(planned)
        except DeployFailed as failure:
            await self._explain(failure, release)
            failure.outcome = f"the change stays; see: podling project status {live.project}"
            raise

    async def delete_volumes(self) -> None:
        await self._take(plan.without_volumes(await self._objects.look()))

    async def _take(self, planned: Iterable[steps.Step]) -> None:
        for step in planned:
            match step:
                case steps.Put(obj):
                    await self._objects.put(obj)
                case steps.Annotate(obj):
                    notes = {"metadata": {"annotations": meta.annotations(obj)}}
                    await self._objects.patch(*key(obj), notes)
                case steps.Patch(name, operations):
                    await self._objects.patch(kinds.DEPLOYMENT, name, operations, "json-patch+json")
                case steps.Delete(obj, waits):
                    await self._objects.delete(obj, "Foreground" if waits else "Background")
                case steps.AwaitGone(keys):
                    await self._wait_until_gone(keys)
                case steps.Await():
                    await self._watch.wait(
                        step, self._before, self._jobs, self._timeout, self._pages
                    )
                case steps.Pause(seconds):
                    await asyncio.sleep(seconds)
                case steps.Say(text):
                    self._say(text)

    async def _wait_until_gone(self, keys: Sequence[Key]) -> None:
        try:
            async with asyncio.timeout(self._timeout):
                for kind, name in keys:
                    while await self._objects.get(kind, name):  # noqa: ASYNC110 - only the API tells
                        await asyncio.sleep(POLL_SECONDS)
        except TimeoutError:
            raise ProjectError(f"{name} is still being deleted; see: podling status") from None

    async def _with_old_answers(self, draft: Draft, live: Live) -> Draft:
        async def tailored(obj: Object) -> Object:
            old = live.own(kinds.DEPLOYMENT).get(meta.name(obj))
            if obj["kind"] != "Deployment" or not old or checks.have_same_pods(old, obj):
                return obj
            pod = next(filter(pod_state.is_ready, live.pods(old)), None)
            if not (pod and checks.asks(obj) and checks.probed_port(old)):
                return obj
            status = await self._objects.answer(pod, checks.probed_port(old))
            return checks.after_answer(obj, status) if status else obj

        objects = await asyncio.gather(*map(tailored, draft.release.objects))
        return dataclasses.replace(
            draft, release=dataclasses.replace(draft.release, objects=objects)
        )

    async def _catch_up(self, history: History) -> None:
        if history.adopted:
            for each in records.encode(history.project, history.adopted):
                await self._objects.put(each)
        for earlier in history.releases:
            if earlier.outcome == UNFINISHED:
                await self._end(earlier, FAILED, "its command was killed or cut off")
        if history.recovered:
            await self._end(history.recovered, SUCCEEDED, history.recovered.reason)

    async def _end(self, release: Release, outcome: str, reason: str = "") -> None:
        name = release_labels.record_name(release.number)
        await self._objects.patch(kinds.CONFIG_MAP, name, records.ending(outcome, reason))

    async def _collect(self, history: History, newest: Release) -> None:
        expired = history.expired(newest.number)
        kept = [each for each in (*history.releases, newest) if each.number not in expired]
        live = await self._objects.look([kinds.CONFIG_MAP, kinds.SECRET, *plan.NAMING_SECRETS])
        await self._take(plan.unused(live, expired, kept))

    async def _fail(
        self, failure: DeployFailed, history: History, release: Release, *, is_recorded: bool
    ) -> None:
        """Record a release as failed, add a diagnosis to `failure`, and restore the previous
        release.

        The diagnosis comes first, because restoring removes the failed pods.
        """
        try:
            if is_recorded:
                await self._end(release, FAILED, str(failure))
            if failure.services:
                await self._explain(failure, release)
            if history.previous is None:
                failure.outcome = (
                    "there is no earlier version, so its objects stay for you to examine"
                )
            else:
                failure.outcome = await self._go_back(history.previous)
            if is_recorded:
                await self._collect(history, release)
        except ApiError, TransportError, ProjectError, asyncio.CancelledError:
            unknown = _LEFT_TO_THE_CLUSTER if history.previous else "see: podling status"
            failure.outcome = failure.outcome or unknown

    async def _explain(self, failure: DeployFailed, release: Release) -> None:
        live = await self._objects.look(WATCHED)
        logged, failure.log = await self._watch.failure_log(self._before, live, failure.services)
        unstarted = release.workloads.keys() - live.own(kinds.DEPLOYMENT).keys()
        found = failure.findings or await self._watch.findings(self._before, live)
        origin = release.summary.origin
        is_compose = origin is not None and origin.kind == "compose file"
        found = advice.relevant(found, live.project, unstarted)
        failure.notes = advice.failed_pulls(found, logged)
        failure.findings = [
            advice.for_folder(
                advice.without_log(each, logged),
                live,
                failure.log if each.subject.name == logged else (),
                is_compose=is_compose,
            )
            for each in found
            if each.subject.kind != "Job" or each.subject.name in failure.services
        ]

    async def _go_back(self, previous: Release) -> str:
        """Restore the previous release, and return a sentence for the user about what is running
        now.
        """
        self._say(f"going back to release {previous.number}")
        self._objects.act_for(previous)
        self._before, self._jobs, self._pages = await self._objects.look(), (), None
        try:
            await self._take(plan.back(previous, self._before))
        except DeployFailed as failure:
            return f"the previous version is back, but {failure}; see: podling status"
        running = self._before.own(kinds.DEPLOYMENT)
        wanted = (it for it in previous.objects if it["kind"] == "Deployment")
        if missing := [name for name in map(meta.name, wanted) if name not in running]:
            return f"the previous version is back, but somebody has deleted {', '.join(missing)}"
        return f"the previous version {previous.state}"


def _is_same(old: Release, new: Release) -> bool:
    """Return whether two releases have the same objects, variables and source, so that the new one
    need not be recorded.
    """

    def essence(release: Release) -> object:
        objects = [
            checks.removed(it) if it["kind"] == "Deployment" else it for it in release.objects
        ]
        summary = release.summary
        return objects, release.settings, summary.origin, summary.commit, summary.needs

    return essence(old) == essence(new)
