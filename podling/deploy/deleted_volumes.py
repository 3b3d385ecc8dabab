"""Restores or erases the volumes that the cluster has retained after their claims were deleted."""

import asyncio
import contextlib
from collections.abc import Callable, Sequence

import msgspec

from podling.cluster import project_api
from podling.deploy.live import CLAIM, Live, key
from podling.deploy.model import ProjectError
from podling.deploy.releases.release import Release
from podling.deploy.rollouts.project_objects import look
from podling.deploy.rollouts.watch import POLL_SECONDS
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import meta, pod_state, timestamps, volumes
from podling.kube.objects.errors import Forbidden, NotFound
from podling.kube.objects.meta import Object
from podling.operate.uploads.retained_volumes import RetainedVolume


class DeletedVolumes:
    """The client side of `podling volume undelete` and `discard` for one project.

    Methods raise ProjectError, ApiError and TransportError.
    """

    def __init__(self, client: Client, project: str, say: Callable[[str], None]) -> None:
        self._client = client
        self._project = project
        self._say = say

    async def undelete(self, claim: str, volume: str, seconds: float) -> None:
        """Give a claim back the volume that it had before the claim was deleted.

        If a new volume has been bound to that name since, the new one is detached, and is retained
        for a while like any deleted volume.
        """
        retained = await self._retained()
        chosen = self._choose(retained, claim, volume)
        live = await look(self._client, self._project, [CLAIM, kinds.JOB, kinds.POD])
        present = next((each for each in live.all(CLAIM) if meta.name(each) == claim), None)
        if present and (meta.is_deleting(present) or _volume_of(present) != chosen.name):
            if _volume_of(present) not in ("", *(each.name for each in retained)):
                raise ProjectError(
                    f"the claim {meta.key(present)} has another volume, which would not be "
                    "kept; save its data, delete that claim, and try again"
                )
            if running := live.migrations():
                raise ProjectError(
                    f"the Job {running[0]} is still running; try again when it has ended"
                )
            await self._remove(present, seconds)
            if (other := _volume_of(present)) not in ("", chosen.name):
                self._say(
                    f"the volume that {claim} had until now, {other}, is kept as a deleted volume"
                )
        await self._send(chosen.name, "undelete")

    async def discard(self, claim: str, volume: str) -> None:
        await self._send(self._choose(await self._retained(), claim, volume).name, "discard")

    async def discard_those_of(self, live: Live) -> None:
        """Erase the volumes of the claims in `live`, which the caller has just deleted.

        Volumes whose claims were deleted earlier stay retained, and the user is told about them.
        """
        names = {*map(_volume_of, live.own(CLAIM).values())}
        for each in await self._retained():
            if each.name in names:
                await self._send(each.name, "discard")
            elif each.is_deleted:
                self._say(
                    f"an earlier volume {each.claim} is still kept{_until(each)}; to erase it now: "
                    f"podling volume discard {self._project}/{each.claim}"
                )

    async def notes(self, live: Live, release: Release) -> list[str]:
        """Return a warning for each claim that the release will create empty, although the volume
        of a deleted claim of that name is still retained.
        """
        new = {name for kind, name in map(key, release.objects) if kind == CLAIM}
        new -= live.own(CLAIM).keys()
        retained = []
        with contextlib.suppress(Forbidden):  # A rollback needs no more than the role `edit`.
            retained = await self._retained() if new else []
        latest = {each.claim: each for each in retained if each.claim in new}
        return [
            f"the volume {each.claim} starts empty, because its claim was deleted. The former data "
            f"is still kept{_until(each)}; to go back to it: "
            f"podling volume undelete {self._project}/{each.claim}"
            for each in latest.values()
        ]

    def _choose(self, retained: Sequence[RetainedVolume], claim: str, name: str) -> RetainedVolume:
        deleted = [each for each in retained if each.is_deleted]
        found = [each for each in deleted if each.claim == claim and name in ("", each.name)]
        if len(found) == 1:
            return found[0]
        if found:
            choices = ", ".join(each.name + _until(each) for each in found)
            raise ProjectError(
                f"{len(found)} deleted volumes of {claim} are kept; choose with --volume: {choices}"
            )
        others = ", ".join(f"{each.claim} ({each.name})" for each in deleted)
        hint = "if its namespace was deleted, use an administrator's kubeconfig"
        if others:
            hint = f"it has these: {others}"
        raise ProjectError(f"{self._project} has no deleted volume {name or claim!r}; {hint}")

    async def _remove(self, claim: Object, seconds: float) -> None:
        """Delete a claim and the pods that use it, and wait until the claim is gone.

        The replacement pods stay pending until a claim of that name exists again.
        """
        client, name = self._client, meta.name(claim)
        try:
            async with asyncio.timeout(seconds):
                with contextlib.suppress(NotFound):
                    await client.delete(CLAIM, name, self._project, uid=meta.uid(claim))
                    while meta.uid(await client.get(CLAIM, name, self._project)) == meta.uid(claim):
                        await self._stop_pods(name)
                        await asyncio.sleep(POLL_SECONDS)
        except TimeoutError:
            raise ProjectError(
                f"the pods that use the claim {name} have not stopped yet; no data is lost, so "
                "try again"
            ) from None

    async def _stop_pods(self, claim: str) -> None:
        for pod in (await self._client.list(kinds.POD, self._project)).items:
            is_user = any(name == claim for _, name in volumes.claims_of(pod))
            if is_user and pod_state.node_name(pod) and not meta.is_deleting(pod):
                self._say(f"stopping the pod {meta.name(pod)}")
                with contextlib.suppress(NotFound):
                    await self._client.delete(kinds.POD, meta.name(pod), self._project)

    async def _retained(self) -> list[RetainedVolume]:
        """Return the project's volumes that outlive their claims, ordered by when they will be
        erased.
        """
        try:
            answer = await self._client.raw("GET", project_api.path(self._project, "volumes"))
        except NotFound:  # An older API server retains no volumes.
            return []
        found = msgspec.json.decode(answer.body, type=list[RetainedVolume])
        return sorted(found, key=lambda each: each.until or float("inf"))

    async def _send(self, volume: str, action: str) -> None:
        await self._client.raw("POST", project_api.path(self._project, "volumes", volume, action))


def _volume_of(claim: Object) -> str:
    return str(claim["spec"].get("volumeName", ""))


def _until(volume: RetainedVolume) -> str:
    return "" if volume.until is None else f" until {timestamps.format_time(volume.until)}"
