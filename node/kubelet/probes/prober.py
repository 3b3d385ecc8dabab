"""Runs one probe against a container: an HTTP request, TCP connection, command or gRPC call.

Lifecycle hooks have the same form, and are run here too. Nothing is decided here: a result is
success or failure, with a message.
"""

import asyncio
import errno
import os
import re
import socket
import ssl
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import Final
from urllib.parse import urljoin, urlsplit

import grpc
import grpc.aio
from grpc_health.v1 import health_pb2, health_pb2_grpc

from podling.aiokit.sockets.addresses import is_bound_everywhere
from podling.kube import versions
from podling.kube.objects.meta import Object
from podling.node.kubelet.cri.runtime_client import RuntimeCallError, RuntimeClient
from podling.node.kubelet.planning import pod_spec
from podling.node.kubelet.planning.pod_view import Health
from podling.node.kubelet.probes import http_get
from podling.node.kubelet.probes.first_answer import FirstAnswer
from podling.node.listen_records import ListenRecords
from podling.node.network.kernel import listening_sockets
from podling.node.pause_record import PauseRecord
from podling.traffic.ports.low_ports import actual_port

_LOCAL_PORT: Final = re.compile(r"(?:localhost|127\.0\.0\.1)(?:[:/ ]| -p ?)(\d{1,5})\b")
REDIRECTS: Final = 10
OUTPUT_LIMIT: Final = 10 * 1024
"""The most bytes of a command's output that are shown."""


@dataclass(frozen=True, slots=True)
class Answer:
    """The result of one probe or hook."""

    success: bool
    output: str
    errored: bool = False
    """Whether the probe could not be made, which says nothing about the container's health."""
    warning: bool = False
    """Whether the success is doubtful, because a redirect was not followed."""
    refused: bool = False
    """Whether nothing listens on the port."""
    unportable: str = ""
    """Why this success would be none on Kubernetes."""


@dataclass(frozen=True, slots=True)
class Target:
    """The container that is probed."""

    container_id: str
    spec: Object
    """The container's spec, which is used to resolve named ports."""
    address: str
    """The pod's address."""
    pod: str = ""
    """The pod's UID, by which a probe learns of its pauses."""


class Prober:
    """Runs probes and lifecycle hooks."""

    def __init__(
        self,
        runtime: RuntimeClient,
        listeners: ListenRecords | None = None,
        pauses: PauseRecord | None = None,
    ) -> None:
        self._runtime = runtime
        self._listeners = listeners
        self._pauses = pauses

    def dictated(self, container_id: str, changed: Callable[[], None]) -> Health | None:
        """Return the health of a simulated container, and call `changed` when it changes.

        The health of a real container is None, because its probes decide.
        """
        return None

    async def ask(self, question: Object, target: Target, timeout: float) -> Answer:
        """Run a probe against `target`, again if a pause of its pod made it fail. Never raises."""
        attempt = partial(self._ask_once, question, target, timeout)
        if self._pauses is None:
            return await attempt()
        return await self._pauses.undisturbed(target.pod, attempt, lambda answer: answer.success)

    async def _ask_once(self, question: Object, target: Target, timeout: float) -> Answer:
        try:
            if "httpGet" in question:
                return await _http(question["httpGet"], target, timeout)
            async with asyncio.timeout(timeout):
                if "exec" in question:
                    return await self._execute(question["exec"], target, timeout)
                for kind, call in (("tcpSocket", _tcp), ("grpc", _grpc)):
                    if kind in question:
                        return await call(question[kind], target)
        except TimeoutError:
            return Answer(False, f"no response within {timeout:g}s")
        except RuntimeCallError as error:
            is_late = error.code is grpc.StatusCode.DEADLINE_EXCEEDED
            return Answer(False, str(error), errored=not is_late)
        except (OSError, ValueError) as error:  # Such as a port without a number.
            return Answer(False, str(error), errored=True)
        except grpc.aio.AioRpcError as error:
            return Answer(False, f"{error.code().name}: {error.details()}")
        return Answer(False, "a probe must be one of exec, httpGet, tcpSocket and grpc")

    async def ask_first(self, first: FirstAnswer, probe: Object, target: Target) -> Answer:
        """Send the first request to the port of a `tcpSocket` probe that has just succeeded."""
        failure = await first.failure(*_tcp_address(probe["tcpSocket"], target))
        return Answer(not failure, failure)

    async def run_hook(self, question: Object, target: Target, timeout: float) -> Answer:
        """Run a lifecycle hook, for which any HTTP response is a success. Never raises."""
        if "exec" in question:
            return await self._ask_once(question, target, timeout)
        if "sleep" in question:
            await asyncio.sleep(min(timeout, question["sleep"].get("seconds", 0)))
            return Answer(True, "")
        if "httpGet" not in question:
            return Answer(False, "a hook must be one of exec, httpGet and sleep")
        try:
            await _http_hook(question["httpGet"], target, timeout)
        except (OSError, ValueError) as error:
            return Answer(False, str(error) or f"no response within {timeout:g}s")
        return Answer(True, "")

    async def if_own(self, answer: Answer, probe: Object, target: Target) -> Answer:
        """Turn a probe's success into a failure if it was not the pod that answered."""
        called = _called_ports(probe, target.spec) if answer.success else []
        ports = {actual_port(target.address, port) for port in called}
        if "exec" not in probe and any(self._is_private(target.address, port) for port in ports):
            return replace(answer, unportable=f"port {called[0]} listens only on localhost")
        if not ports or not all(is_bound_everywhere(port, socket.SOCK_STREAM) for port in ports):
            return answer
        try:
            foreign = await self._runtime.foreign_ports(target.container_id)
        except RuntimeCallError as error:
            return Answer(False, str(error), errored=True)
        text = f"another pod or a program of the machine answers on port {min(ports)}"
        return Answer(False, text) if ports.issubset(foreign) else answer

    def _is_private(self, address: str, port: int) -> bool:
        """Whether a pod's only server on a port asked for localhost, and got the pod's address."""
        if not self._listeners or not (inode := self._listeners.on_localhost(address, port)):
            return False
        sockets = listening_sockets.list_listeners()
        return {each[3] for each in sockets if each[:3] == (address, port, "TCP")} == {inode}

    async def _execute(self, action: Object, target: Target, timeout: float) -> Answer:
        command = action.get("command") or []
        code, output = await self._runtime.execute(target.container_id, command, timeout)
        text = output[:OUTPUT_LIMIT].decode(errors="replace")
        return Answer(code == 0, text if code == 0 or text else f"exit code {code}")


