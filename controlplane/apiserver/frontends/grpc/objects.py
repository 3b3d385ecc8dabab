"""The gRPC service `podling.cluster.v1.Objects`, which reads and writes API objects.

Writes go through the REST handler, so that the two frontends cannot differ. Lists and watches are
served from the same watch cache.
"""

from collections.abc import AsyncIterator, Hashable
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Any

import msgspec
import orjson

from podling.aiokit.tasks import TaskSet
from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.frontends.grpc import apply, rest_calls, served_kinds
from podling.controlplane.apiserver.frontends.grpc.callers import current_caller
from podling.controlplane.apiserver.frontends.grpc.open_calls import send_first
from podling.controlplane.apiserver.frontends.pipe import Pipe
from podling.controlplane.apiserver.heavy_work import weigh
from podling.controlplane.apiserver.request import routes, warning_headers
from podling.controlplane.apiserver.request.messages import ApiRequest
from podling.controlplane.apiserver.request.negotiation import PatchType
from podling.controlplane.apiserver.request.options import NOT_OLDER_THAN, ListOptions
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.rest import serving
from podling.controlplane.apiserver.rest.converted_watch import Judge, judge_for
from podling.controlplane.apiserver.watch_cache.object_lists import Page
from podling.controlplane.apiserver.watch_cache.watchers import Caller, WatchFormat
from podling.controlplane.clusterpb import cluster_pb2, cluster_pb2_grpc
from podling.kube.encoding.watch_frames import WatchEvent
from podling.kube.objects import errors
from podling.kube.objects.errors import ApiError

_PATCH_TYPES = {
    cluster_pb2.PatchRequest.MERGE: PatchType.MERGE,
    cluster_pb2.PatchRequest.STRATEGIC_MERGE: PatchType.STRATEGIC_MERGE,
    cluster_pb2.PatchRequest.JSON: PatchType.JSON_PATCH,
}
_BOOKMARKS = (cluster_pb2.WatchEvent.BOOKMARK, cluster_pb2.WatchEvent.STATE_COMPLETE)
PAGE_BYTES = 2 << 20
"""The size at which a list page ends. gRPC clients accept 4 MiB, and an object may have 1.5."""
CONVERTED_TOGETHER = 100
"""The most objects in one call of a conversion webhook."""


