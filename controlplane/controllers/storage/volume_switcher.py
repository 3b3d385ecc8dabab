"""Carries out a `kube.objects.volume_switch`. Each step can be repeated after a crash."""

import contextlib
from collections.abc import Collection, Mapping
from typing import Final

from msgspec.structs import replace

from podling.aiokit.timing.clock import WallClock
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.deployments import release_labels
from podling.kube.kinds import Kind
from podling.kube.objects import (
    conditions,
    meta,
    pod_state,
    timestamps,
    volume_retention,
    volume_switch,
    volumes,
)
from podling.kube.objects.errors import NotFound
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_switch import Switch

CLAIM, VOLUME = kinds.PERSISTENT_VOLUME_CLAIM, kinds.PERSISTENT_VOLUME
HEAD_START: Final = 60.0
"""The most seconds for which clients wait until the services with the volumes are ready."""
OVERDUE: Final = 30.0
"""A pod that has not ended so many seconds after its grace period is deleted by force."""
_STOPPED: Final[Object] = {
    "metadata": {"annotations": {release_labels.COMPLETED: None}},
    "spec": {"replicas": 0},
}


class VolumeSwitcher:
    """Switches the claims of one volume's record. It reads no cache, since it deletes claims."""

    def __init__(self, client: Client, clock: WallClock, volume: Object) -> None:
        self._client = client
        self._clock = clock
        self._name = meta.name(volume)
        self._project = (volume["spec"].get("claimRef") or {}).get("namespace", "")

    async def advance(self) -> None:
        """Take the steps that are possible now. Raises ApiError and TransportError."""
        switch = volume_switch.of(await self._client.get(VOLUME, self._name))
        namespace = (switch and await self._find(kinds.NAMESPACE, self._project)) or {}
        if not switch or meta.uid(namespace) != switch.namespace_uid or meta.is_deleting(namespace):
            await self._record(None)
        elif not switch.switched:
            if await self._replace_claims(switch):
                await self._record(replace(switch, switched=self._clock()))
        elif await self._start(switch.users) or abs(self._clock() - switch.switched) > HEAD_START:
            await self._start(switch.clients)
            await self._suspend(switch.cron_jobs, is_suspended=False)
            await self._record(None)

    async def _replace_claims(self, switch: Switch) -> bool:
        """Return whether all claims have their new volumes. None gets one while an old is used."""
        await self._suspend(switch.cron_jobs, is_suspended=True)
        for name in (stopped := [*switch.clients, *switch.users]):
            await self._change(kinds.DEPLOYMENT, name, _STOPPED)
        arriving, outdated = [], set()
        for claim in switch.claims:
            volume = await self._find(VOLUME, claim["spec"]["volumeName"])
            if volume is None or not volume_retention.is_undeletable(volume):
                continue  # Somebody has discarded it.
            arriving.append((claim, volume))
            present = await self._find(CLAIM, name := meta.name(claim))
            if present and present["spec"].get("volumeName") != meta.name(volume):
                outdated.add(name)
                with contextlib.suppress(NotFound):
                    await self._client.delete(CLAIM, name, self._project, uid=meta.uid(present))
        if await self._stop_pods(outdated, stopped) or outdated:
            return False
        for claim, volume in arriving:
            made = await self._find(CLAIM, meta.name(claim))
            made = made or await self._client.create(CLAIM, claim)
            if made["spec"].get("volumeName") != meta.name(volume):
                return False  # A deploy has made it just now.
            await self._client.update(VOLUME, volume_retention.undeleted(volume, made))
        return True

    async def _stop_pods(self, claims: Collection[str], deployments: Collection[str]) -> bool:
        """Delete the pods that hold these claims, and return whether any pod is awaited.

        A pod on a lost node is not awaited for long: it can only write to the former volume.
        """
        awaited = False
        for pod in (await self._client.list(kinds.POD, self._project)).items:
            owner, node = meta.controller_of(pod) or {}, pod_state.node_name(pod)
            is_stopping = owner.get("kind") == "ReplicaSet" and (
                owner["name"].rpartition("-")[0] in deployments
            )
            is_holder = any(name in claims for _, name in volumes.claims_of(pod))
            if not node or not (is_holder or (is_stopping and not pod_state.is_finished(pod))):
                continue
            if (is_lost := await self._is_lost(pod, node)) or not meta.is_deleting(pod):
                with contextlib.suppress(NotFound):
                    await self._client.delete(
                        kinds.POD,
                        meta.name(pod),
                        self._project,
                        uid=meta.uid(pod),
                        grace_period_seconds=0 if is_lost else None,
                    )
            awaited |= not is_lost
        return awaited

    async def _is_lost(self, pod: Object, node: str) -> bool:
        due = meta.metadata(pod).get("deletionTimestamp")
        if due and self._clock() > timestamps.parse_time(due) + OVERDUE:
            return True
        return conditions.status_of(await self._find(kinds.NODE, node) or {}, "Ready") != "True"

    async def _start(self, replicas: Mapping[str, int]) -> bool:
        """Scale the Deployments that are still at zero, and return whether all are ready."""
        are_ready = True
        for name, count in replicas.items():
            found = await self._find(kinds.DEPLOYMENT, name)
            if found and not found["spec"]["replicas"] and not release_labels.completed_at(found):
                await self._change(kinds.DEPLOYMENT, name, {"spec": {"replicas": count}})
                are_ready = False
            elif found:
                are_ready &= release_labels.is_complete(found)
        return are_ready

    async def _suspend(self, cron_jobs: Collection[str], *, is_suspended: bool) -> None:
        for name in cron_jobs:
            await self._change(kinds.CRON_JOB, name, {"spec": {"suspend": is_suspended}})

    async def _change(self, kind: Kind, name: str, patch: Object) -> None:
        with contextlib.suppress(NotFound):
            await self._client.patch(kind, name, patch, self._project)

    async def _record(self, switch: Switch | None) -> None:
        await self._client.patch(VOLUME, self._name, volume_switch.patch(switch))

    async def _find(self, kind: Kind, name: str) -> Object | None:
        try:
            return await self._client.get(kind, name, self._project if kind.namespaced else "")
        except NotFound:
            return None
