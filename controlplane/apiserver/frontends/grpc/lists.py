"""The call `Objects.List`. Stored kinds come from the watch cache, and the others through REST."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple

import msgspec
import orjson

from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.frontends.grpc import (
    cached_reads,
    rest_calls,
    targets,
    whole_responses,
)
from podling.controlplane.apiserver.frontends.grpc.callers import current_caller
from podling.controlplane.apiserver.frontends.grpc.keyed_slots import KeyedSlots
from podling.controlplane.apiserver.heavy_work import CODING
from podling.controlplane.apiserver.request.options import ListOptions
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.rest import rendering
from podling.controlplane.clusterpb import cluster_pb2
from podling.kube.encoding import protobuf_wire, strict_json
from podling.kube.kinds import Kind
from podling.kube.objects import errors
from podling.kube.objects.meta import Object

PAGE_BYTES = 2 << 20
"""The size at which a list page ends. gRPC clients accept 4 MiB, and an object may have 1.5."""
LARGE_BYTES = 1 << 20
"""The size beyond which a response waits for its turn."""
TURNS, TURNS_OF_USER = 6, 3
"""The large responses that are built and sent at a time, in all and for one user."""
TURN_SECONDS = 5.0
"""The longest turn, so that a client that does not read cannot stop the lists of others."""
UNSENT_BYTES = 32 << 20
"""The unsent bytes of large pages, and those of larger responses, beyond which a user gets only one
at a time. The library keeps two copies of them.
"""
UNSENT_SECONDS = 60.0
"""How long lists wait for a user who reads none of the earlier ones."""


class _Unsent:
    """Limits the bytes of unsent responses by making new ones wait, because the library cannot
    take a response back. A user who has none never waits, so no user can stop another.
    """

    def __init__(self) -> None:
        self._bytes: Counter[str] = Counter()
        self._changed_at: dict[str, float] = {}
        self._first_in_line = KeyedSlots(1)
        self._freed = asyncio.Event()

    async def hold(self, user: str, size: int, context: Any) -> None:
        """Wait for room, and keep it until the call is done. Raises errors.TooManyRequests."""
        async with self._first_in_line.slot(user):
            while user in self._bytes and self._bytes.total() + size > UNSENT_BYTES:
                self._freed.clear()
                try:
                    async with asyncio.timeout_at(self._changed_at[user] + UNSENT_SECONDS):
                        await self._freed.wait()
                except TimeoutError:
                    raise errors.TooManyRequests(
                        "a client of this user has not read an earlier large list; "
                        "end that call, or set a smaller limit"
                    ) from None
            self._change(user, size)
            context.add_done_callback(lambda _: self._change(user, -size))

    def _change(self, user: str, size: int) -> None:
        self._bytes[user] += size
        self._changed_at[user] = asyncio.get_running_loop().time()
        if not self._bytes[user]:
            del self._bytes[user], self._changed_at[user]
        self._freed.set()


class Turns:
    """Limits the large responses in progress, each of which needs several copies of its objects."""

    def __init__(self) -> None:
        self._all = asyncio.Semaphore(TURNS)
        self._of_user = KeyedSlots(TURNS_OF_USER)
        self._pages, self._larger = _Unsent(), _Unsent()

    async def wait(self, context: Any, size: int) -> None:
        """Wait until a response of `size` bytes may be built.

        The turn lasts until the call is done, because the library sends the response only after
        the handler has returned.
        """
        if size <= LARGE_BYTES:
            return
        user = current_caller.get().user.name
        await (self._pages if size <= 2 * PAGE_BYTES else self._larger).hold(user, size, context)
        await self._of_user.acquire(user)
        try:
            await self._all.acquire()
        except BaseException:
            self._of_user.release(user)
            raise
        is_over = False

        def end(_: object = None) -> None:
            nonlocal is_over
            if not is_over:
                is_over = True
                timer.cancel()
                self._all.release()
                self._of_user.release(user)

        timer = asyncio.get_running_loop().call_later(TURN_SECONDS, end)
        context.add_done_callback(end)


class _Page(NamedTuple):
    objects: list[bytes]
    resource_version: str
    continue_token: str


async def list_objects(
    core: ApiCore, request: cluster_pb2.ListRequest, context: Any, turns: Turns
) -> cluster_pb2.ListResponse | bytes:
    """Return the response, which is serialized if it is large. Raises ApiError or StorageError."""
    target = await targets.find(core, request.kind.api_version, request.kind.kind)
    if target.resource is not None and target.resource.is_stored:
        page = await _from_cache(core, target.resource, request, partial(turns.wait, context))
    else:
        page = await _through_rest(core, target.kind, request)
    response = cluster_pb2.ListResponse(
        resource_version=page.resource_version, continue_token=page.continue_token
    )
    if (size := sum(map(len, page.objects))) > 2 * PAGE_BYTES:
        return await core.heavy.run(size, _serialize, response, page.objects, request.as_text)
    if request.as_text:
        response.texts.extend(each.decode(errors="replace") for each in page.objects)
    else:
        response.objects.extend(page.objects)
    return response


def _serialize(empty: cluster_pb2.ListResponse, objects: list[bytes], as_text: bool) -> bytes:
    """Serialize a response with one copy, during which other threads run. The library makes three,
    and holds the GIL.
    """
    number = empty.TEXTS_FIELD_NUMBER if as_text else empty.OBJECTS_FIELD_NUMBER
    tag, parts = protobuf_wire.tag(number, protobuf_wire.LENGTH), [empty.SerializeToString()]
    for each in objects:
        value = each.decode(errors="replace").encode() if as_text and not each.isascii() else each
        parts += tag + protobuf_wire.varint(len(value)), value
    return b"".join(parts)


async def _from_cache(
    core: ApiCore,
    resource: Resource,
    request: cluster_pb2.ListRequest,
    turn: Callable[[int], Awaitable[None]],
) -> _Page:
    options = ListOptions(
        label_selector=request.label_selector,
        field_selector=request.field_selector,
        resource_version=request.resource_version,
        limit=max(request.limit, 0),
        continue_token=request.continue_token,
    )
    async with cached_reads.authorized(core, resource, request) as caller:
        if match := caller.request.query.get("resourceVersionMatch"):  # A stale view
            version = caller.request.query["resourceVersion"]
            options = replace(options, resource_version=version, resource_version_match=match)
        # A client that sets no limit never reads the continue token, so it gets everything.
        bytes_max = PAGE_BYTES if options.limit else 0
        page = await core.lists.page(resource, request.namespace, options, bytes_max=bytes_max)
    # So far, the page has only references into the cache.
    await turn(sum(len(one.value) for one in page.entries))
    values = list(rendering.listed_values(resource, page))
    objects = await cached_reads.converted(core, resource, values)
    return _Page(objects, str(page.revision), page.continue_token)


async def _through_rest(core: ApiCore, kind: Kind, request: cluster_pb2.ListRequest) -> _Page:
    sent = rest_calls.request("GET", kind.path(request.namespace), cached_reads.query_of(request))
    body = (await whole_responses.fetch(core, sent)).body
    return await core.heavy.run(strict_json.weigh(body) // CODING, _split, kind, body)


class _ListMeta(msgspec.Struct, frozen=True):
    resource_version: str = msgspec.field(name="resourceVersion", default="")
    continue_token: str = msgspec.field(name="continue", default="")


class _List(msgspec.Struct):
    items: list[Object] | None
    metadata: _ListMeta = _ListMeta()


def _split(kind: Kind, body: bytes) -> _Page:
    """Return the objects of a REST list, each with its type, which such a list may leave out."""
    try:
        listed = msgspec.json.decode(body, type=_List)
        typed = {"kind": kind.kind, "apiVersion": kind.api_version}
        objects = [orjson.dumps(typed | each) for each in listed.items or ()]
    except (ValueError, RecursionError, orjson.JSONEncodeError) as error:
        text = f"the server of {kind.resource} did not answer with a list ({error})"
        raise targets.unimplemented(text, "REST") from None
    return _Page(objects, listed.metadata.resource_version, listed.metadata.continue_token)
