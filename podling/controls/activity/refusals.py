"""Serves `/podling/v1/refusals`: the refused requests that a client has not got past since."""

from typing import Final

import orjson

from podling.controlplane.apiserver.hook import Hook
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse, json_response
from podling.controlplane.apiserver.request.routes import Route
from podling.controlplane.apiserver.rest.in_flight import READING
from podling.controlplane.apiserver.rest.responses import ResponseObserver
from podling.controls.activity.usage import NOT_RECORDED
from podling.kube.objects import errors
from podling.kube.objects.meta import Object

KEPT_MAX: Final = 1000
FINAL_CODES: Final = (400, 403, 422)
"""Repeating the same request would get these again."""


class Refusals:
    """Records from its construction on, until it has `KEPT_MAX` refusals."""

    def __init__(self, hook: Hook[ResponseObserver]) -> None:
        self._kept: dict[tuple[str, str, str, str, str], Object] = {}
        """By user, resource, namespace, verb and name."""
        hook.attach(self._note)

    async def handle(self, request: ApiRequest, _: str) -> ApiResponse:
        if request.method != "GET":
            raise errors.MethodNotAllowed(verb=request.method.lower())
        user = request.query.get("user")
        return json_response({"items": [e for key, e in self._kept.items() if key[0] == user]})

    def _note(self, request: ApiRequest, route: Route, response: ApiResponse) -> None:
        user = request.user.name
        is_foreign = response.relayed or route.subresource == "proxy"
        if user.startswith(NOT_RECORDED) or "dryRun" in request.query or is_foreign:
            return
        plural = f"{route.resource}.{route.group}".rstrip(".")
        resource = f"{plural}/{route.subresource}".rstrip("/")
        place = user, resource, route.namespace
        code = response.status
        is_exec = route.subresource == "exec"
        verb = "create" if is_exec else route.verb  # A WebSocket begins with a GET.
        if code in FINAL_CODES or (is_exec and code >= 500):
            status = _parsed(response)
            details = status.get("details") or {}
            reasons = [each.get("reason") for each in details.get("causes") or ()]
            if "NamespaceTerminating" not in reasons and len(self._kept) < KEPT_MAX:
                key = (*place, verb, route.name or details.get("name", ""))
                found = self._kept.setdefault(key, {"verb": verb, "resource": resource, "times": 0})
                found.update(code=code, message=status.get("message", ""), times=found["times"] + 1)
        elif code < 400 or code == 404:
            for key in [each for each in self._kept if each[:3] == place]:
                name = route.name or _parsed(response).get("metadata", {}).get("name")
                # What cannot be updated may be replaced instead, but that grants no right.
                is_other_way = verb not in READING and self._kept[key]["code"] != 403
                if key[4] in ("", name) and (key[3] == verb or is_other_way):
                    del self._kept[key]


def _parsed(response: ApiResponse) -> Object:
    try:
        return dict(orjson.loads(response.body))
    except ValueError:
        return {}
