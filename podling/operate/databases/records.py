"""A database's objects in the API: its PersistentVolume, its claim and their pods."""

import asyncio
import contextlib
from typing import Final

from msgspec.structs import replace

from podling.aiokit.system.ids import system_rng
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.control.informer import InformerFactory
from podling.kube.kinds import Kind
from podling.kube.objects import (
    database_roles,
    meta,
    project_labels,
    volume_lease,
    volume_state,
    volumes,
)
from podling.kube.objects.database_roles import STANDBY_POD, Roles, Stage
from podling.kube.objects.errors import AlreadyExists, Conflict, NotFound
from podling.kube.objects.meta import Object
from podling.operate.databases import standby_pods
from podling.operate.databases.plan.steps import LeaseChange, Record

REQUEST_SECONDS: Final = 2.0
"""The limit of a request that a failover waits for. It is repeated, perhaps at another replica."""


class Records:
    """Caches of the objects. Its coroutines raise the API client's errors.

    `volume` is never older than this agent's own last write of it. The other objects may be stale.
    """

    def __init__(self, client: Client, volume: Object, node: str) -> None:
        self.client = client
        self.volume = volume
        self.changed = asyncio.Event()
        self.claim_key = volumes.claim_key(volume["spec"].get("claimRef") or {})
        self.namespace, self._claim_name = meta.split_key(self.claim_key)
        self._node = node
        self._informers = informers = InformerFactory(client, system_rng())
        self._pods = informers.informer(kinds.POD, namespace=self.namespace)
        self._claims = informers.informer(kinds.PERSISTENT_VOLUME_CLAIM, namespace=self.namespace)
        self._nodes = informers.informer(kinds.NODE, field_selector=f"metadata.name={node}")

    async def start(self) -> None:
        self._pods.subscribe(self._pod_changed)
        self._claims.subscribe(lambda key: self.changed.set() if key == self.claim_key else None)
        await self._informers.start()
        await self._informers.wait_synced()

    async def stop(self) -> None:
        await self._informers.stop()

    def _pod_changed(self, key: str) -> None:
        if any(map(self.is_claimed_by, self._pods.states(key))):
            self.changed.set()

    def is_claimed_by(self, pod: Object) -> bool:
        """A later claim of the same name has another volume, and its pods are not ours."""
        claim, own = self._claims.view(self.claim_key), self.volume["spec"].get("claimRef") or {}
        if claim and meta.uid(claim) != own.get("uid"):
            return False
        return any(name == self._claim_name for _, name in volumes.claims_of(pod))

    def note(self, volume: Object) -> None:
        """Take in a version of the PersistentVolume, unless a later one is known."""
        if meta.resource_version(volume) != meta.resource_version(self.volume):
            self.volume = meta.newer(self.volume, volume)
            self.changed.set()

    async def refresh(self) -> None:
        async with asyncio.timeout(REQUEST_SECONDS):
            self.note(await self.client.get(kinds.PERSISTENT_VOLUME, meta.name(self.volume)))

    @property
    def claim(self) -> Object:
        """The claim, or an empty object if it is gone or being deleted."""
        claim = self._claims.view(self.claim_key) or {}
        is_bound = meta.uid(claim) == (self.volume["spec"].get("claimRef") or {}).get("uid")
        return claim if is_bound and not meta.is_deleting(claim) else {}

    @property
    def node(self) -> Object:
        return self._nodes.view(self._node) or {"spec": {}}

    def application_pods(self) -> list[Object]:
        own = [each for each in self._claiming() if not database_roles.is_standby(each)]
        return standby_pods.servers(own)

    def standby_pods(self) -> list[Object]:
        return [each for each in self._claiming() if database_roles.is_standby(each)]

    def _claiming(self) -> list[Object]:
        pods = self._pods.views(self._pods.keys())
        return [*filter(self.is_claimed_by, pods)]

    async def fresh_pods(self) -> list[Object]:
        pods = (await self.client.list(kinds.POD, self.namespace)).items
        return [*filter(self.is_claimed_by, pods)]

    async def update(self, volume: Object) -> None:
        async with asyncio.timeout(REQUEST_SECONDS):
            self.note(await self.client.update(kinds.PERSISTENT_VOLUME, volume))

    async def create(self, kind: Kind, obj: Object) -> None:
        with contextlib.suppress(AlreadyExists):
            await self.client.create(kind, obj)

    async def delete_pod(self, pod: Object, grace_seconds: int | None = None) -> None:
        with contextlib.suppress(NotFound, Conflict):
            await self.client.delete(
                kinds.POD,
                meta.name(pod),
                self.namespace,
                uid=meta.uid(pod),
                grace_period_seconds=grace_seconds,
            )

    async def tidy(self, roles: Roles | None) -> None:
        """Delete the pods of standbys that the record does not name, and sum it up on the claim."""
        named = {str(each.number) for each in roles.standbys} if roles else set()
        for pod in self.standby_pods():
            if meta.labels(pod)[STANDBY_POD] not in named:
                await self.delete_pod(pod, 0)  # Its machine may be dead.
        text = _summary(roles) if roles and database_roles.is_wanted(self.claim) else None
        if self.claim and meta.annotations(self.claim).get(project_labels.STANDBY_STATUS) != text:
            await self.annotate_claim({project_labels.STANDBY_STATUS: text})

    async def annotate_claim(self, notes: dict[str, str | None]) -> None:
        kind, patch = kinds.PERSISTENT_VOLUME_CLAIM, {"metadata": {"annotations": notes}}
        with contextlib.suppress(NotFound):
            await self.client.patch(kind, self._claim_name, patch, self.namespace)


def agree(one: Object, other: Object) -> bool:
    """Return whether the primary would decide the same on two versions of a PersistentVolume."""

    def basis(volume: Object) -> object:
        lease = replace(volume_lease.of(volume), renewals=0)
        return volume_state.owner(volume), volume_state.of(volume), database_roles.of(volume), lease

    return basis(one) == basis(other)


def changed_by(volume: Object, step: Record) -> Object:
    """Return the PersistentVolume after a step, except that a new lease is left to the caller."""
    volume = database_roles.recorded(volume, step.roles)
    if step.record is not None:
        volume = volume_state.recorded(volume, step.record)
    if step.lease is LeaseChange.END:
        return volume_lease.ended(volume)
    return volume_lease.revoked(volume) if step.lease is LeaseChange.REVOKE else volume


def _summary(roles: Roles) -> str | None:
    if roles.current:
        return f"current on {roles.current.node}"
    if roles.successor:
        return f"building on {roles.successor.node}"
    if roles.standby and roles.standby.stage is Stage.FOLLOWING:
        return f"behind on {roles.standby.node}"
    return f"none: {why}" if (why := roles.obstacle or roles.problem) else None
