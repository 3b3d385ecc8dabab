"""Deletes many objects of a kind, several concurrently, because each waits for the store."""

from collections.abc import Iterable, Iterator

import orjson

from podling.aiokit.tasks import TaskSet
from podling.controlplane.apiserver.heavy_work import Turn
from podling.controlplane.apiserver.registry.call import Call
from podling.controlplane.apiserver.registry.registry import Registry
from podling.controlplane.apiserver.request.options import DeleteOptions
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.storage.encoded import Encoded
from podling.controlplane.apiserver.storage.interface import StorageError
from podling.kube.objects import errors, meta
from podling.kube.objects.errors import ApiError

WORKERS = 8


async def delete_all(
    registry: Registry,
    resource: Resource,
    entries: Iterable[Encoded],
    options: DeleteOptions,
    call: Call,
    turn: Turn,
) -> list[bytes]:
    """What became of each object, in JSON and in order of keys.

    An object that goes meanwhile is no error. The first failure is raised; what is deleted by then
    stays so.
    """
    work = _Work(registry, resource, options, call, turn, iter(entries))
    async with TaskSet("deletecollection") as tasks:
        for worker in [tasks.spawn(work.run(), name=str(number)) for number in range(WORKERS)]:
            await worker
    if work.failure is not None:
        raise work.failure
    return [work.done[key] for key in sorted(work.done)]


class _Work:
    """What all workers share."""

    def __init__(
        self,
        registry: Registry,
        resource: Resource,
        options: DeleteOptions,
        call: Call,
        turn: Turn,
        waiting: Iterator[Encoded],
    ) -> None:
        self.done: dict[bytes, bytes] = {}
        self.failure: ApiError | StorageError | None = None
        self._registry = registry
        self._resource = resource
        self._options = options
        self._call = call
        self._turn = turn
        self._waiting = waiting

    async def run(self) -> None:
        for entry in self._waiting:
            await self._turn.step()
            try:
                await self._delete(entry)
            except (ApiError, StorageError) as error:
                self.failure = self.failure or error
            if self.failure is not None:
                return

    async def _delete(self, entry: Encoded) -> None:
        obj = entry.decode()
        try:
            deleted = await self._registry.delete(
                self._resource, meta.namespace(obj), meta.name(obj), self._options, self._call
            )
        except errors.NotFound:
            return
        self.done[entry.key] = orjson.dumps(deleted.obj)
