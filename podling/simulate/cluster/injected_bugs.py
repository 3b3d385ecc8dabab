"""Bugs that the simulation must find; each is harmless as long as nothing fails.

They replace parts where a replica is wired, so the controllers' own code knows nothing of them.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.control.standby_informers import StandbyInformers
from podling.kube.kinds import Kind
from podling.kube.objects.errors import BadRequest
from podling.kube.objects.meta import Object


@dataclass(frozen=True, slots=True)
class ReplicaClasses:
    """The classes that a replica is built with."""

    client: type[Client] = Client
    standby: type[StandbyInformers] = StandbyInformers


class _LostMeansFailed(Client):
    """Takes a create without a response for one that did not happen."""

    async def create(self, kind: Kind, obj: Object, namespace: str = "") -> Object:
        try:
            return await super().create(kind, obj, namespace)
        except TransportError as error:
            raise BadRequest(str(error)) from error


class _LostMeansDeleted(Client):
    """Takes a delete without a response for one that happened."""

    async def delete(self, kind: Kind, name: str, namespace: str = "", **options: Any) -> Object:
        try:
            return await super().delete(kind, name, namespace, **options)
        except TransportError:
            return {}


class _StaleLeader(StandbyInformers):
    """Begins to lead with its caches as they are."""

    async def lead(self) -> None:
        await self._start_once()


BUGS: Mapping[str, ReplicaClasses] = {
    "lost-means-failed": ReplicaClasses(client=_LostMeansFailed),
    "lost-means-deleted": ReplicaClasses(client=_LostMeansDeleted),
    "stale-leader": ReplicaClasses(standby=_StaleLeader),
}
