"""Runs one probe against a container: an HTTP request, TCP connection, command or gRPC call.

Lifecycle hooks have the same form, and are run here too. Nothing is decided here: a result is
success or failure, with a message.
"""

import asyncio
import errno
import os
import re
import socket
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final
from urllib.parse import urljoin, urlsplit

import aiohttp
import grpc
import grpc.aio
from grpc_health.v1 import health_pb2, health_pb2_grpc

from podling.aiokit.addresses import is_bound_everywhere
from podling.aiokit.low_ports import actual_port
from podling.aiokit.tls_contexts import unverified_context
from podling.kube import versions
from podling.kube.objects.meta import Object
from podling.node.kubelet.cri.runtime_client import RuntimeCallError, RuntimeClient
from podling.node.kubelet.planning import pod_spec
from podling.node.kubelet.planning.pod_view import Health

USER_AGENT: Final = f"kube-probe/1.{versions.NEWEST}"
DEFAULT_HEADERS: Final = {"User-Agent": USER_AGENT, "Accept": "*/*", "Accept-Encoding": ""}
_LOCAL_PORT: Final = re.compile(r"(?:localhost|127\.0\.0\.1)(?:[:/ ]| -p ?)(\d{1,5})\b")
REDIRECTS: Final = 10
OUTPUT_LIMIT: Final = 10 * 1024
"""The most bytes of a response body or command output that are read and shown."""


@dataclass(frozen=True, slots=True)
class Answer:
    """The result of one probe or hook."""

    success: bool
    output: str
    errored: bool = False
    """Whether the runtime failed, which says nothing about the container's health."""
    responded: bool = False
    """Whether an HTTP server responded with an error status, which is enough for a hook."""
    warning: bool = False
    """Whether the success is doubtful, because the response was a redirect to another host."""
    refused: bool = False
    """Whether nothing listens on the port."""


@dataclass(frozen=True, slots=True)
class Target:
    """The container that is probed."""

    container_id: str
    spec: Object
    """The container's spec, which is used to resolve named ports."""
    address: str
    """The pod's address."""


class Prober:
    """The component that runs probes and lifecycle hooks, with a shared HTTP session."""

    name = "prober"

    def __init__(self, runtime: RuntimeClient) -> None:
        self._runtime = runtime
        self._session: aiohttp.ClientSession | None = None

    async def start(self) -> None:
        # Certificates are not checked, as upstream: the probe is whether the server answers.
        connector = aiohttp.TCPConnector(ssl=unverified_context(), limit=0, force_close=True)
        self._session = aiohttp.ClientSession(
            connector=connector, auto_decompress=False, cookie_jar=aiohttp.DummyCookieJar()
        )

    async def stop(self) -> None:
        if self._session is not None:
            await self._session.close()

    def dictated(self, container_id: str, changed: Callable[[], None]) -> Health | None:
        """Return the health of a simulated container, and call `changed` when it changes.

        The health of a real container is None, because its probes decide.
        """
        return None

    async def ask(self, question: Object, target: Target, timeout: float) -> Answer:
        """Run a probe or hook handler, `question`, against `target`. Never raises."""
        try:
            async with asyncio.timeout(timeout):
                if "exec" in question:
                    return await self._execute(question["exec"], target, timeout)
                for kind, call in (("httpGet", self._http), ("tcpSocket", _tcp), ("grpc", _grpc)):
                    if kind in question:
                        return await call(question[kind], target)
                if "sleep" in question:
                    await asyncio.sleep(question["sleep"].get("seconds", 0))
                    return Answer(True, "")
        except TimeoutError:
            return Answer(False, f"no response within {timeout:g}s")
        except aiohttp.ClientConnectorError as error:
            return _refused(error.host, error.port, error.os_error)
        except RuntimeCallError as error:
            return Answer(False, str(error), errored=error.code is grpc.StatusCode.UNAVAILABLE)
        except (OSError, ValueError, aiohttp.ClientError) as error:
            return Answer(False, str(error) or type(error).__name__)
        except grpc.aio.AioRpcError as error:
            return Answer(False, f"{error.code().name}: {error.details()}")
        return Answer(False, "a probe must be one of exec, httpGet, tcpSocket and grpc")

    async def if_own(self, answer: Answer, probe: Object, target: Target) -> Answer:
        """Turn a probe's success into a failure if it was not the pod that answered."""
        called = _called_ports(probe, target.spec) if answer.success else []
        ports = {actual_port(target.address, port) for port in called}
        if not ports or not all(is_bound_everywhere(port, socket.SOCK_STREAM) for port in ports):
            return answer
        try:
            foreign = await self._runtime.foreign_ports(target.container_id)
        except RuntimeCallError as error:
            return Answer(False, str(error), errored=True)
        text = f"another pod or a program of the machine answers on port {min(ports)}"
        return Answer(False, text) if ports.issubset(foreign) else answer

    async def _execute(self, action: Object, target: Target, timeout: float) -> Answer:
        command = action.get("command") or []
        code, output = await self._runtime.execute(target.container_id, command, timeout)
        text = output[:OUTPUT_LIMIT].decode(errors="replace")
        return Answer(code == 0, text if code == 0 or text else f"exit code {code}")

    async def _http(self, action: Object, target: Target) -> Answer:
        if self._session is None:
            raise ValueError("the prober has not been started")
        url = http_url(action, target)
        headers, omitted = _headers(action)
        for _ in range(REDIRECTS):
            async with self._session.get(
                url, headers=headers, skip_auto_headers=omitted, allow_redirects=False
            ) as response:
                body = await response.content.read(OUTPUT_LIMIT)
            if not 200 <= response.status < 400:
                return Answer(
                    False, f"HTTP probe failed with statuscode: {response.status}", responded=True
                )
            location = response.headers.get("Location") if response.status >= 300 else None
            text = body.decode(errors="replace")
            if not location:
                return Answer(True, text)
            if urlsplit(urljoin(url, location)).hostname != urlsplit(url).hostname:
                text = f"Probe terminated redirects, Response body: {text}"
                return Answer(True, text, warning=True)
            url = urljoin(url, location)
        return Answer(False, f"stopped after {REDIRECTS} redirects")


