"""Rolls out a project's releases and takes it down, while holding the project's deploy lock."""

import contextlib
import getpass
import socket
from collections.abc import AsyncIterator, Callable, Sequence

from podling.cluster import project_api
from podling.deploy import domains, settings
from podling.deploy.deleted_volumes import DeletedVolumes
from podling.deploy.live import CLAIM, Live
from podling.deploy.model import ProjectError
from podling.deploy.releases.drafts import Draft, Drafts
from podling.deploy.releases.history import History
from podling.deploy.releases.release import Release
from podling.deploy.rollouts import preflight, stand_ins, standby_reports
from podling.deploy.rollouts.database_versions import DatabaseVersions
from podling.deploy.rollouts.deploy_lock import DeployLock, LockNotHeld
from podling.deploy.rollouts.diagnoser import Diagnoser
from podling.deploy.rollouts.project_objects import ProjectObjects
from podling.deploy.rollouts.rollout import Rollout
from podling.deploy.rollouts.steps import Patch, Step
from podling.deploy.rollouts.watch import Watch
from podling.deploy.target import Target
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import meta, project_code, project_labels, project_users, timestamps
from podling.kube.objects.database_roles import MACHINES_MIN
from podling.kube.objects.errors import AlreadyExists, Forbidden, NotFound


class Releaser:
    """Changes one project in a cluster: creates its namespace, rolls out a release, or takes it
    down.

    Methods raise ProjectError, DeployFailed, ApiError and TransportError.
    """

    def __init__(
        self, client: Client, target: Target, name: str, timeout: float, say: Callable[[str], None]
    ) -> None:
        self._client = client
        self._target = target
        self._name = name
        self._timeout = timeout
        self._say = say
        self._deleted = DeletedVolumes(client, name, say)
        self._versions = DatabaseVersions(client, target, timeout, say)
        self._lock = DeployLock(client, name, target.now)
        objects = ProjectObjects(client, name, self._lock, target.username)
        watch = Watch(objects, Diagnoser(client, name, target), target.now, say)
        self._rollout = Rollout(objects, watch, timeout, say)

    async def create_namespace(self) -> None:
        if not await self._exists():
            with contextlib.suppress(AlreadyExists):
                namespace = project_labels.namespace(self._name)
                await self._client.create(kinds.NAMESPACE, namespace)

    async def release(self, choose: Callable[[Drafts], Draft]) -> Release:
        """Take the project's deploy lock, call `choose` to prepare the next release, and roll that
        release out.
        """
        await self._check_exists()
        async with self._drafts() as (drafts, live):
            draft, current = choose(drafts), drafts.history.current
            if problems := [*preflight.deleted_claims(live, draft.release)]:
                raise ProjectError(*problems)
            await self._check_domains(draft.release, live)
            await self._versions.check(drafts.history, live, draft.release)
            for note in (*draft.notes, *await self._deleted.notes(live, draft.release)):
                self._say(f"note: {note}")
            if current:
                for line in settings.differences(current.settings, draft.release.settings):
                    self._say(line)
            release = await self._rollout.run(drafts.history, live, draft)
        for note in await stand_ins.notes(self._client, self._name, self._target.is_stand_in):
            self._say(f"note: {note}")
        if self._target.replica_machines() >= MACHINES_MIN:
            for note in draft.standby_notes:
                self._say(f"note: {note}")
            for line in await standby_reports.lines(self._client, self._name, release):
                self._say(line)
        return release

    async def adjust(self, choose: Callable[[Live, str], Sequence[Step]]) -> dict[str, int]:
        """Scale or restart services, and return their numbers of replicas.

        `choose` gets the project's objects and the time, and returns the steps.
        """
        await self._check_exists()
        async with self._drafts() as (drafts, live):
            planned = choose(live, timestamps.format_time(self._target.now()))
            names = [each.deployment for each in planned if isinstance(each, Patch)]
            if problems := [*preflight.deleted_claims_of(live, map(live.service, names))]:
                raise ProjectError(*problems)
            await self._rollout.adjust(drafts.history.need_current(), live, planned)
            found = [await self._client.get(kinds.DEPLOYMENT, it, self._name) for it in names]
        return {meta.name(each): each["spec"]["replicas"] for each in found}

    async def take_down(self, check: Callable[[History], None], *, with_volumes: bool) -> bool:
        """Remove the project's services, and return whether it had any services or volumes.

        `check` is first called with the release history, and may raise an error to prevent the
        removal.
        """
        if not await self._exists():
            return False
        async with self._drafts() as (drafts, live):
            check(drafts.history)
            made = kinds.DEPLOYMENT, kinds.JOB, kinds.SERVICE, kinds.INGRESS
            is_up = any(map(live.own, made)) or drafts.history.previous is not None
            if is_up:
                draft = drafts.down()
                lost = [*preflight.lost_databases(live, draft.release)]
                lost += preflight.deleted_claims(live, draft.release)
                if lost and not with_volumes:
                    raise ProjectError(*lost)
                await self._rollout.run(drafts.history, live, draft)
            if with_volumes:
                await self._rollout.delete_volumes()
                await self._free_disk_space(live)
            else:
                for name in live.own(CLAIM):
                    self._say(f"the volume {name} is kept; --volumes would delete it")
            return is_up or bool(live.own(CLAIM))

    @contextlib.asynccontextmanager
    async def _drafts(self) -> AsyncIterator[tuple[Drafts, Live]]:
        try:
            async with self._lock.acquired(self._timeout, self._say):
                live = await self._rollout.after_migrations()
                time = timestamps.format_time(self._target.now())
                author = _author(self._target.username())
                yield Drafts(History(live), live, self._target.salt(), author, time), live
        except LockNotHeld as error:
            raise ProjectError(str(error)) from None

    async def _check_domains(self, release: Release, live: Live) -> None:
        had, wanted = domains.among(live.all(kinds.INGRESS)), domains.among(release.objects)
        if added := [each for each in wanted if each not in had]:
            with contextlib.suppress(Forbidden):  # Then admission checks the hosts instead.
                ingresses = (await self._client.list(kinds.INGRESS)).items
                if problems := [*domains.taken(self._name, added, ingresses)]:
                    raise ProjectError(*problems)
        if removed := [each for each in had if each not in wanted]:
            self._say(f"domains removed: {', '.join(removed)}")

    async def _free_disk_space(self, live: Live) -> None:
        """Erase the volumes, unused images and logs of a project that is down with `--volumes`.

        If the user may not do that, or the server is too old, the cluster erases them later by
        itself.
        """
        with contextlib.suppress(Forbidden, NotFound):
            await self._deleted.discard_those_of(live)
            await self._client.raw("DELETE", project_api.path(self._name, "images"))
            await self._client.raw("DELETE", project_api.path(self._name, project_code.LOGS))

    async def _check_exists(self) -> None:
        if not await self._exists():
            raise ProjectError(f"nothing is deployed as {self._name}; see: podling project list")

    async def _exists(self) -> bool:
        try:
            with contextlib.suppress(Forbidden):  # Assume that it exists.
                await self._client.get(kinds.NAMESPACE, self._name)
        except NotFound:
            return False
        return True


def _author(username: str) -> str:
    try:
        name = username.rpartition(".")[2] if project_users.is_one(username) else getpass.getuser()
        return f"{name}@{socket.gethostname()}"
    except KeyError, OSError:  # A container's user may have no name.
        return socket.gethostname()
