"""The gRPC service `podling.cluster.v1.Objects`, which reads and writes API objects.

Writes go through the REST handler, so that the two frontends cannot differ. Lists and watches are
served from the same watch cache.
"""

from collections.abc import AsyncIterator, Callable, Hashable
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import lru_cache
from typing import Any
from urllib.parse import unquote, urlencode

import msgspec
import orjson
from cryptography import x509
from cryptography.x509.oid import NameOID

from podling.aiokit.tasks import TaskSet
from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.authorization import impersonation
from podling.controlplane.apiserver.frontends.grpc import status_codes
from podling.controlplane.apiserver.frontends.grpc.open_calls import send_first
from podling.controlplane.apiserver.frontends.pipe import Pipe
from podling.controlplane.apiserver.heavy_work import weigh
from podling.controlplane.apiserver.request import routes, warning_headers
from podling.controlplane.apiserver.request.messages import ApiRequest
from podling.controlplane.apiserver.request.negotiation import JSON, PatchType
from podling.controlplane.apiserver.request.options import NOT_OLDER_THAN, ListOptions
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.rest import serving
from podling.controlplane.apiserver.rest.converted_watch import Judge, judge_for
from podling.controlplane.apiserver.storage.interface import StorageError
from podling.controlplane.apiserver.users import User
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
    """Serves one `ApiCore`. `user_of` authenticates a call."""

    def __init__(self, core: ApiCore, user_of: Callable[[Any], User]) -> None:
        self._core = core
        self._user_of = user_of

    async def Get(self, request: Any, context: Any) -> cluster_pb2.ObjectResponse:
        path = await self._object_path(context, request, request.subresource)
        return await self._request(context, "GET", path)

    async def Create(self, request: Any, context: Any) -> cluster_pb2.ObjectResponse:
        if request.subresource:
            path = await self._object_path(context, request, request.subresource)
        else:
            resource = await self._resource(context, request)
            path = resource.kind.path(await _namespace(context, resource, request))
        return await self._request(
            context, "POST", path, request.object, query=_dry_run(request.dry_run)
        )

    async def Update(self, request: Any, context: Any) -> cluster_pb2.ObjectResponse:
        path = await self._object_path(context, request, request.subresource)
        return await self._request(
            context, "PUT", path, request.object, query=_dry_run(request.dry_run)
        )

    async def Patch(self, request: Any, context: Any) -> cluster_pb2.ObjectResponse:
        path = await self._object_path(context, request, request.subresource)
        patch_type = _PATCH_TYPES.get(request.type)
        if patch_type is None:
            await status_codes.abort(context, errors.BadRequest("unknown patch type"))
        return await self._request(
            context,
            "PATCH",
            path,
            request.patch,
            content_type=patch_type.value,
            query=_dry_run(request.dry_run),
        )

    async def Delete(self, request: Any, context: Any) -> cluster_pb2.ObjectResponse:
        path = await self._object_path(context, request)
        options: dict[str, Any] = {"dryRun": ["All"]} if request.dry_run else {}
        if request.HasField("grace_period_seconds"):
            options["gracePeriodSeconds"] = request.grace_period_seconds
        if request.propagation_policy:
            options["propagationPolicy"] = request.propagation_policy
        if request.uid:
            options["preconditions"] = {"uid": request.uid}
        return await self._request(context, "DELETE", path, orjson.dumps(options))

    async def List(self, request: Any, context: Any) -> cluster_pb2.ListResponse:
        resource = await self._resource(context, request)
        options = ListOptions(
            label_selector=request.label_selector,
            field_selector=request.field_selector,
            resource_version=request.resource_version,
            limit=max(request.limit, 0),
            continue_token=request.continue_token,
        )
        try:
            async with self._authorized(context, resource, request, "list") as caller:
                if match := caller.request.query.get("resourceVersionMatch"):  # A stale view
                    version = caller.request.query["resourceVersion"]
                    options = replace(
                        options, resource_version=version, resource_version_match=match
                    )
                # A client that sets no limit never reads the continue token, so it gets everything.
                bytes_max = PAGE_BYTES if options.limit else 0
                page: Page = await self._core.lists.page(
                    resource, request.namespace, options, bytes_max=bytes_max
                )
        except (ApiError, StorageError) as error:
            await status_codes.abort(context, error)
        return cluster_pb2.ListResponse(
            objects=await self._converted(context, resource, [one.value for one in page.entries]),
            resource_version=str(page.revision),
            continue_token=page.continue_token,
        )

    async def Watch(self, request: Any, context: Any) -> AsyncIterator[cluster_pb2.WatchEvent]:
        resource = await self._resource(context, request)
        user = self._user_of(context)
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
        try:
            async with self._authorized(context, resource, request, "watch") as caller:
                judge = await judge_for(self._core.lists, resource, request.namespace, options)
                stream = await self._core.watches.open(
                    resource, request.namespace, options, FRAMES, caller
                )
        except (ApiError, StorageError) as error:
            await status_codes.abort(context, error)
        # The first event may be long in coming.
        await send_first(context.send_initial_metadata(()))
        sink = Pipe()
        async with TaskSet("grpc-watch") as tasks:
            tasks.spawn(sink.fill(stream), name=resource.kind.plural)
            async for frame in sink.pieces():
                if self._core.authentication.callers.is_revoked(user):
                    await status_codes.abort(context, errors.Unauthorized())
                event = cluster_pb2.WatchEvent.FromString(frame)
                if event.type == cluster_pb2.WatchEvent.UNKNOWN:
                    await status_codes.abort(
                        context, ApiError.from_status(orjson.loads(event.object))
                    )
                if event.type == cluster_pb2.WatchEvent.STATE_COMPLETE:
                    state = False
                elif state:  # A watch that resumed here would miss the other initial objects.
                    event.resource_version = ""
                if judge and event.type not in _BOOKMARKS:
                    if not (change := await self._selected_change(context, judge, event)):
                        continue
                    event.type = getattr(cluster_pb2.WatchEvent, change)
                if resource.converts and event.type not in _BOOKMARKS:
                    (event.object,) = await self._converted(context, resource, [event.object])
                if request.bookmarks or event.type not in _BOOKMARKS:
                    yield event
        if sink.broken:
            text = "the watch was cut off: its client read too slowly, or the server failed"
            await status_codes.abort(context, errors.TooManyRequests(text))

    async def _selected_change(
        self, context: Any, judge: Judge, event: cluster_pb2.WatchEvent
    ) -> str | None:
        """Return the type that an event has under a selector of converted fields, if any."""
        change = cluster_pb2.WatchEvent.Type.Name(event.type)
        stored = WatchEvent(change, orjson.loads(event.object), event.object)
        try:
            return await self._core.heavy.run(weigh(event.object, waits=True), judge.change, stored)
        except ApiError as error:
            await status_codes.abort(context, error)

    async def _converted(
        self, context: Any, resource: Resource, values: list[bytes]
    ) -> list[bytes]:
        """Return stored objects in the API version that the call has asked for."""
        if not resource.converts:
            return values
        converted: list[bytes] = []
        try:
            for start in range(0, len(values), CONVERTED_TOGETHER):
                some = values[start : start + CONVERTED_TOGETHER]
                weight = weigh(b"".join(some), waits=resource.waits)
                converted += await self._core.heavy.run(weight, _convert, resource, some)
        except ApiError as error:
            await status_codes.abort(context, error)
        return converted

    async def _request(
        self,
        context: Any,
        method: str,
        path: str,
        body: bytes = b"",
        *,
        content_type: str = JSON,
        query: dict[str, str] | None = None,
    ) -> cluster_pb2.ObjectResponse:
        """Pass a call to the REST handler, and return its response."""
        headers = {"accept": JSON, "content-type": content_type, **_agent(context)}
        try:
            user, impersonated = self._user_of(context), _impersonated(context)
        except ApiError as error:
            await status_codes.abort(context, error)
        source = address_of_peer(context)
        query = query or {}
        request = ApiRequest(
            method, path, query, headers, body, user, impersonated, urlencode(query), source=source
        )
        response = await self._core.handler.handle(request)
        if response.status >= 300:
            await status_codes.abort(context, ApiError.from_status(orjson.loads(response.body)))
        return cluster_pb2.ObjectResponse(
            object=response.body, warnings=warning_headers.decode(response.headers)
        )

    async def _resource(self, context: Any, request: Any) -> Resource:
        kind = request.kind
        if found := self._core.catalogue.find_kind(kind.api_version, kind.kind):
            return found
        try:  # This server may not have seen its CRD yet.
            return await self._core.access.settle(
                self._user_of(context), lambda: self._served(kind)
            )
        except errors.NotFound:
            text = f"no kind {kind.kind!r} in {kind.api_version!r} is served here"
            await status_codes.abort(context, ApiError(text, code=404, reason="NotFound"))
        except (ApiError, StorageError) as error:
            await status_codes.abort(context, error)

    def _served(self, kind: cluster_pb2.Kind) -> Resource:
        found = self._core.catalogue.find_kind(kind.api_version, kind.kind)
        if found is None:
            raise errors.NotFound()
        return found

    async def _object_path(self, context: Any, request: Any, subresource: str = "") -> str:
        """Return the REST path of one object. Aborts the call if it has no name, since the path
        would then address the whole collection.
        """
        resource = await self._resource(context, request)
        if not request.name:
            await status_codes.abort(context, errors.BadRequest("name is required"))
        return resource.kind.path(
            await _namespace(context, resource, request), request.name, subresource
        )

    @asynccontextmanager
    async def _authorized(
        self, context: Any, resource: Resource, requested: Any, verb: str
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
        request = ApiRequest(
            "GET",
            resource.kind.path(requested.namespace),
            query,
            _agent(context),
            user=self._user_of(context),
            impersonated=_impersonated(context),
            raw_query=urlencode(query),
            source=address_of_peer(context),
        )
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


async def _namespace(context: Any, resource: Resource, request: Any) -> str:
    """Return the namespace of a request, or else of its object. Aborts if one is missing."""
    if request.namespace or not resource.kind.namespaced:
        return str(request.namespace)
    if not (namespace := _metadata(getattr(request, "object", b"")).namespace):
        text = f"namespace is required, because the kind {request.kind.kind} is namespaced"
        await status_codes.abort(context, errors.BadRequest(text))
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


def user_of_peer(context: Any) -> User:
    """Return the user named by the connection's client certificate, or the anonymous user."""
    found = context.auth_context().get("x509_pem_cert")
    return _identify(found[0]) if found else users.ANONYMOUS_USER


def address_of_peer(context: Any) -> str:
    """Return the IP address in a peer's name, such as `ipv4:10.0.0.1:4321`."""
    return unquote(context.peer()).partition(":")[2].rpartition(":")[0].strip("[]")


@lru_cache(maxsize=256)
def _identify(pem: bytes) -> User:
    names = {NameOID.COMMON_NAME: "commonName", NameOID.ORGANIZATION_NAME: "organizationName"}
    subject = tuple(
        ((names[attribute.oid], str(attribute.value)),)
        for attribute in x509.load_pem_x509_certificate(pem).subject
        if attribute.oid in names
    )
    return users.identify({"subject": subject})


def _impersonated(context: Any) -> User | None:
    """The user to impersonate, from a call's metadata, as from the headers of a request."""
    return impersonation.wanted_user(context.invocation_metadata() or ())


def _agent(context: Any) -> dict[str, str]:
    """The call's user agent, as the header of a request."""
    return {key: value for key, value in context.invocation_metadata() or () if key == "user-agent"}


def _check_version(version: str) -> None:
    if version and not (version.isascii() and version.isdigit()):
        raise errors.BadRequest(f"resource_version must be a number, not {version!r}")


def _dry_run(wanted: bool) -> dict[str, str]:
    return {"dryRun": "All"} if wanted else {}
