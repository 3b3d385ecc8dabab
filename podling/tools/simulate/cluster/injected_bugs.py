"""Deliberate bugs that the simulation must detect. Each is harmless as long as nothing fails.

They are injected by replacing classes when a replica is assembled, so the controllers' own code
does not know about them.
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
    """A buggy client that assumes a create did not happen if its response was lost."""

    async def create(self, kind: Kind, obj: Object, namespace: str = "") -> Object:
        try:
            return await super().create(kind, obj, namespace)
        except TransportError as error:
            raise BadRequest(str(error)) from error


class _LostMeansDeleted(Client):
    """A buggy client that assumes a delete did happen if its response was lost."""

    async def delete(self, kind: Kind, name: str, namespace: str = "", **options: Any) -> Object:
        try:
            return await super().delete(kind, name, namespace, **options)
        except TransportError:
            return {}


class _StaleLeader(StandbyInformers):
    """Buggy standby informers that let a new leader start work without refreshing its caches."""

    async def lead(self) -> None:
        await self._start_once()


BUGS: Mapping[str, ReplicaClasses] = {
    "lost-means-failed": ReplicaClasses(client=_LostMeansFailed),
    "lost-means-deleted": ReplicaClasses(client=_LostMeansDeleted),
    "stale-leader": ReplicaClasses(standby=_StaleLeader),
}
