"""Dispatches requests for subresources, such as `status`, `scale`, `binding` and `eviction`.

`RestSubresources` has a table of handlers; a new subresource is one more row.
"""

import copy
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from functools import partial

import orjson
from msgspec import structs

from podling.controlplane.apiserver.admission.attributes import CREATE
from podling.controlplane.apiserver.registry import object_meta, patching
from podling.controlplane.apiserver.registry.call import Call
from podling.controlplane.apiserver.registry.registry import Change, Registry
from podling.controlplane.apiserver.request import warning_headers
from podling.controlplane.apiserver.request.messages import ApiResponse, json_response
from podling.controlplane.apiserver.request.options import WriteOptions, delete_options
from podling.controlplane.apiserver.request.structure import accept
from podling.controlplane.apiserver.resources.record import Resource, Subresource
from podling.controlplane.apiserver.rest import rendering
from podling.controlplane.apiserver.rest.handlers.evictions import Evictions
from podling.controlplane.apiserver.rest.handlers.logs import RestLogs
from podling.controlplane.apiserver.rest.handlers.proxy import RestProxy
from podling.controlplane.apiserver.rest.handlers.streams import SUBRESOURCES as CONNECTED
from podling.controlplane.apiserver.rest.handlers.streams import RestStreams
from podling.controlplane.apiserver.rest.handlers.token_requests import TokenRequests
from podling.controlplane.apiserver.rest.objects import ObjectRequest, RestObjects
from podling.controlplane.apiserver.strategies.autoscaling import scale
from podling.controlplane.apiserver.strategies.base import restore
from podling.controlplane.apiserver.strategies.certificates import certificate_requests
from podling.controlplane.apiserver.strategies.pod import binding
from podling.kube import schema, schema_table
from podling.kube.objects import errors, meta, names, timestamps
from podling.kube.objects.meta import Object
from podling.kube.patches import managed_fields
from podling.kube.patches.granular import Schema

PARTS = ("status", "ephemeralcontainers", "resize")
"""The subresources whose body is the whole object; the strategy decides what a write changes."""

