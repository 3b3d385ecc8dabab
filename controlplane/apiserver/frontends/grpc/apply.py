"""The call `Objects.Apply`: it checks all manifests, and then applies each through REST."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from http import HTTPStatus
from typing import NamedTuple

import msgspec

from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.frontends.grpc import (
    manifests,
    object_metadata,
    rest_calls,
    targets,
    whole_responses,
)
from podling.controlplane.apiserver.frontends.grpc.manifests import Manifest, ManifestError, Place
from podling.controlplane.apiserver.frontends.grpc.targets import Target
from podling.controlplane.apiserver.request import bodies, options
from podling.controlplane.apiserver.request.negotiation import YAML, PatchType
from podling.controlplane.apiserver.storage import api_errors
from podling.controlplane.apiserver.storage.interface import StorageError
from podling.controlplane.clusterpb import cluster_pb2
from podling.kube.kinds import CUSTOM_RESOURCE_DEFINITION, NAMESPACE, Kind
from podling.kube.objects import errors
from podling.kube.objects.errors import ApiError

FIELD_MANAGER = "podling-grpc"
ESTABLISH_SECONDS = 10.0
"""The longest wait for a kind whose CRD the same call has applied."""
WARNING_BYTES_MAX = 1 << 20
"""The most bytes of all warnings in a response. Later ones are dropped."""


class _Step(NamedTuple):
    """A manifest that has passed the checks."""

    manifest: Manifest
    namespace: str
    """Empty for a cluster-scoped kind."""
    is_defined_here: bool
    """Whether an earlier manifest is the CRD of its kind."""


async def apply(core: ApiCore, request: cluster_pb2.ApplyRequest) -> cluster_pb2.ApplyResponse:
    """Raises ApiError. If a document is the cause, the first two causes say how far it got."""
    rest_calls.require_authenticated("apply manifests")
    return await _Application(core, request).run()


class _Application:
    """The progress of one call."""

    def __init__(self, core: ApiCore, request: cluster_pb2.ApplyRequest) -> None:
        self._core = core
        self._request = request
        self._query = _query(request)
        self._applied: list[cluster_pb2.AppliedObject] = []
        self._revision = 0
        """The revision of the last object that this server has stored."""
        self._warning_bytes = 0
        self._is_writing = False
        """Whether the current object has been sent, and not as a dry run."""

    async def run(self) -> cluster_pb2.ApplyResponse:
        for step in await self._plan(await self._read()):
            manifest = step.manifest
            with self._blaming(
                manifest.place, _title(manifest.kind, step.namespace, manifest.name)
            ):
                self._applied.append(await self._apply(step))
        return cluster_pb2.ApplyResponse(objects=self._applied)

    async def _read(self) -> list[Manifest]:
        text = self._request.manifests
        weight = bodies.weigh(YAML, text.encode())
        try:
            found = await self._core.heavy.run(weight, manifests.read, text)
        except ManifestError as error:
            raise self._failure(error.place, "", errors.BadRequest(str(error))) from None
        if not found:
            raise errors.BadRequest("the manifests contain no objects")
        return found

    async def _plan(self, found: list[Manifest]) -> list[_Step]:
        """Check each manifest's kind and namespace, before anything is changed."""
        steps: list[_Step] = []
        defined: dict[tuple[str, str], bool] = {}
        for each in found:
            with self._blaming(each.place, _title(each.kind, each.namespace, each.name)):
                key = each.api_version, each.kind
                if (namespaced := defined.get(key)) is None:
                    namespaced = _appliable(await targets.find(self._core, *key)).kind.namespaced
                steps.append(
                    _Step(each, self._namespace(each) if namespaced else "", key in defined)
                )
            if _is(CUSTOM_RESOURCE_DEFINITION, *key):
                defined |= _scopes(each.body)
        return steps

    def _namespace(self, manifest: Manifest) -> str:
        own, requested = manifest.namespace, self._request.namespace
        if own and requested and own != requested:
            raise errors.BadRequest(f"its namespace is not the request's, which is {requested!r}")
        return own or requested or "default"

    async def _apply(self, step: _Step) -> cluster_pb2.AppliedObject:
        manifest, dry_run = step.manifest, self._request.dry_run
        key = manifest.api_version, manifest.kind
        # Schemas, limits and policies come from the cache, and the earlier objects must count.
        await self._core.lists.catch_up(self._revision)
        if step.is_defined_here and not targets.known(self._core, *key):
            if dry_run:
                return _unchecked(step, "its kind is")
            await self._until_served(*key)
        target = await targets.find(self._core, *key)
        path = target.path(step.namespace, manifest.name)
        headers = {"content-type": PatchType.APPLY.value}
        sent = rest_calls.request("PATCH", path, self._query, manifest.body, headers)
        self._is_writing = not dry_run
        try:
            response = await whole_responses.fetch(self._core, sent)
        except errors.NotFound as error:
            if dry_run and self._is_about_new_namespace(error):
                return _unchecked(step, "its namespace is")
            raise
        self._is_writing = False
        applied = _applied(step, created=response.status == 201)
        _add_identity(applied, response.body)
        self._warning_bytes += sum(len(each.encode()) for each in response.warnings)
        if self._warning_bytes <= WARNING_BYTES_MAX:
            applied.warnings.extend(response.warnings)
        if target.resource is not None and not dry_run:
            self._revision = int(applied.resource_version or 0)
        return applied

    async def _until_served(self, api_version: str, kind: str) -> None:
        cache = self._core.cache
        try:
            async with asyncio.timeout(ESTABLISH_SECONDS):
                while not targets.known(self._core, api_version, kind):
                    await cache.reached(cache.revision + 1)
        except TimeoutError:
            text = (
                f"its kind is not served {ESTABLISH_SECONDS:g} s after its "
                "CustomResourceDefinition was applied, whose conditions may say why"
            )
            raise ApiError(text, code=404, reason="NotFound") from None

    def _is_about_new_namespace(self, error: ApiError) -> bool:
        return error.details.get("kind") == NAMESPACE.plural and any(
            each.name == error.details.get("name")
            for each in self._applied
            if _is(NAMESPACE, each.kind.api_version, each.kind.kind)
        )

    @contextmanager
    def _blaming(self, place: Place, title: str) -> Iterator[None]:
        try:
            yield
        except StorageError as error:
            raise self._failure(place, title, api_errors.to_api_error(error)) from error
        except ApiError as error:
            raise self._failure(place, title, error) from error

    def _failure(self, place: Place, title: str, error: ApiError) -> ApiError:
        """Return a document's error with the call's progress in front, where it is never cut."""
        causes = [
            {"reason": "FailedDocument", "message": str(place.document)},
            {"reason": "AppliedObjects", "message": str(len(self._applied))},
            *error.causes,
        ]
        subject = f"{place} ({title})" if title else str(place)
        outcome = f"failed, and {self._progress('nothing was applied')}"
        if self._is_writing and error.code >= HTTPStatus.INTERNAL_SERVER_ERROR:
            before = self._progress("nothing before it was applied")
            outcome = f"may or may not have been applied, and {before}"
        return ApiError(
            f"{subject} {outcome}: {error.message}",
            code=error.code,
            reason=error.reason,
            details=error.details | {"causes": causes},
        )

    def _progress(self, nothing: str) -> str:
        if not self._applied:
            return nothing
        last, count = self._applied[-1], len(self._applied)
        title = _title(last.kind.kind, last.namespace, last.name)
        done = "passed the dry run" if self._request.dry_run else "was applied"
        if count == 1:
            return f"the object before it, {title}, {done}"
        return f"each of the {count} objects before it, up to {title}, {done}"


