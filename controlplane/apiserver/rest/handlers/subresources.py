"""Dispatches requests for subresources, such as `status`, `scale`, `binding` and `eviction`.

`RestSubresources` has a table of handlers; a new subresource is one more row.
"""

import copy
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace

import orjson
from msgspec import structs

from podling.controlplane.apiserver.admission.attributes import CREATE
from podling.controlplane.apiserver.registry import object_meta
from podling.controlplane.apiserver.registry.call import Call
from podling.controlplane.apiserver.registry.registry import Change, Registry
from podling.controlplane.apiserver.request import warning_headers
from podling.controlplane.apiserver.request.messages import ApiResponse, json_response
from podling.controlplane.apiserver.request.options import WriteOptions, delete_options
from podling.controlplane.apiserver.resources.record import Resource, Subresource
from podling.controlplane.apiserver.rest.handlers.evictions import Evictions
from podling.controlplane.apiserver.rest.handlers.logs import RestLogs
from podling.controlplane.apiserver.rest.handlers.own_bodies import (
    check_names,
    own_body,
    with_manager,
)
from podling.controlplane.apiserver.rest.handlers.proxy import RestProxy
from podling.controlplane.apiserver.rest.handlers.scales import RestScales
from podling.controlplane.apiserver.rest.handlers.streams import SUBRESOURCES as CONNECTED
from podling.controlplane.apiserver.rest.handlers.streams import RestStreams
from podling.controlplane.apiserver.rest.handlers.token_requests import TokenRequests
from podling.controlplane.apiserver.rest.objects import ObjectRequest, RestObjects
from podling.controlplane.apiserver.strategies.base import restore
from podling.controlplane.apiserver.strategies.certificates import certificate_requests
from podling.controlplane.apiserver.strategies.pod import binding
from podling.kube.kinds import Kind
from podling.kube.objects import errors, meta, names
from podling.kube.objects.meta import Object

PARTS = ("status", "ephemeralcontainers", "resize")
"""The subresources whose body is the whole object; the strategy decides what a write changes."""

Handler = Callable[[ObjectRequest], Awaitable[ApiResponse]]

BINDING = Kind("", "v1", "Binding", "bindings", True)
EVICTION_VERSIONS = ("policy/v1", "policy/v1beta1")


