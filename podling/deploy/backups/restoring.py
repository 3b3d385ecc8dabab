"""Restores a project's volumes from a backup, and goes back if their services then fail."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence, Set
from typing import Final, NamedTuple

import msgspec

from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster import project_api
from podling.deploy import own_objects
from podling.deploy.backups.saving import needing_upgrade
from podling.deploy.backups.upload import Backup, Upload
from podling.deploy.live import CLAIM, Live
from podling.deploy.model import ProjectError
from podling.deploy.releases.history import History
from podling.deploy.rollouts.deploy_lock import DeployLock, LockNotHeld
from podling.deploy.rollouts.project_objects import look
from podling.deploy.rollouts.watch import POLL_SECONDS
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.deployments import release_labels
from podling.kube.objects import meta, pod_state
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object
from podling.node.images import packed_names
from podling.operate.project_backups import messages
from podling.operate.project_backups.messages import Exchange
from podling.operate.project_backups.placement import claims_of

RESTARTS_MAX: Final = 3
"""A service whose pod has been restarted so often on the new data is not awaited any longer."""
_WORKLOADS: Final = kinds.DEPLOYMENT, kinds.JOB, kinds.CRON_JOB
_CARRIES_ON: Final = "the cluster finishes the switch, and starts the services by itself"


class Restored(NamedTuple):
    claim: str
    volume: str
    former_volume: str
    """The volume that is set aside, or "" if the claim had none."""


class Restore:
    """Methods raise ProjectError, OSError, ApiError and TransportError."""

    def __init__(
        self, client: Client, project: str, timeout: float, say: Callable[[str], None]
    ) -> None:
        self._client = client
        self._project = project
        self._timeout = timeout
        self._say = say
        self._lock = DeployLock(client, project, system_wall_clock)

    async def run(self, backup: Backup, chosen: Collection[str]) -> list[Restored]:
        """Restore the chosen claims, or else all."""
        with needing_upgrade():
            await self._is_switched()
        present = _volumes((await self._client.list(CLAIM, self._project)).items)
        saved = backup.header.volumes
        live = await look(self._client, self._project, _WORKLOADS)
        used = {claim for kind in _WORKLOADS for it in live.all(kind) for claim in claims_of(it)}
        sources = _choose(sorted(saved), present.keys(), used, chosen)
        for claim in sorted(sources.keys() & present.keys() - used) if used else ():
            self._say(f"note: no service of {self._project} uses the volume {claim}")
        # Any other volume, even an earlier one of this project, may have another password.
        sets_password = [
            claim
            for claim, it in sources.items()
            if saved[it].sets_password or saved[it].volume != present.get(claim)
        ]
        upload = Upload(self._client, self._project, backup, self._say)
        volumes = await upload.fill(sources, sets_password)
        try:
            async with contextlib.AsyncExitStack() as stack:
                async with contextlib.AsyncExitStack() as undoing:
                    undoing.push_async_callback(self._discard, volumes.values())
                    await stack.enter_async_context(self._lock.acquired(self._timeout, self._say))
                    before = await self._when_idle()
                    await self._lock.renew()
                    undoing.pop_all()
                return await self.switch(before, volumes)
        except LockNotHeld as error:
            raise ProjectError(str(error)) from None

    async def switch(self, before: Live, volumes: Mapping[str, str]) -> list[Restored]:
        """Give the claims these volumes, and wait until the services are ready."""
        had = _volumes(before.all(CLAIM))
        former = {claim: had.get(claim, "") for claim in volumes}
        users, clients = affected(before, volumes.keys())
        self._say(f"stopping and starting: {', '.join(sorted(users | clients)) or 'no service'}")
        await self._exchange(volumes.values(), clients)
        deployments = before.all(kinds.DEPLOYMENT)
        were_ready = {meta.name(it) for it in deployments if release_labels.is_complete(it)}
        failed = await self._unready(users | clients)
        if (broken := failed & users & were_ready) and all(former.values()):
            self._say("going back to the former data")
            await self._exchange(former.values(), clients)
            await self._unready((users | clients) & were_ready)
            raise ProjectError(
                f"{', '.join(sorted(broken))} did not start with the restored data within the "
                "--timeout, so the former data is back, and the restored data is set aside; see: "
                f"podling project logs {self._project} {min(broken)}"
            )
        if failed:
            raise ProjectError(
                f"the volumes are restored, but {', '.join(sorted(failed))} did not become ready; "
                f"see: podling project status {self._project}"
            )
        return [Restored(claim, volumes[claim], former[claim]) for claim in sorted(volumes)]

    async def _when_idle(self) -> Live:
        """Wait until no Job runs and no earlier switch is under way, and return the objects."""
        said = ""

        async def is_idle() -> bool:
            nonlocal said
            pods = (await self._client.list(kinds.POD, self._project)).items
            owners = (meta.controller_of(it) for it in pods if pod_state.phase(it) == "Running")
            jobs = [f"the Job {it['name']}" for it in owners if it and it["kind"] == "Job"]
            awaited = jobs[0] if jobs else "" if await self._is_switched() else "an earlier restore"
            if awaited and awaited != said:
                self._say(f"waiting for {(said := awaited)} to end")
            return not awaited

        if not await self._until(is_idle):
            raise ProjectError(f"{said or 'something'} is still running; nothing was changed")
        return await look(self._client, self._project)

    async def _exchange(self, volumes: Collection[str], clients: Collection[str]) -> None:
        body = msgspec.json.encode(Exchange(frozenset(volumes), frozenset(clients)))
        try:
            await self._client.raw("POST", messages.path(self._project, "switch"), body=body)
            if not await self._until(self._is_switched, extra=90):
                raise ProjectError(f"the services have not stopped in time; {_CARRIES_ON}")
        except TransportError, asyncio.CancelledError:
            self._say(
                f"if it has begun, {_CARRIES_ON}; see: podling project status {self._project}"
            )
            raise

    async def _is_switched(self) -> bool:
        answer = await self._client.raw("GET", messages.path(self._project, "switch"))
        return not msgspec.json.decode(answer.body, type=bool)

    async def _unready(self, services: set[str]) -> set[str]:
        """Wait for services, and return those that are not ready in the end."""
        waiting = services

        async def has_ended() -> bool:
            nonlocal waiting
            watched = kinds.DEPLOYMENT, kinds.REPLICA_SET, kinds.POD
            live = await look(self._client, self._project, watched)
            own = (it for it in live.all(kinds.DEPLOYMENT) if meta.name(it) in services)
            unready = [each for each in own if not release_labels.is_complete(each)]
            waiting = {*map(meta.name, unready)}
            restarts = (max(map(pod_state.restarts, live.pods(it)), default=0) for it in unready)
            return all(each >= RESTARTS_MAX for each in restarts)

        await self._until(has_ended)
        return waiting

    async def _until(self, is_reached: Callable[[], Awaitable[bool]], extra: float = 0) -> bool:
        now = asyncio.get_running_loop().time
        deadline = now() + self._timeout + extra
        while True:
            with contextlib.suppress(ApiError, TransportError):  # A leader may be being elected.
                if await is_reached():
                    return True
            if now() > deadline:
                return False
            await asyncio.sleep(POLL_SECONDS)

    async def _discard(self, volumes: Collection[str]) -> None:
        for name in volumes:
            with contextlib.suppress(ApiError, TransportError):  # It is erased after a week then.
                path = project_api.path(self._project, "volumes", name, "discard")
                await self._client.raw("POST", path)


def _volumes(claims: Iterable[Object]) -> dict[str, str]:
    return {meta.name(it): name for it in claims if (name := it["spec"].get("volumeName"))}


def _choose(
    saved: Sequence[str], present: Set[str], used: Set[str], chosen: Collection[str]
) -> dict[str, str]:
    """Return the saved volume for each claim. The server refuses claims that the project lacks.

    Each of `chosen` is a name, or `SAVED=CLAIM`.
    """
    pairs = [(it.partition("=")[0], it.split("=", 1)[-1]) for it in dict.fromkeys(chosen or saved)]
    sources = {claim: source for source, claim in pairs}
    if (lacking := sorted({*sources.values()} - {*saved})) or not saved:
        wanted = f" {', '.join(lacking)}; it has: {', '.join(saved)}" if saved else ""
        raise ProjectError(f"the backup has no volume{wanted}")
    if len({*sources.values()}) < len(pairs):
        raise ProjectError("--volume names a volume twice")
    if chosen:
        return sources
    missed, spare = sorted(present & used - {*saved}), [it for it in saved if it not in used]
    if len(missed) == len(spare) == 1:  # As after an upgrade of a database.
        words = (f"--volume {it}" + f"={missed[0]}" * (it in spare) for it in saved)
        raise ProjectError(
            f"the backup has the volume {spare[0]}, but the project uses {missed[0]}; to restore "
            f"the one into the other, add: {' '.join(words)}"
        )
    if present > {*saved}:
        raise ProjectError(
            f"the backup lacks the project's volume {', '.join(sorted(present - {*saved}))}; to "
            f"keep that as it is, add: {' '.join(f'--volume {each}' for each in saved)}"
        )
    return sources


def affected(live: Live, claims: Collection[str]) -> tuple[set[str], set[str]]:
    """Return the running services that mount these claims, and those that may be their clients.

    A client depends on one of them, or runs the project's own code. A service that is both starts
    with the clients.
    """
    running = {meta.name(it): it for it in live.all(kinds.DEPLOYMENT) if it["spec"]["replicas"]}
    users = {name for name, each in running.items() if claims_of(each) & {*claims}}
    current = History(live).current
    needs = current.summary.needs if current else {}
    found = users | {name for name, each in running.items() if _runs_own_code(each)}
    while more := {name for name, needed in needs.items() if found & {*needed}} - found:
        found |= more
    dependent = {name for name in users if users & {*needs.get(name, ())}}
    return users, (found - users | dependent) & running.keys()


def _runs_own_code(deployment: Object) -> bool:
    volumes = deployment["spec"]["template"]["spec"].get("volumes", ())
    mounted = (each.get("image", {}).get("reference", "") for each in volumes)
    return any(
        map(packed_names.is_reserved, (own_objects.container(deployment)["image"], *mounted))
    )
