"""Serves Podling's own paths for tests, such as `/podling/v1/clock`, to administrators only.

The program that assembles a server registers a handler under each name that it offers.
"""

from collections.abc import Awaitable, Callable
from functools import cache
from typing import Final, TypeVar

import msgspec
from msgspec.structs import replace

from podling.controlplane.apiserver.access_control import AccessControl
from podling.controlplane.apiserver.authorization.authz import Attributes
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse, Body
from podling.kube.objects import errors

PREFIX: Final = "/podling/v1/"

T = TypeVar("T")

#: Handles a request whose body has been read. The second argument is the path below its name.
Control = Callable[[ApiRequest, str], Awaitable[ApiResponse]]


class Controls:
    """Dispatches the requests below `PREFIX` by the next segment of their path."""

    def __init__(self, access: AccessControl) -> None:
        self._access = access
        self.handlers: dict[str, Control] = {}

    def on_first_use(self, name: str, build: Callable[[], Control]) -> None:
        """Register a handler whose code is not loaded until then. `build` may raise ApiError."""
        built = cache(build)
        self.handlers[name] = lambda request, path: built()(request, path)

    async def handle(self, request: ApiRequest, body: Body | None) -> ApiResponse:
        # These paths can change every object, so the right to use a URL is not enough.
        await self._access.authorize(
            Attributes(request.user, "*", is_resource=True, group="*", resource="*")
        )
        name, _, rest = request.path.removeprefix(PREFIX).strip("/").partition("/")
        if name not in self.handlers:
            raise not_found(f"this cluster does not offer {PREFIX}{name}")
        if body is not None and request.method in ("POST", "PUT"):
            request = replace(request, body=await body.read())
        return await self.handlers[name](request, rest)


def decode(request: ApiRequest, expected: type[T]) -> T:
    """Return the JSON body of a request, where an empty one means `{}`. Raises BadRequest."""
    try:
        return msgspec.json.decode(request.body or b"{}", type=expected)
    except msgspec.DecodeError as error:
        raise errors.BadRequest(f"the request body is not valid: {error}") from None


def not_found(text: str) -> errors.ApiError:
    """Return the error for a path that names no object of Kubernetes."""
    return errors.ApiError(text, code=errors.NotFound.CODE, reason=errors.NotFound.REASON)