Handler = Callable[[ObjectRequest], Awaitable[ApiResponse]]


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
        whole = {"get": objects.get, "update": objects.update, "patch": objects.patch}
        self._handlers: Mapping[tuple[str, str], Handler] = {
            **{(part, verb): handler for part in PARTS for verb, handler in whole.items()},
            ("scale", "get"): self._get_scale,
            ("scale", "update"): self._change_scale,
            ("scale", "patch"): self._change_scale,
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

    async def _get_scale(self, request: ObjectRequest) -> ApiResponse:
        kv = await self._registry.get(request.stored, request.namespace, request.name)
        shown = request.stored.scaling.scale_of(request.stored.load(kv))
        return ApiResponse(200, rendering.render_scale(request.form, shown))

    async def _change_scale(self, request: ObjectRequest) -> ApiResponse:
        verb = "PatchOptions" if request.route.verb == "patch" else "UpdateOptions"
        call, scaling = self._objects.call(request, verb), request.stored.scaling
        if request.applies:
            change = await self._applied_scale(request, call)
        else:
            change = await self._changed_scale(request, call)
        updated = await self._registry.update(
            request.stored,
            request.namespace,
            request.name,
            change,
            call,
            subresource="scale",
        )
        shown = rendering.render_scale(request.form, scaling.scale_of(updated))
        return ApiResponse(200, shown, headers=warning_headers.encode(call.warnings))

    async def _applied_scale(self, request: ObjectRequest, call: Call) -> Change:
        """Return the change for a server-side apply of a Scale, which owns only the replica
        count.
        """
        resource, now = request.stored, timestamps.format_time(call.now)
        type_name = _type_name(_part(request))
        check = partial(schema.check, type_name, keep_empty=True)
        scale_schema = Schema(type_name, schema_table.find)
        given = await self._objects.configuration(request, call, scale.SCALE, scale_schema, check)
        _check_scale(request, given)
        applied, options = scale.configuration(resource.kind, given, resource.scaling), call.options

        def change(old: Object) -> Object:
            merged = managed_fields.apply(
                old, applied, resource.schema, options.field_manager, now, options.force, "scale"
            )
            return scale.apply_scale(merged, resource.scaling.scale_of(merged), resource.scaling)

        return change

    async def _changed_scale(self, request: ObjectRequest, call: Call) -> Change:
        """Return the change that a PUT or non-apply PATCH of a Scale makes to the scaled object."""
        scaling, wanted = request.stored.scaling, await self._scale_change(request, call)

        def change(old: Object) -> Object:
            new = wanted(scaling.scale_of(old))
            _check_names(request, new)
            _check_scale(request, new)
            return scale.apply_scale(old, new, scaling)

        return change

    async def _scale_change(self, request: ObjectRequest, call: Call) -> Change:
        """Return the change that a PUT or PATCH makes to the Scale itself."""
        if request.route.verb == "update":
            body = orjson.dumps(await self._body(request, call))
            return lambda _: _loads(body)
        type_name = _type_name(_part(request))
        check = partial(schema.check, type_name)
        patch = await self._objects.patch_body(request, call)

        def change(old: Object) -> Object:
            new = patching.apply(request.kind, patch, old, type_name)
            found = accept(
                request.kind,
                check,
                new,
                validation=call.options.field_validation,
                duplicates=patch.duplicates,
            )
            call.warn(found)
            return new

        return change

    async def _approve(self, request: ObjectRequest) -> ApiResponse:
        """Approve or deny a CertificateSigningRequest; only its conditions change."""
        if request.route.verb == "patch":
            call = self._objects.call(request, "PatchOptions")
            read = self._objects.apply_change if request.applies else self._objects.patch_change
            wanted: Change = await read(request, call)
        else:
            call = self._objects.call(request, "UpdateOptions")
            body = orjson.dumps(await self._objects.body(request, call))
            wanted = lambda _: _loads(body)  # noqa: E731

        def settle(new: Object, old: Object) -> None:
            if wrong := certificate_requests.approve(new, old, call.now):
                raise errors.Invalid(kind=request.kind, name=request.name, errors=wrong)

        def change(old: Object) -> Object:
            new = wanted(copy.deepcopy(old))
            settle(new, old)
            return new

        updated = await self._registry.update(
            request.stored, "", request.name, change, call, subresource="approval", settle=settle
        )
        return await self._objects.written(request, updated, call)

    async def _bind(self, request: ObjectRequest) -> ApiResponse:
        call = self._objects.call(request, "CreateOptions")
        body = await self._body(request, call)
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
        body = await self._objects.body(request, call)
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
        _check_names(request, body)
        wrong = binding.validate_binding(body)
        if wrong:
            raise errors.Invalid(kind=None, name=request.name, errors=wrong, kind_name="Binding")
        await self._registry.update(
            request.stored,
            request.namespace,
            request.name,
            lambda pod: binding.bind(pod, body, call.now),
            call,
            subresource="binding",
        )
        return _success(call)

    async def _evict(self, request: ObjectRequest) -> ApiResponse:
        call = self._objects.call(request, "CreateOptions")
        body = await self._body(request, call)
        if "All" in ((body.get("deleteOptions") or {}).get("dryRun") or ()):
            call.options = WriteOptions(dry_run=True)
        await self._review(request, body, call)
        _check_names(request, body)
        options = delete_options({}, body.get("deleteOptions") or {})
        if call.options.dry_run or options.dry_run:
            call.options, options = WriteOptions(dry_run=True), replace(options, dry_run=True)
        await self._evictions.evict(request, options, call)
        return _success(call)

    async def _issue_token(self, request: ObjectRequest) -> ApiResponse:
        call = self._objects.call(request, "CreateOptions")
        body = await self._body(request, call)
        _check_names(request, body)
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
            if wrong := wrong + request.stored.strategy.validate_update(new, old):
                raise errors.Invalid(kind=request.kind, name=request.name, errors=wrong)

        def change(old: Object) -> Object:
            new = _loads(body)
            settle(new, old)
            return new

        updated = await self._registry.update(
            request.stored, "", request.name, change, call, subresource="finalize", settle=settle
        )
        return await self._objects.written(request, updated, call)

    async def _body(self, request: ObjectRequest, call: Call) -> Object:
        """Decode and check the request body, which must be of the subresource's own kind."""
        subresource = _part(request)
        decoded = await self._objects.decoded(request, call)
        given = decoded.obj.get("kind") or subresource.kind
        if given != subresource.kind:
            raise errors.BadRequest(f"the body must be a {subresource.kind}, not a {given}")
        found = accept(
            request.kind,
            partial(schema.check, _type_name(subresource)),
            decoded.obj,
            validation=call.options.field_validation,
            duplicates=decoded.duplicates,
        )
        call.warn(found)
        return decoded.obj


def _part(request: ObjectRequest) -> Subresource:
    return request.resource.subresources[request.route.subresource]


def _check_scale(request: ObjectRequest, given: Object) -> None:
    if wrong := scale.validate_scale(given):
        raise errors.Invalid(
            kind=None, name=request.name, errors=wrong, kind_name="Scale.autoscaling"
        )


def _check_names(request: ObjectRequest, body: Object) -> None:
    """Raise errors.BadRequest if the body's name or namespace differs from the URL's."""
    for what, given, expected in (
        ("name", meta.name(body), request.name),
        ("namespace", meta.namespace(body), request.namespace),
    ):
        if given and given != expected:
            raise errors.BadRequest(
                f"the {what} of the object ({given}) does not match the {what} on the URL "
                f"({expected})"
            )


def _type_name(subresource: Subresource) -> str:
    name = schema.type_named(subresource.api_version, subresource.kind)
    assert name is not None, subresource
    return name


def _loads(body: bytes) -> Object:
    obj: Object = orjson.loads(body)
    return obj


def _success(call: Call) -> ApiResponse:
    done = {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "code": 201}
    return json_response(done, status=201, headers=warning_headers.encode(call.warnings))
