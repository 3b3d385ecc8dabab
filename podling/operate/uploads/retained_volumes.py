"""Lists, undeletes and discards the volumes of one project, through an administrator's client.

These are the requests below `/podling/v1/projects/NAMESPACE/volumes`:

    GET  (that path)      a list of RetainedVolume
    POST NAME/undelete    binds a new claim of the former name to the volume
    POST NAME/discard     erases a volume whose claim is gone
"""

import contextlib
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

import msgspec

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.kinds import Kind
from podling.kube.objects import meta, project_labels, volume_retention, volumes
from podling.kube.objects.errors import AlreadyExists, BadRequest, Conflict, NotFound
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_retention import Retention

CLAIM, VOLUME = kinds.PERSISTENT_VOLUME_CLAIM, kinds.PERSISTENT_VOLUME


@dataclass(frozen=True, slots=True)
class RetainedVolume:
    """A project's volume that is kept for a week after its claim is deleted."""

    name: str
    claim: str
    is_deleted: bool
    """Whether its claim is gone, or is being deleted."""
    until: float | None
    """The Unix time at which the volume will be erased, or None while its claim exists."""


class RetainedVolumes:
    """The server side of `podling volume undelete` and `discard` for one project.

    Methods raise ApiError and TransportError.
    """

    def __init__(self, client: Client, project: str, *, sees_all: bool) -> None:
        """With `sees_all`, which is for administrators, the volumes of earlier, deleted namespaces
        of the same name are included.
        """
        self._client = client
        self._project = project
        self._sees_all = sees_all

    async def listed(self) -> list[RetainedVolume]:
        claims = (await self._client.list(CLAIM, self._project)).items
        in_use = {meta.uid(each) for each in claims if not meta.is_deleting(each)}
        found = []
        for volume, retention in await self._own():
            reference = volume["spec"]["claimRef"]
            is_deleted = reference.get("uid") not in in_use
            found.append(
                RetainedVolume(meta.name(volume), reference["name"], is_deleted, retention.until)
            )
        return found

    async def undelete(self, name: str) -> None:
        """Bind a retained volume to a claim of its former name, which is created if needed.

        If this is interrupted, the claim stays pending until the call is repeated.
        """

        async def bound(volume: Object, retention: Retention) -> Object:
            return volume_retention.undeleted(volume, await self._claim_for(volume, retention))

        await self._update(name, bound)

    async def discard(self, name: str) -> None:
        async def discarded(volume: Object, retention: Retention) -> Object:
            reference = volume["spec"]["claimRef"]
            claim = await self._find(CLAIM, reference["name"], self._project)
            if claim and claim["spec"].get("volumeName") == name:
                # Its pods would go on accepting writes that nobody could bring back.
                raise BadRequest(
                    f"the claim {meta.key(claim)} still has the volume {name}; a deleted claim "
                    "is removed only when its pods have stopped"
                )
            ended = msgspec.structs.replace(retention, is_discarded=True)
            return volume_retention.recorded(volume, ended)

        await self._update(name, discarded)

    async def _own(self) -> list[tuple[Object, Retention]]:
        namespace = await self._find(kinds.NAMESPACE, self._project)
        return [
            (volume, retention)
            for volume in (await self._client.list(VOLUME)).items
            if (volume["spec"].get("claimRef") or {}).get("namespace") == self._project
            and volume_retention.is_retained(volume)
            and (retention := volume_retention.of(volume))
            and (self._sees_all or (namespace and meta.uid(namespace) == retention.namespace_uid))
        ]

    async def _update(
        self, name: str, change: Callable[[Object, Retention], Awaitable[Object]]
    ) -> None:
        while True:
            found = next((each for each in await self._own() if meta.name(each[0]) == name), None)
            if found is None:
                raise NotFound(kind=VOLUME, name=name)
            changed = await change(*found)
            with contextlib.suppress(Conflict):  # The controller of copies writes to it too.
                await self._client.update(VOLUME, changed)
                return

    async def _claim_for(self, volume: Object, retention: Retention) -> Object:
        """Return the claim that asks for this volume, and create it if there is none."""
        name = volume["spec"]["claimRef"]["name"]
        if claim := await self._find(CLAIM, name, self._project):
            if claim["spec"].get("volumeName") != meta.name(volume) or meta.is_deleting(claim):
                raise BadRequest(
                    f"another claim has the name {meta.key(claim)}, so the volume cannot be "
                    "restored under it yet; try again"
                )
            return claim
        with contextlib.suppress(AlreadyExists):
            await self._client.create(kinds.NAMESPACE, project_labels.namespace(self._project))
        metadata = {
            "name": name,
            "namespace": self._project,
            "labels": project_labels.of(self._project),
            "annotations": retention.claim_annotations,
        }
        wanted = volumes.claim_spec_for(volume)
        return await self._client.create(CLAIM, {"metadata": metadata, "spec": wanted})

    async def _find(self, kind: Kind, name: str, namespace: str = "") -> Object | None:
        try:
            return await self._client.get(kind, name, namespace)
        except NotFound:
            return None