class RestSubresources:
    """Handles subresource requests. Every method raises ApiError or StorageError."""

    def __init__(
        self,
        registry: Registry,
        objects: RestObjects,
        logs: RestLogs,
        streams: RestStreams,
        proxy: RestProxy,
        tokens: TokenRequests,
        evictions: Evictions,
    ) -> None:
        self._registry = registry
        self._evictions = evictions
        self._objects = objects
        self._tokens = tokens
        self.proxy = proxy
        """The handler of `/proxy`, which is called directly because its bodies are not API
        objects.
        """
        scales = RestScales(registry, objects)
        whole = {"get": objects.get, "update": objects.update, "patch": objects.patch}
        self._handlers: Mapping[tuple[str, str], Handler] = {
            **{(part, verb): handler for part in PARTS for verb, handler in whole.items()},
            ("scale", "get"): scales.get,
            ("scale", "update"): scales.change,
            ("scale", "patch"): scales.change,
            ("approval", "get"): objects.get,
            ("approval", "update"): self._approve,
            ("approval", "patch"): self._approve,
            ("binding", "create"): self._bind,
            ("eviction", "create"): self._evict,
            ("finalize", "update"): self._finalize,
            ("log", "get"): logs.get,
            **{(part, verb): streams.open for part in CONNECTED for verb in ("create", "get")},
            ("token", "create"): self._issue_token,
        }

    async def handle(self, request: ObjectRequest, subresource: Subresource) -> ApiResponse:
        handler = self._handlers.get((subresource.name, request.route.verb))
        if handler is not None:
            return await handler(request)
        raise errors.ApiError(
            f"{request.kind.plural}/{subresource.name} is not served by this version of Podling",
            code=501,
            reason="NotImplemented",
        )

    async def _approve(self, request: ObjectRequest) -> ApiResponse:
        """Approve or deny a CertificateSigningRequest; only its conditions change."""
        if request.route.verb == "patch":
            call = self._objects.call(request, "PatchOptions")
            read = self._objects.apply_change if request.applies else self._objects.patch_change
            wanted: Change = await read(request, call)
        else:
            call = self._objects.call(request, "UpdateOptions")
            body = orjson.dumps(await self._objects.body(request, call))
            wanted = lambda _: orjson.loads(body)  # noqa: E731

        def settle(new: Object, old: Object) -> None:
            if wrong := certificate_requests.approve(new, old, call.now):
                raise errors.Invalid(kind=request.kind, name=request.name, errors=wrong)

        def change(old: Object) -> Object:
            new = wanted(copy.deepcopy(old))
            settle(new, old)
            return new

        updated = await self._registry.update(
            request.hub, "", request.name, change, call, subresource="approval", settle=settle
        )
        return await self._objects.written(request, updated, call)

    async def _bind(self, request: ObjectRequest) -> ApiResponse:
        call = self._objects.call(request, "CreateOptions")
        body = with_manager(BINDING, await own_body(self._objects, request, call), call, "binding")
        await self._review(request, body, call)
        return await self._bind_pod(request, body, call)

    async def _review(self, request: ObjectRequest, body: Object, call: Call) -> None:
        """Pass a Binding or an Eviction through webhooks and policies, which may change it."""
        metadata = body["metadata"] = body.get("metadata") or {}
        metadata["namespace"] = metadata.get("namespace") or request.namespace
        names = request.namespace, request.name or metadata.get("name") or ""
        part = request.route.subresource
        admission = call.admission(CREATE, request.kind, *names, body, None, part)
        await self._registry.review(admission, call)

    async def create_binding(self, pods: Resource, request: ObjectRequest) -> ApiResponse:
        """Handle a POST to `bindings`, which is like `pods/binding` with the pod named in the
        body.
        """
        call = self._objects.call(request, "CreateOptions")
        body = with_manager(BINDING, await self._objects.body(request, call), call, "")
        await self._review(request, body, call)
        if not meta.name(body):
            raise errors.BadRequest("Name parameter required.")
        if wrong := names.path_segment_errors(meta.name(body)):
            raise errors.BadRequest(f'Name parameter invalid: "{meta.name(body)}": {wrong[0]}')
        route = structs.replace(request.route, name=meta.name(body))
        return await self._bind_pod(
            structs.replace(request, route=route, resource=pods), body, call
        )

    async def _bind_pod(self, request: ObjectRequest, body: Object, call: Call) -> ApiResponse:
        check_names(request, body)
        wrong = binding.validate_binding(body)
        if wrong:
            raise errors.Invalid(kind=None, name=request.name, errors=wrong, kind_name="Binding")
        await self._registry.update(
            request.hub,
            request.namespace,
            request.name,
            lambda pod: binding.bind(pod, body, call.now),
            call,
            subresource="binding",
        )
        return _success(call)

    async def _evict(self, request: ObjectRequest) -> ApiResponse:
        call = self._objects.call(request, "CreateOptions")
        body = await own_body(self._objects, request, call)
        if (version := body.get("apiVersion", "policy/v1")) not in EVICTION_VERSIONS:
            raise errors.BadRequest(f'no kind "Eviction" is registered for version "{version}"')
        if "All" in ((body.get("deleteOptions") or {}).get("dryRun") or ()):
            call.options = WriteOptions(dry_run=True)
        await self._review(request, body, call)
        check_names(request, body)
        options = delete_options({}, body.get("deleteOptions") or {})
        if call.options.dry_run or options.dry_run:
            call.options, options = WriteOptions(dry_run=True), replace(options, dry_run=True)
        await self._evictions.evict(request, options, call)
        return _success(call)

    async def _issue_token(self, request: ObjectRequest) -> ApiResponse:
        call = self._objects.call(request, "CreateOptions")
        body = await own_body(self._objects, request, call)
        check_names(request, body)
        issued = await self._tokens.create(request, body, call)
        return json_response(issued, status=201, headers=warning_headers.encode(call.warnings))

    async def _finalize(self, request: ObjectRequest) -> ApiResponse:
        """Handle a namespace's `/finalize`: an update that may change `spec.finalizers`."""
        call = self._objects.call(request, "UpdateOptions")
        obj = await self._objects.body(request, call)
        object_meta.check_identity(request.kind, obj, "", request.name)
        body = orjson.dumps({"spec": {}, **obj})

        def settle(new: Object, old: Object) -> None:
            restore(new, old, "status")
            wrong = object_meta.finalizer_errors(new, old)
            if wrong := wrong + request.hub.strategy.validate_update(new, old):
                raise errors.Invalid(kind=request.kind, name=request.name, errors=wrong)

        def change(old: Object) -> Object:
            new: Object = orjson.loads(body)
            settle(new, old)
            return new

        updated = await self._registry.update(
            request.hub, "", request.name, change, call, subresource="finalize", settle=settle
        )
        return await self._objects.written(request, updated, call)


def _success(call: Call) -> ApiResponse:
    done = {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "code": 201}
    return json_response(done, status=201, headers=warning_headers.encode(call.warnings))
