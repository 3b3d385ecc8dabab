"""Deletes an object that a controller has read."""

from contextlib import suppress

from podling.kube.client.client import Client
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.errors import NotFound
from podling.kube.objects.meta import Object


async def delete_if_present(client: Client, kind: Kind, obj: Object) -> None:
    """Raises Conflict if another object has taken its name."""
    with suppress(NotFound):
        await client.delete(kind, meta.name(obj), meta.namespace(obj), uid=meta.uid(obj))
