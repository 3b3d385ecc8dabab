"""Finds the kind that a call names, and the REST path at which one of its objects is served."""

from collections.abc import Collection
from typing import NamedTuple

from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.discovery.remote import RemoteVersion
from podling.controlplane.apiserver.frontends.grpc import rest_calls
from podling.controlplane.apiserver.frontends.grpc.callers import current_caller
from podling.controlplane.apiserver.request import routes
from podling.controlplane.apiserver.resources.record import Resource
from podling.kube.kinds import Kind
from podling.kube.objects import errors
from podling.kube.objects.errors import ApiError

_STREAMS = {
    "log": "Pods.Logs",
    "exec": "Pods.Exec",
    "attach": "Pods.Logs, Pods.Exec or REST",
    "portforward": "REST",
    "proxy": "REST",
}
"""The subresources that answer with something other than an object, and what serves them."""
_STANDARD = ("status", "scale")
"""The subresources of aggregated kinds that are known to answer with an object."""


class Target(NamedTuple):
    """A served kind."""

    kind: Kind
    verbs: Collection[str]
    subresources: Collection[str]
    resource: Resource | None
    """None if an aggregated server serves the kind."""

    def path(self, namespace: str, name: str, subresource: str = "") -> str:
        """Return the path of an object or its subresource. Raises ApiError if it serves none."""
        path = self.kind.path(namespace, name, subresource)
        if subresource:
            self._require_object(subresource.partition("/")[0])
            # For example, a Namespace's "subresource" `pods` would be the collection of its pods.
            route = routes.parse("GET", path, {})
            if (route.name, route.subresource) != (name, subresource):
                known = ", ".join(self.subresources) or "none"
                raise errors.BadRequest(
                    f"the kind {self.kind.kind} has no subresource {subresource!r}; it has {known}"
                )
        return path

    def _require_object(self, subresource: str) -> None:
        if self.resource is None:
            instead = "" if subresource in _STANDARD else "REST"
        else:
            instead = _STREAMS.get(subresource, "") if subresource in self.subresources else ""
        if instead:
            raise unimplemented(f"Objects does not serve {self.kind.plural}/{subresource}", instead)


def unimplemented(what: str, instead: str) -> ApiError:
    return ApiError(f"{what}; use {instead}", code=501, reason="NotImplemented")


async def find(core: ApiCore, api_version: str, kind: str) -> Target:
    """Return a kind as REST serves it to the current caller. Raises ApiError or StorageError."""

    def served() -> Target:
        if found := known(core, api_version, kind):
            return found
        raise errors.NotFound()

    try:  # This server may not have seen its CRD or APIService yet.
        return await core.access.settle(current_caller.get().user, served)
    except errors.NotFound:
        rest_calls.require_authenticated("look up kinds")
    if (remote := _remote(core, api_version)) and remote.stale:
        raise errors.ServiceUnavailable(f"the aggregated API {api_version} does not answer")
    text = f"no kind {kind!r} in {api_version!r} is served here"
    raise ApiError(text, code=404, reason="NotFound")


def known(core: ApiCore, api_version: str, kind: str) -> Target | None:
    """Like `find`, but only by what this server has seen so far."""
    if remote := _remote(core, api_version):
        return _aggregated(remote, api_version, kind)
    caller = current_caller.get()
    found = core.handler.catalogue_for(caller.user, caller.source).find_kind(api_version, kind)
    return Target(found.kind, found.verbs, found.subresources, found) if found else None


def _remote(core: ApiCore, api_version: str) -> RemoteVersion | None:
    group, _, version = api_version.rpartition("/")
    return core.aggregated.all.get((group, version))


def _aggregated(remote: RemoteVersion, api_version: str, kind: str) -> Target | None:
    group, _, version = api_version.rpartition("/")
    for each in remote.resources:
        if kind and each["responseKind"]["kind"] == kind:
            found = Kind(group, version, kind, each["resource"], each["scope"] == "Namespaced")
            parts = [part["subresource"] for part in each.get("subresources", ())]
            return Target(found, each["verbs"], parts, None)
    return None
