"""Orders a `volume_switch` for one project, with an administrator's client."""

import contextlib

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import meta, volume_retention, volume_switch, volumes
from podling.kube.objects.errors import BadRequest, Conflict
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_switch import Switch
from podling.operate.project_backups.messages import Exchange
from podling.operate.project_backups.placement import claims_of
from podling.operate.uploads.retained_volumes import RetainedVolumes

CLAIM, VOLUME = kinds.PERSISTENT_VOLUME_CLAIM, kinds.PERSISTENT_VOLUME


class Switches:
    """Methods raise ApiError."""

    def __init__(self, client: Client, namespace: Object) -> None:
        self._client = client
        self._namespace = namespace
        self._project = meta.name(namespace)

    async def is_under_way(self) -> bool:
        found = filter(None, map(volume_switch.of, (await self._client.list(VOLUME)).items))
        return any(each.namespace_uid == meta.uid(self._namespace) for each in found)

    async def order(self, exchange: Exchange) -> None:
        if await self.is_under_way():
            raise BadRequest(f"the volumes of {self._project} are being switched already")
        retained = await RetainedVolumes(self._client, self._project, sees_all=False).listed()
        wanted = {it.claim: it.name for it in retained if it.name in exchange.volumes}
        if len(wanted) < len(exchange.volumes):
            raise BadRequest(f"{self._project} lacks some of these volumes, or they share a claim")
        claims = [await self._successor(claim, volume) for claim, volume in sorted(wanted.items())]
        users, clients = {}, {}
        for each in (await self._client.list(kinds.DEPLOYMENT, self._project)).items:
            if (replicas := each["spec"]["replicas"]) and meta.name(each) in exchange.clients:
                clients[meta.name(each)] = replicas
            elif replicas and claims_of(each) & wanted.keys():
                users[meta.name(each)] = replicas
        cron_jobs = (await self._client.list(kinds.CRON_JOB, self._project)).items
        switch = Switch(
            format=volume_switch.FORMAT,
            namespace_uid=meta.uid(self._namespace),
            claims=claims,
            users=users,
            clients=clients,
            cron_jobs=[meta.name(each) for each in cron_jobs if not each["spec"].get("suspend")],
        )
        await self._client.patch(VOLUME, min(wanted.values()), volume_switch.patch(switch))

    async def _successor(self, name: str, volume: str) -> Object:
        """Make sure that a claim's volume will be retained, and return the claim for `volume`."""
        claim = await self._client.get(CLAIM, name, self._project)
        while present := claim["spec"].get("volumeName"):
            old = await self._client.get(VOLUME, present)
            if volume_retention.of(old) or not volumes.belongs_to(old, claim):
                break
            with contextlib.suppress(Conflict):  # The controller of copies writes to it too.
                kept = volume_retention.new(claim, self._namespace)
                await self._client.update(VOLUME, volume_retention.recorded(old, kept))
        new = await self._client.get(VOLUME, volume)
        return volume_switch.successor(claim, new)