def _called_ports(probe: Object, spec: Object) -> list[int]:
    """Return the ports of the pod, of which a probe calls at least one.

    A command is taken to call the ports of localhost that it names, or else the container's.
    """
    if action := probe.get("httpGet") or probe.get("tcpSocket") or probe.get("grpc"):
        return [] if action.get("host") else [pod_spec.port_number(spec, action["port"])]
    named = map(int, _LOCAL_PORT.findall(" ".join(probe["exec"].get("command") or ())))
    declared = [each["containerPort"] for each in spec.get("ports") or ()]
    return [port for port in named if port < 65536] or declared


def http_url(action: Object, target: Target) -> str:
    """The URL of an `httpGet`; ValueError if its port has no number."""
    host = action.get("host") or target.address
    host = f"[{host}]" if ":" in host else host
    port = actual_port(host, pod_spec.port_number(target.spec, action["port"]))
    path = action.get("path") or "/"
    separator = "" if path.startswith("/") else "/"
    return f"{action.get('scheme', 'HTTP').lower()}://{host}:{port}{separator}{path}"


def _headers(action: Object) -> tuple[list[tuple[str, str]], list[str]]:
    """Return the headers of an `httpGet` to send, and those to omit because their value is
    empty.
    """
    headers = [
        (each["name"].title(), each.get("value", "")) for each in action.get("httpHeaders") or []
    ]
    headers += [default for default in DEFAULT_HEADERS.items() if default[0] not in dict(headers)]
    return [each for each in headers if each[1]], [name for name, value in headers if not value]


async def _tcp(action: Object, target: Target) -> Answer:
    host = action.get("host") or target.address
    port = actual_port(host, pod_spec.port_number(target.spec, action["port"]))
    try:
        _, writer = await asyncio.open_connection(host, port)
    except OSError as error:
        return _refused(host, port, error)
    writer.close()
    return Answer(True, "")


def _refused(host: str, port: int | None, error: OSError) -> Answer:
    """Return a failed result with the operating system's error text, which people search for."""
    known = error.errno is not None and error.errno > 0
    reason = os.strerror(error.errno or 0).lower() if known else str(error)
    refused = error.errno == errno.ECONNREFUSED
    return Answer(False, f"dial tcp {host}:{port}: connect: {reason}", refused=refused)


async def _grpc(action: Object, target: Target) -> Answer:
    request = health_pb2.HealthCheckRequest(service=action.get("service") or "")
    host = f"[{target.address}]" if ":" in target.address else target.address
    # Neither through the node's HTTP proxy, nor with the back-off of an earlier probe's channel.
    options = [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
    port = actual_port(target.address, action["port"])
    async with grpc.aio.insecure_channel(f"{host}:{port}", options) as channel:
        answer = await health_pb2_grpc.HealthStub(channel).Check(request)
    serving = answer.status == health_pb2.HealthCheckResponse.SERVING
    status = answer.ServingStatus.Name(answer.status)
    return Answer(serving, "" if serving else f'service unhealthy (responded with "{status}")')
