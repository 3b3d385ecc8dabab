"""Applies the rules to requests."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial
from http import HTTPStatus

from msgspec.structs import replace

from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.authorization.authz import kind_of
from podling.controlplane.apiserver.request import audit_annotations, bodies, routes
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse, Body
from podling.controlplane.apiserver.request.options import EXACT, list_options
from podling.controlplane.apiserver.request.routes import Route
from podling.controlplane.apiserver.rest import serving
from podling.controlplane.apiserver.rest.request_handler import Serve
from podling.controls.faults.ledger import Ledger
from podling.controls.faults.rules import Call, Entry, Rule
from podling.controls.faults.views import Views
from podling.kube.objects import errors
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object

ANNOTATION = "podling.io/fault"
"""The audit annotation that names the rule which fired on a request."""
TIMED_OUT = "request did not complete within the allotted timeout"


class RequestFaults:
    """The interceptor that fails, delays or alters the requests which an active rule matches.

    `publish` returns once every replica that responds has read the rules again.
    """

    def __init__(
        self, core: ApiCore, ledger: Ledger, views: Views, publish: Callable[[], Awaitable[object]]
    ) -> None:
        self._core = core
        self._ledger = ledger
        self._views = views
        self._publish = publish

    async def intercept(
        self, request: ApiRequest, route: Route, body: Body | None, serve: Serve
    ) -> ApiResponse:
        """Serve a request for a resource under the rules. Raises ApiError or StorageError."""
        resource = serving.find(self._core.catalogue, route)
        namespaced = resource.kind.namespaced if resource else bool(route.namespace)
        call = Call.of(request, route, namespaced=namespaced)
        active = self._ledger.active()
        for entry in active:
            if entry.rule.action == "cut-off" and entry.fired and entry.rule.matches_client(call):
                raise _cut_off(entry)
        entries = [entry for entry in active if entry.rule.matches_kind(call)]
        if not entries:
            return await serve(request, body)
        # A request that is forbidden anyway is not counted, and its body is not read.
        await self._core.access.authorize(routes.attributes(request.user, route))
        sent: Object = {}
        if (route.verb == "create" and not route.name) or route.verb.startswith("delete"):
            data = await body.read() if body else request.body
            body, sent = body and _ReadBody(data), await self._decoded(request, data)
            call = replace(call, name=_created_name(sent)) if route.verb == "create" else call
        entries = [entry for entry in entries if entry.rule.matches_object(call)]
        late = [entry for entry in entries if entry.rule.only_changes]
        entries = [entry for entry in entries if not entry.rule.only_changes]
        for entry in entries:
            request = await self._before(entry, request, call)
        work: Callable[[], Awaitable[ApiResponse]] = partial(serve, request, body)
        # A dry run, a review and a request for a token store nothing.
        is_dry = "dryRun" in request.query or (route.verb != "create" and sent.get("dryRun"))
        if not is_dry and route.subresource != "token" and (not resource or resource.is_stored):
            if late:
                work = partial(self._at_change, late, call, request, body, serve)
            for entry in entries:
                if entry.rule.action == "lose-response":
                    work = partial(self._losing_response, entry, work)
            for entry in entries:
                if entry.rule.action == "cut-off":
                    work = partial(self._counting_write, entry, work)
        return await work()

    async def _before(self, entry: Entry, request: ApiRequest, call: Call) -> ApiRequest:
        """Apply a rule that acts before the request is served, and return what to serve."""
        rule = entry.rule
        is_read = rule.action in ("expire", "stale") and call.verb != "watch"
        if rule.action == "stale" and not self._has_past(request, call):
            return request
        if not (is_read or rule.action in ("fail", "delay")) or not await self._fires(entry):
            return request
        if rule.action == "delay":
            await asyncio.sleep(rule.seconds or 0)
            return request
        if rule.action == "stale":
            return _in_the_past(request, call, self._views.revision(entry))
        if rule.action == "expire":
            raise errors.Expired("The resourceVersion for the provided list is too old.")
        raise _failure(rule, call)

    def _has_past(self, request: ApiRequest, call: Call) -> bool:
        """Logs and metrics have no history, and a later page shows the revision of the first."""
        route = routes.parse(request.method, request.path, request.query)
        resource = serving.find(self._core.catalogue, route)
        is_stored = resource is not None and resource.is_stored
        return (
            is_stored and call.subresource in ("", "status") and not request.query.get("continue")
        )

    async def _fires(self, entry: Entry) -> bool:
        fires = await self._ledger.fires(entry)
        if fires:
            audit_annotations.annotate(ANNOTATION, f"{entry.id} {entry.rule.action}")
        return fires

    async def _at_change(
        self, entries: list[Entry], call: Call, request: ApiRequest, body: Body | None, serve: Serve
    ) -> ApiResponse:
        """Serve a request, and count it once it turns out to change an object."""
        fired = set()

        async def count() -> None:
            while entries:  # A request that tries again, or changes several objects, counts once.
                if await self._fires(entry := entries.pop(0)):
                    if entry.rule.action == "fail":
                        raise _failure(entry.rule, call)
                    fired.add(entry.rule.action)

        try:
            response = await serve(replace(request, before_change=count), body)
        finally:
            if "cut-off" in fired:
                await self._publish()
        if "lose-response" in fired:
            raise errors.Timeout(TIMED_OUT)
        return response

    async def _losing_response(
        self, entry: Entry, work: Callable[[], Awaitable[ApiResponse]]
    ) -> ApiResponse:
        response = await work()
        if _succeeded(response) and await self._fires(entry):
            # Without Retry-After, client-go does not repeat the request on its own.
            raise errors.Timeout(TIMED_OUT)
        return response

    async def _counting_write(
        self, entry: Entry, work: Callable[[], Awaitable[ApiResponse]]
    ) -> ApiResponse:
        """The write takes its number first, so that concurrent ones cannot exceed the limit."""
        last = entry.rule.nth or 1
        changed = await self._ledger.change(
            entry.id, lambda old: replace(old, calls=min(old.calls + 1, last))
        )
        if changed is None:
            return await work()
        if changed[0].calls == last:
            await self._disconnect(entry)
            raise _cut_off(entry)
        is_written = True
        try:
            response = await work()
            is_written = _succeeded(response)
        finally:
            if not is_written:
                await self._ledger.change(entry.id, lambda old: replace(old, calls=old.calls - 1))
            elif changed[1].calls == last:
                await self._disconnect(entry)
        return response

    async def _disconnect(self, entry: Entry) -> None:
        await self._ledger.change(entry.id, lambda old: replace(old, fired=1))
        await self._publish()

    async def _decoded(self, request: ApiRequest, data: bytes) -> Object:
        """Return the object in a body, or an empty one. The server itself reports a bad body."""
        content_type = request.header("content-type")
        weight = bodies.weigh(content_type, data)
        try:
            return await self._core.heavy.run(weight, bodies.decode_optional, content_type, data)
        except ApiError:
            return {}


def _created_name(obj: Object) -> str:
    match obj.get("metadata"):
        case {"name": str(name)} if name:
            return name
        case {"generateName": str(name)}:
            return name
    return ""


class _ReadBody:
    """A `Body` that has been read already."""

    def __init__(self, data: bytes) -> None:
        self._data = data

    async def read(self) -> bytes:
        return self._data

    async def pieces(self) -> AsyncIterator[bytes]:
        yield self._data


def _succeeded(response: ApiResponse) -> bool:
    return HTTPStatus.OK <= response.status < HTTPStatus.MULTIPLE_CHOICES


def _in_the_past(request: ApiRequest, call: Call, revision: int) -> ApiRequest:
    """Return the read that a server at `revision` would serve. Raises what it would raise."""
    if call.verb == "get":
        options = list_options({"resourceVersion": request.query.get("resourceVersion", "")})
    else:
        options = list_options(request.query)
    if (wanted := int(options.resource_version or "0")) > revision:
        raise errors.too_large_resource_version(wanted, revision)
    if call.verb == "get":
        return replace(request, as_of=revision)
    if options.is_exact:
        return request
    exact = {"resourceVersion": str(revision), "resourceVersionMatch": EXACT}
    return replace(request, query={**request.query, **exact})


def _cut_off(entry: Entry) -> ApiError:
    audit_annotations.annotate(ANNOTATION, f"{entry.id} {entry.rule.action}")
    return errors.ServiceUnavailable(f"this client was cut off by the fault rule {entry.id}")


def _failure(rule: Rule, call: Call) -> ApiError:
    """Return the Status with which a real server sends the rule's code."""
    kind, name = kind_of(call.group, call.resource), call.name
    conflict = (
        errors.Conflict if call.subresource or call.verb != "create" else errors.AlreadyExists
    )
    known: dict[int | None, ApiError] = {
        401: errors.Unauthorized(),
        403: errors.Forbidden(kind=kind, name=name, message="a fault rule refuses it"),
        404: errors.NotFound(kind=kind, name=name),
        409: conflict(kind=kind, name=name),
        410: errors.Expired("The provided resource version is too old."),
        429: errors.TooManyRequests(),
        500: errors.InternalError("etcdserver: leader changed"),
        503: errors.ServiceUnavailable("the server is currently unable to handle the request"),
        504: errors.Timeout(TIMED_OUT),
    }
    code = rule.code
    error = known.get(code) or ApiError(f"the server responded with status {code}", code=code)
    if rule.retry_after is not None:
        error.details.pop("retryAfterSeconds", None)
    if rule.retry_after:
        error.details["retryAfterSeconds"] = rule.retry_after
    return error