def _query(request: cluster_pb2.ApplyRequest) -> list[tuple[str, str]]:
    """Return the options of all writes. Raises ApiError, so that no document gets the blame."""
    if wrong := manifests.segment_error(request.namespace):
        raise errors.BadRequest(f"namespace {wrong}")
    query = {
        "fieldManager": request.field_manager or FIELD_MANAGER,
        "fieldValidation": options.STRICT,
    }
    if request.force_conflicts:
        query["force"] = "true"
    if request.dry_run:
        query["dryRun"] = "All"
    options.write_options(query, "PatchOptions")
    return list(query.items())


def _is(kind: Kind, api_version: str, name: str) -> bool:
    return (kind.api_version, kind.kind) == (api_version, name)


def _title(kind: str, namespace: str, name: str) -> str:
    return f"{kind} {namespace}/{name}" if namespace else f"{kind} {name}"


def _appliable(target: Target) -> Target:
    if "patch" not in target.verbs:
        instead = "Objects.Create" if "create" in target.verbs else "Objects.Get"
        raise targets.unimplemented("objects of its kind cannot be applied", instead)
    return target


class _Version(msgspec.Struct):
    name: str = ""


class _Names(msgspec.Struct):
    kind: str


class _DefinitionSpec(msgspec.Struct):
    group: str
    names: _Names
    versions: list[_Version]
    scope: str = ""


class _Definition(msgspec.Struct):
    spec: _DefinitionSpec


def _scopes(crd: bytes) -> dict[tuple[str, str], bool]:
    """Return for each API version and kind that a CRD defines whether it is namespaced."""
    try:
        spec = msgspec.json.decode(crd, type=_Definition).spec
    except msgspec.DecodeError:  # It may be a partial one, and REST judges it in its turn.
        return {}
    keys = [(f"{spec.group}/{each.name}", spec.names.kind) for each in spec.versions]
    return dict.fromkeys(keys, spec.scope != "Cluster")


def _applied(step: _Step, *, created: bool) -> cluster_pb2.AppliedObject:
    manifest = step.manifest
    kind = cluster_pb2.Kind(api_version=manifest.api_version, kind=manifest.kind)
    return cluster_pb2.AppliedObject(
        kind=kind, namespace=step.namespace, name=manifest.name, created=created
    )


def _unchecked(step: _Step, missing: str) -> cluster_pb2.AppliedObject:
    applied = _applied(step, created=True)
    applied.warnings.append(f"not checked, because {missing} not created in a dry run")
    return applied


def _add_identity(applied: cluster_pb2.AppliedObject, body: bytes) -> None:
    metadata = object_metadata.read(body)
    applied.uid = metadata.uid or ""
    applied.resource_version = metadata.resource_version or ""
    applied.generation = metadata.generation or 0
