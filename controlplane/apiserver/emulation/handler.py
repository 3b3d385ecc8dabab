"""Decides which version of the API a request gets."""

from typing import Any

from msgspec.structs import replace

from podling.controlplane.apiserver.request import routes
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse, Body
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.rest.request_handler import RequestHandler
from podling.controlplane.apiserver.users import User
from podling.kube.objects import errors
from podling.kube.objects.errors import FieldError
from podling.kube.versions import Version

HOLLOW_NODES = "podling:hollow-nodes"
_NO_WATCH_LIST = FieldError.forbidden(
    "sendInitialEvents",
    "sendInitialEvents is forbidden for watch unless the WatchList feature gate is enabled",
)


class EmulatingHandler(RequestHandler):
    """Serves nodes and callers in this process itself, and passes all others to `older`."""

    def __init__(self, older: RequestHandler, version: Version, *parts: Any) -> None:
        super().__init__(*parts)
        self._older = older
        self._streams_lists = all(row.name != "WatchList" for row in version.lacking())

    async def handle(self, request: ApiRequest, body: Body | None = None) -> ApiResponse:
        if _gets_newest(request.user, request.source):
            return await super().handle(request, body)
        if not self._streams_lists and request.refusal is None and _streams_list(request):
            refusal = errors.Invalid(
                kind=None, name="", errors=[_NO_WATCH_LIST], kind_name="ListOptions.meta.k8s.io"
            )
            request = replace(request, refusal=refusal)
        return await self._older.handle(request, body)

    def catalogue_for(self, user: User, source: str) -> Catalogue:
        if _gets_newest(user, source):
            return super().catalogue_for(user, source)
        return self._older.catalogue_for(user, source)


def _gets_newest(user: User, source: str) -> bool:
    return not source or bool(user.node_name) or user.name == HOLLOW_NODES


def _streams_list(request: ApiRequest) -> bool:
    if not request.query.get("sendInitialEvents"):
        return False
    return routes.parse(request.method, request.path, request.query).verb == "watch"