class ObjectsService(cluster_pb2_grpc.ObjectsServicer):
    """Serves one `ApiCore` to the current caller. Methods raise ApiError or StorageError."""

    def __init__(self, core: ApiCore) -> None:
        self._core = core

    async def Get(self, request: Any, context: Any) -> cluster_pb2.ObjectResponse:
        path = await self._object_path(request, request.subresource)
        return await self._send(rest_calls.request("GET", path))

    async def Create(self, request: Any, context: Any) -> cluster_pb2.ObjectResponse:
        if request.subresource:
            path = await self._object_path(request, request.subresource)
        else:
            resource = await rest_calls.find_resource(self._core, request.kind)
            path = resource.kind.path(_namespace(resource, request))
        query = _dry_run(request.dry_run)
        return await self._send(rest_calls.request("POST", path, query, request.object))

    async def Update(self, request: Any, context: Any) -> cluster_pb2.ObjectResponse:
        path = await self._object_path(request, request.subresource)
        query = _dry_run(request.dry_run)
        return await self._send(rest_calls.request("PUT", path, query, request.object))

    async def Patch(self, request: Any, context: Any) -> cluster_pb2.ObjectResponse:
        path = await self._object_path(request, request.subresource)
        patch_type = _PATCH_TYPES.get(request.type)
        if patch_type is None:
            raise errors.BadRequest("unknown patch type")
        headers = {"content-type": patch_type.value}
        query = _dry_run(request.dry_run)
        return await self._send(rest_calls.request("PATCH", path, query, request.patch, headers))

    async def Apply(self, request: Any, context: Any) -> cluster_pb2.ApplyResponse:
        return await apply.apply(self._core, request)

    async def Kinds(self, request: Any, context: Any) -> cluster_pb2.KindsResponse:
        return await served_kinds.served_kinds(self._core)

    async def Delete(self, request: Any, context: Any) -> cluster_pb2.ObjectResponse:
        path = await self._object_path(request)
        options: dict[str, Any] = {"dryRun": ["All"]} if request.dry_run else {}
        if request.HasField("grace_period_seconds"):
            options["gracePeriodSeconds"] = request.grace_period_seconds
        if request.propagation_policy:
            options["propagationPolicy"] = request.propagation_policy
        if request.uid:
            options["preconditions"] = {"uid": request.uid}
        return await self._send(rest_calls.request("DELETE", path, body=orjson.dumps(options)))

    async def List(self, request: Any, context: Any) -> cluster_pb2.ListResponse:
        resource = await rest_calls.find_resource(self._core, request.kind)
        options = ListOptions(
            label_selector=request.label_selector,
            field_selector=request.field_selector,
            resource_version=request.resource_version,
            limit=max(request.limit, 0),
            continue_token=request.continue_token,
        )
        async with self._authorized(resource, request, "list") as caller:
            if match := caller.request.query.get("resourceVersionMatch"):  # A stale view
                version = caller.request.query["resourceVersion"]
                options = replace(options, resource_version=version, resource_version_match=match)
            # A client that sets no limit never reads the continue token, so it gets everything.
            bytes_max = PAGE_BYTES if options.limit else 0
            page: Page = await self._core.lists.page(
                resource, request.namespace, options, bytes_max=bytes_max
            )
        return cluster_pb2.ListResponse(
            objects=await self._converted(resource, [one.value for one in page.entries]),
            resource_version=str(page.revision),
            continue_token=page.continue_token,
        )

    async def Watch(self, request: Any, context: Any) -> AsyncIterator[cluster_pb2.WatchEvent]:
        resource = await rest_calls.find_resource(self._core, request.kind)
        user = current_caller.get().user
        state = request.resource_version in ("", "0")
        options = ListOptions(
            label_selector=request.label_selector,
            field_selector=request.field_selector,
            resource_version=request.resource_version,
            resource_version_match=NOT_OLDER_THAN if state else "",
            send_initial_events=True if state else None,
            allow_watch_bookmarks=request.bookmarks or state,
            timeout_seconds=request.timeout_seconds or None,
        )
        async with self._authorized(resource, request, "watch") as caller:
            judge = await judge_for(self._core.lists, resource, request.namespace, options)
            stream = await self._core.watches.open(
                resource, request.namespace, options, FRAMES, caller
            )
        # The first event may be long in coming.
        await send_first(context.send_initial_metadata(()))
        sink = Pipe()
        async with TaskSet("grpc-watch") as tasks:
            tasks.spawn(sink.fill(stream), name=resource.kind.plural)
            async for frame in sink.pieces():
                if self._core.authentication.callers.is_revoked(user):
                    raise errors.Unauthorized()
                event = cluster_pb2.WatchEvent.FromString(frame)
                if event.type == cluster_pb2.WatchEvent.UNKNOWN:
                    raise ApiError.from_status(orjson.loads(event.object))
                if event.type == cluster_pb2.WatchEvent.STATE_COMPLETE:
                    state = False
                elif state:  # A watch that resumed here would miss the other initial objects.
                    event.resource_version = ""
                if judge and event.type not in _BOOKMARKS:
                    if not (change := await self._selected_change(judge, event)):
                        continue
                    event.type = getattr(cluster_pb2.WatchEvent, change)
                if resource.converts and event.type not in _BOOKMARKS:
                    (event.object,) = await self._converted(resource, [event.object])
                if request.bookmarks or event.type not in _BOOKMARKS:
                    yield event
        if sink.broken:
            text = "the watch was cut off: its client read too slowly, or the server failed"
            raise errors.TooManyRequests(text)

    async def _selected_change(self, judge: Judge, event: cluster_pb2.WatchEvent) -> str | None:
        """Return the type that an event has under a selector of converted fields, if any."""
        change = cluster_pb2.WatchEvent.Type.Name(event.type)
        stored = WatchEvent(change, orjson.loads(event.object), event.object)
        return await self._core.heavy.run(weigh(event.object, waits=True), judge.change, stored)

    async def _converted(self, resource: Resource, values: list[bytes]) -> list[bytes]:
        """Return stored objects in the API version that the call has asked for."""
        if not resource.converts:
            return values
        converted: list[bytes] = []
        for start in range(0, len(values), CONVERTED_TOGETHER):
            some = values[start : start + CONVERTED_TOGETHER]
            weight = weigh(b"".join(some), waits=resource.waits)
            converted += await self._core.heavy.run(weight, _convert, resource, some)
        return converted

    async def _send(self, request: ApiRequest) -> cluster_pb2.ObjectResponse:
        response = await rest_calls.send(self._core, request)
        return cluster_pb2.ObjectResponse(
            object=response.body, warnings=warning_headers.decode(response.headers)
        )

    async def _object_path(self, request: Any, subresource: str = "") -> str:
        """Return the REST path of one object. Raises ApiError if it has no name, since the path
        would then address the whole collection.
        """
        resource = await rest_calls.find_resource(self._core, request.kind)
        if not request.name:
            raise errors.BadRequest("name is required")
        return resource.kind.path(_namespace(resource, request), request.name, subresource)

    @asynccontextmanager
    async def _authorized(
        self, resource: Resource, requested: Any, verb: str
    ) -> AsyncIterator[Caller]:
        """Authorize and audit a list or watch. Raises ApiError, also for an unsupported verb."""
        query = {"watch": "true"} if verb == "watch" else {}
        if requested.label_selector:
            query["labelSelector"] = requested.label_selector
        if requested.field_selector:
            query["fieldSelector"] = requested.field_selector
        if requested.resource_version:
            query["resourceVersion"] = requested.resource_version
        if verb == "list" and requested.continue_token:
            query["continue"] = requested.continue_token
        path = resource.kind.path(requested.namespace)
        request = rest_calls.request("GET", path, list(query.items()))
        route = routes.parse(request.method, request.path, request.query)
        with self._core.handler.audited(request, route):
            request = await self._core.handler.authorize(request, route)
            serving.require(resource, route)
            _check_version(requested.resource_version)
            yield Caller(await self._core.handler.intercepted(request, route), route, resource)


