"""Serves Podling's own paths, such as `/podling/v1/clock`.

`podling.controls.table` has the table of these paths. All but those of projects are for
tests, and for administrators only.
"""

import re
from collections.abc import Awaitable, Callable, Mapping
from typing import Final

import msgspec
from msgspec.structs import replace

from podling.aiokit.concurrency.on_demand import Lazy
from podling.controlplane.apiserver.access_control import AccessControl
from podling.controlplane.apiserver.authorization.authz import Attributes
from podling.controlplane.apiserver.hook import Hook
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse, Body
from podling.controlplane.apiserver.users import User
from podling.kube.objects import errors, project_code

PREFIX: Final = "/podling/v1/"


#: Handles a request whose body has been read. The second argument is the path below its name.
Control = Callable[[ApiRequest, str], Awaitable[ApiResponse]]
#: The controls by their names. Loading one may raise ApiError.
ControlPaths = Mapping[str, Lazy[Control]]


class Controls:
    """Dispatches the requests below `PREFIX` by the next segment of their path."""

    def __init__(self, access: AccessControl, paths: Hook[ControlPaths]) -> None:
        self._access = access
        self._paths = paths

    async def handle(self, request: ApiRequest, body: Body | None) -> ApiResponse:
        name, _, rest = request.path.removeprefix(PREFIX).strip("/").partition("/")
        await self._access.authorize(
            _for_project(request, *f"{rest}/".split("/")[:2])
            if name == project_code.CONTROL
            else everything(request.user)
        )
        paths = self._paths.attached or {}
        if name not in paths:
            raise not_found(f"this cluster does not offer {PREFIX}{name}")
        if body is not None and request.method in ("POST", "PUT"):
            request = replace(request, body=await body.read())
        control = paths[name].get()
        return await control(request, rest)


def everything(user: User) -> Attributes:
    """The controls for tests can change every object, so the right to use a URL is not enough."""
    return Attributes(user, "*", is_resource=True, group="*", resource="*")


def _for_project(request: ApiRequest, namespace: str, topic: str) -> Attributes:
    right = project_code.needed(request.method, topic)
    return Attributes(
        request.user,
        right.verb,
        is_resource=True,
        group=right.group,
        resource=right.resource,
        subresource=right.subresource,
        namespace=namespace,
    )


def decode[T](request: ApiRequest, expected: type[T]) -> T:
    """Return the JSON body of a request, where an empty one means `{}`. Raises BadRequest."""
    try:
        return msgspec.json.decode(request.body or b"{}", type=expected)
    except msgspec.DecodeError as error:
        text = f"the request body is not valid: {error}{_choices(expected, str(error))}"
        raise errors.BadRequest(text) from None


def _choices(expected: type[object], message: str) -> str:
    """Return the values of the field that `message` is about, since msgspec does not name them."""
    if about := re.search(r"^Invalid enum value .* - at `\$\.(\w+)(\[\d+\])?`$", message):
        _, types = msgspec.json.schema_components([expected])
        field = types.get(expected.__name__, {}).get("properties", {}).get(about[1], {})
        if values := field.get("items", field).get("enum"):
            return f"; choose from {', '.join(values)}"
    return ""


def not_found(text: str) -> errors.ApiError:
    """Return the error for a path that names no object of Kubernetes."""
    return errors.ApiError(text, code=errors.NotFound.CODE, reason=errors.NotFound.REASON)
