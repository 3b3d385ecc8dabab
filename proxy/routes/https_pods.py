"""Notices a pod that expects HTTPS where a route sends it plain HTTP, and records an Event.

Such a server answers 400, or closes the connection, as others do for many reasons. So a pod that
has done nothing else is offered a TLS handshake, which carries no request.
"""

import asyncio
import contextlib
import socket
import ssl
from collections.abc import Awaitable, Callable, Mapping
from http import HTTPStatus
from typing import Final

from podling.aiokit.concurrency.tasks import TaskSet
from podling.kube.control.event_recorder import WARNING, EventRecorder
from podling.kube.objects import failing_requests, meta
from podling.kube.objects.meta import Object
from podling.proxy.http_core import tls_contexts
from podling.proxy.http_core.balancing import Address
from podling.proxy.http_core.forwarding import Finished
from podling.proxy.http_core.table import BackendTls
from podling.proxy.outcomes import PODS_MAX, REPEAT_SECONDS_MAX
from podling.proxy.routes.failing_pods import route_of

REJECTIONS_MIN: Final = 3
HANDSHAKE_SECONDS: Final = 5.0

type _Port = tuple[str, int]
"""A pod's UID, and a port of it."""


class HttpsPods:
    """An observer of a node's HTTP proxy."""

    def __init__(
        self,
        events: EventRecorder,
        pods: Callable[[str], Mapping[str, Object]],
        dial: Callable[[Address], Awaitable[socket.socket]],
        tasks: TaskSet,
    ) -> None:
        """`pods` returns those of a Service by their addresses."""
        self._events = events
        self._pods = pods
        self._dial = dial
        self._tasks = tasks
        self._rejections: dict[_Port, int | None] = {}
        """None for a port that speaks plain HTTP, or has just been examined."""

    def observe(self, finished: Finished) -> None:
        if finished.target is None or finished.endpoint is None or finished.is_tls:
            return
        if not (pod := self._pods(finished.target.service).get(finished.endpoint[0])):
            return
        port = meta.uid(pod), finished.endpoint[1]
        if (count := self._rejections.get(port, 0)) is None:
            return
        if len(self._rejections) >= PODS_MAX:
            self._rejections.clear()
        rejection = HTTPStatus.BAD_GATEWAY if finished.problem else HTTPStatus.BAD_REQUEST
        if finished.status != rejection:
            self._rejections[port] = count if finished.problem else None
        elif count + 1 < REJECTIONS_MIN:
            self._rejections[port] = count + 1
        else:
            self._rejections[port] = None
            self._tasks.spawn(self._examine(pod, finished.endpoint, finished.route), name="tls")

    async def _examine(self, pod: Object, endpoint: Address, route: str) -> None:
        with contextlib.suppress(OSError):  # A server that is down may tell more later.
            if not await self._shakes_hands(endpoint):
                return
            text = failing_requests.expects_https(endpoint[1], route_of(route))
            self._events.event(pod, WARNING, failing_requests.EXPECTS_HTTPS, text)
        await asyncio.sleep(REPEAT_SECONDS_MAX)
        self._rejections.pop((meta.uid(pod), endpoint[1]), None)

    async def _shakes_hands(self, endpoint: Address) -> bool:
        context = tls_contexts.calling(BackendTls(verify=False), http2=False)
        async with asyncio.timeout(HANDSHAKE_SECONDS):
            try:
                transport, _ = await asyncio.get_running_loop().create_connection(
                    asyncio.Protocol,
                    sock=await self._dial(endpoint),
                    ssl=context,
                    server_hostname="",
                )
            except ssl.SSLError:
                return False
        transport.abort()
        return True
