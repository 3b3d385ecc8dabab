"""Serves a pod's `/exec`, `/attach` and `/portforward` by tunneling to its kubelet.

The kubelet responds to the client's upgrade, and this server relays the bytes without parsing them.
So any protocol that both ends support works: WebSocket or SPDY.
"""

import asyncio
import re
from collections.abc import Mapping
from http import HTTPStatus
from urllib.parse import parse_qs, quote, urlencode

from podling.controlplane.apiserver.registry.registry import Registry
from podling.controlplane.apiserver.request.messages import ApiResponse
from podling.controlplane.apiserver.request.routes import is_true
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.rest.handlers import connect_admission, logs
from podling.controlplane.apiserver.rest.handlers.logs import NodeStreams
from podling.controlplane.apiserver.rest.objects import ObjectRequest
from podling.controlplane.apiserver.storage import encoded
from podling.kube.kinds import POD
from podling.kube.objects import errors
from podling.kube.objects.meta import Object
from podling.traffic import http_upgrade
from podling.traffic.http_upgrade import Connection, Upgrade, UpgradeError

SUBRESOURCES = frozenset({"attach", "exec", "portforward"})
_PORT = re.compile(r"[0-9]{1,5}")


class RestStreams:
    """Implements the exec, attach and portforward subresources."""

    def __init__(self, registry: Registry, nodes: NodeStreams, node_resource: Resource) -> None:
        """`node_resource` is the resource record of Nodes."""
        self._registry = registry
        self._nodes = nodes
        self._node_resource = node_resource

    async def open(self, request: ObjectRequest) -> ApiResponse:
        """Admit the request and connect the client to the pod's kubelet. Raises ApiError."""
        http = request.http
        query = read_query(http.raw_query, http.headers.get("upgrade", ""))
        fields = option_fields(request.route.subresource, query)
        warnings = await connect_admission.admit(
            self._registry, http, request.route, request.resource, fields
        )
        if fields != option_fields(request.route.subresource, query):
            changed = {name: _parameter(name, value) for name, value in fields.items()}
            query = {name: values for name, values in changed.items() if values}
        if not http_upgrade.is_upgrade(http.headers):
            raise errors.BadRequest("Upgrade request required")
        pod = encoded.load(
            POD, await self._registry.get(request.hub, request.namespace, request.name)
        )
        target = node_target(request.route.subresource, pod, query)
        address = await logs.address_of(self._registry, self._node_resource, pod)
        headers = http_upgrade.passed(http.headers)
        try:
            upgrade = await self._nodes.upgrade(http.method, address, target, headers)
        except UpgradeError as error:
            raise logs.unreachable(address, error) from error
        if not upgrade.accepted:
            upgrade.connection.writer.close()
            raise logs.refusal(upgrade.status, upgrade.body)
        return connect_admission.with_warnings(joined(upgrade), warnings)


def joined(upgrade: Upgrade) -> ApiResponse:
    """Return the 101 response that tunnels a client to the backend that accepted its upgrade."""

    async def tunnel(client: Connection) -> None:
        try:
            await http_upgrade.relay(client, upgrade.connection)
        except asyncio.CancelledError:
            # An orderly close would wait for a backend that may neither read nor stop writing.
            upgrade.connection.writer.transport.abort()
            raise

    return ApiResponse(HTTPStatus.SWITCHING_PROTOCOLS, headers=upgrade.headers, tunnel=tunnel)


def read_query(raw_query: str, protocol: str) -> dict[str, list[str]]:
    """Parse the query of a request for an upgrade to `protocol`.

    client-go leaves out the flags that are false. Over SPDY it opens only the streams that it has
    named, so the node would wait in vain for one that is added by default.
    """
    query = parse_qs(raw_query, keep_blank_values=True)
    if protocol.upper().startswith("SPDY/") and query.keys() & {"stdin", "stdout", "stderr"}:
        return {"stdout": ["false"], "stderr": ["false"]} | query
    return query


def option_fields(subresource: str, query: Mapping[str, list[str]]) -> Object:
    """Return the fields of the PodExecOptions, PodAttachOptions or PodPortForwardOptions."""
    if subresource == "portforward":
        return {"ports": [int(port) for port in _ports(query) if _PORT.fullmatch(port)]}
    return {
        **{name: _flag(query, name, "false") for name in ("stdin", "tty")},
        **{name: _flag(query, name, "true") for name in ("stdout", "stderr")},
        "container": query.get("container", [""])[0],
        "command": query.get("command") if subresource == "exec" else None,
    }


def node_target(subresource: str, pod: Object, query: Mapping[str, list[str]]) -> str:
    """Return the path and query of the request to the kubelet. Raises errors.BadRequest."""
    metadata = pod["metadata"]
    place = f"{quote(metadata['namespace'])}/{quote(metadata['name'])}"
    if subresource == "portforward":
        return _path(f"/portForward/{place}", [("port", port) for port in _ports(query)])
    stdin, tty = _flag(query, "stdin", "false"), _flag(query, "tty", "false")
    stdout, stderr = _flag(query, "stdout", "true"), _flag(query, "stderr", "true") and not tty
    if not (stdin or stdout or stderr):
        raise errors.BadRequest("you must specify at least one of stdin, stdout, stderr")
    container = logs.choose_container(pod, query.get("container", [""])[0])
    flags = {"input": stdin, "output": stdout, "error": stderr, "tty": tty}
    parameters = [(name, "1") for name, is_set in flags.items() if is_set]
    if subresource == "exec":
        command = [("command", word) for word in query.get("command", [])]
        if not command:
            raise errors.BadRequest("you must specify a command to execute")
        parameters += command
    return _path(f"/{subresource}/{place}/{quote(container)}", parameters)


def _parameter(name: str, value: object) -> list[str]:
    """Return the values of the query parameter for an option that admission may have changed."""
    if isinstance(value, list):
        return list(map(str, value))
    if name in ("stdin", "stdout", "stderr", "tty"):
        return [str(bool(value))]
    return [str(value)] if value else []


def _ports(query: Mapping[str, list[str]]) -> list[str]:
    return [port for value in query.get("ports", []) for port in value.split(",")]


def _path(path: str, parameters: list[tuple[str, str]]) -> str:
    return f"{path}?{urlencode(parameters)}" if parameters else path


def _flag(query: Mapping[str, list[str]], name: str, default: str) -> bool:
    return is_true(query.get(name, [default])[0])