async def _http(action: Object, target: Target, timeout: float) -> Answer:
    url = http_url(action, target)
    try:
        response = await _follow(url, _headers(action, "probe"), timeout, is_probe=True)
    except TimeoutError:
        raise
    except (ssl.SSLError, ConnectionResetError, ValueError) as error:
        return Answer(False, f'Get "{url}": {error}')
    except OSError as error:
        return _refused(urlsplit(url).netloc, error)
    if not 200 <= response.status < 400:
        text = f"HTTP probe failed with statuscode: {response.status}"
        return Answer(False, text, errored=response.body is None)
    if response.body is None:
        return Answer(True, "", unportable="the body of a probe's response is incomplete")
    text = response.body.decode(errors="replace")
    if response.status >= 300:
        return Answer(True, f"Probe terminated redirects, Response body: {text}", warning=True)
    return Answer(True, text)


async def _http_hook(action: Object, target: Target, timeout: float) -> None:
    url = http_url(action, target)
    headers = _headers(action, "lifecycle")
    try:
        await _follow(url, headers, timeout, is_probe=False)
    except ssl.SSLError as error:
        if error.reason not in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE"):
            raise
        # The server speaks plain HTTP. Kubernetes once ignored a hook's scheme, so it allows that.
        headers.pop("Authorization", None)
        await _follow(url.replace("https:", "http:", 1), headers, timeout, is_probe=False)


async def _follow(
    url: str, headers: http_get.Headers, timeout: float, *, is_probe: bool
) -> http_get.Response:
    """Make a request, and follow redirects on the same host. Raises OSError and ValueError."""
    deadline = asyncio.get_running_loop().time() + timeout
    last = {"Connection": ["close"]} if is_probe else {"Accept-Encoding": ["gzip"]}
    referer: http_get.Headers = {}
    for _ in range(REDIRECTS):
        sent = dict(sorted((referer | headers).items())) | last | headers
        response = await http_get.get(url, sent, deadline)
        following = urljoin(url, response.location)
        is_redirect = response.location and response.status in (301, 302, 303, 307, 308)
        if not is_redirect or urlsplit(following).hostname != urlsplit(url).hostname:
            return response
        referer = {"Referer": [url]}
        url = following
    raise ValueError(f"stopped after {REDIRECTS} redirects")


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
    port = pod_spec.port_number(target.spec, action["port"])
    # The request translates the port again, because a redirect may name either number.
    if actual_port(host, actual := actual_port(host, port)) == actual:
        port = actual
    path = action.get("path") or "/"
    separator = "" if path.startswith("/") else "/"
    return f"{action.get('scheme', 'HTTP').lower()}://{host}:{port}{separator}{path}"


def _headers(action: Object, purpose: str) -> http_get.Headers:
    """Return the headers of an `httpGet`. An empty value removes a default one."""
    given: http_get.Headers = {}
    for each in action.get("httpHeaders") or ():
        name = "-".join(map(str.capitalize, each["name"].split("-")))
        given.setdefault(name, []).append(each.get("value", ""))
    defaults = {"User-Agent": [f"kube-{purpose}/1.{versions.NEWEST}"], "Accept": ["*/*"]}
    removed = {name for name in ("Host", *defaults) if given.get(name) == [""]}
    return {name: values for name, values in (defaults | given).items() if name not in removed}


def _tcp_address(action: Object, target: Target) -> tuple[str, int]:
    host = action.get("host") or target.address
    return host, actual_port(host, pod_spec.port_number(target.spec, action["port"]))


async def _tcp(action: Object, target: Target) -> Answer:
    host, port = _tcp_address(action, target)
    try:
        _, writer = await asyncio.open_connection(host, port)
    except OSError as error:
        return _refused(f"{host}:{port}", error)
    writer.close()
    return Answer(True, "")


def _refused(address: str, error: OSError) -> Answer:
    """Return a failed result with the operating system's error text, which people search for."""
    known = error.errno is not None and error.errno > 0
    reason = os.strerror(error.errno or 0).lower() if known else str(error)
    refused = error.errno == errno.ECONNREFUSED
    return Answer(False, f"dial tcp {address}: connect: {reason}", refused=refused)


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