def _convert(resource: Resource, values: list[bytes]) -> list[bytes]:
    objects = resource.all_from_stored([orjson.loads(value) for value in values])
    return [orjson.dumps(each) for each in objects]


class _Metadata(msgspec.Struct, frozen=True, rename="camel"):
    namespace: str | None = None
    resource_version: str | None = None


class _Object(msgspec.Struct):
    metadata: _Metadata = _Metadata()


def _metadata(value: bytes) -> _Metadata:
    """Return what an object in JSON says of itself, which is nothing if it is malformed."""
    try:
        return msgspec.json.decode(value, type=_Object).metadata
    except (msgspec.DecodeError, ValueError, RecursionError):
        return _Metadata()


def _namespace(resource: Resource, request: Any) -> str:
    """Return the namespace of a request, or else of its object. Raises ApiError without one."""
    if request.namespace or not resource.kind.namespaced:
        return str(request.namespace)
    if not (namespace := _metadata(getattr(request, "object", b"")).namespace):
        text = f"namespace is required, because the kind {request.kind.kind} is namespaced"
        raise errors.BadRequest(text)
    return namespace


class _Frames:
    """The `WatchFormat` that encodes each event as one WatchEvent message."""

    key: Hashable = "podling.cluster.v1"

    @property
    def later(self) -> WatchFormat:
        return self

    def frame(self, change: str, value: bytes) -> bytes:
        what = cluster_pb2.WatchEvent.Type.Value(change)
        return _encode(what, object=value, resource_version=_metadata(value).resource_version)

    def bookmark(self, revision: int, *, end_of_state: bool) -> bytes:
        events = cluster_pb2.WatchEvent
        what = events.STATE_COMPLETE if end_of_state else events.BOOKMARK
        return _encode(what, resource_version=str(revision))

    def error(self, error: ApiError) -> bytes:
        return _encode(cluster_pb2.WatchEvent.UNKNOWN, object=orjson.dumps(error.to_status()))


FRAMES = _Frames()


def _encode(what: Any, **fields: Any) -> bytes:
    return cluster_pb2.WatchEvent(type=what, **fields).SerializeToString()


def _check_version(version: str) -> None:
    if version and not (version.isascii() and version.isdigit()):
        raise errors.BadRequest(f"resource_version must be a number, not {version!r}")


def _dry_run(wanted: bool) -> list[tuple[str, str]]:
    return [("dryRun", "All")] if wanted else []
