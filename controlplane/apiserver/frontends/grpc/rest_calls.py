"""Makes REST requests for the current gRPC caller, so that the two frontends cannot differ."""

from collections.abc import Mapping, Sequence
from urllib.parse import urlencode

import orjson

from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.frontends.grpc.callers import current_caller
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse
from podling.controlplane.apiserver.request.negotiation import JSON
from podling.controlplane.apiserver.users import AUTHENTICATED
from podling.kube.objects import errors
from podling.kube.objects.errors import ApiError


def request(
    method: str,
    path: str,
    query: Sequence[tuple[str, str]] = (),
    body: bytes = b"",
    headers: Mapping[str, str] | None = None,
) -> ApiRequest:
    """Return a request of the current caller. Unless `headers` say otherwise, it uses JSON."""
    caller = current_caller.get()
    return ApiRequest(
        method,
        path,
        dict(reversed(query)),
        {"accept": JSON, "content-type": JSON, "user-agent": caller.agent, **(headers or {})},
        body,
        caller.user,
        caller.impersonated,
        urlencode(query),
        caller.refusal,
        caller.source,
    )


def as_received(method: str) -> ApiRequest:
    """Return the HTTP/2 request in which the current caller has called a gRPC method."""
    return request("POST", method)


async def send(core: ApiCore, sent: ApiRequest) -> ApiResponse:
    """Pass a request to the REST handler, and return its response. Raises ApiError."""
    response = await core.handler.handle(sent)
    if response.status >= 300:
        raise ApiError.from_status(orjson.loads(response.body))
    return response


def require_authenticated(action: str) -> None:
    """Raise errors.Forbidden for an anonymous caller."""
    user = current_caller.get().user
    if AUTHENTICATED not in user.groups:
        raise errors.Forbidden(message=f'User "{user.name}" cannot {action}')
