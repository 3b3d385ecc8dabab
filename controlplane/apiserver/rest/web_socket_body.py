"""A streamed body as messages of a WebSocket: how browsers read a pod's log.

Source: k8s.io/apimachinery `pkg/util/httpstream/wsstream`.
"""

import base64

from aiohttp import WSCloseCode, web

from podling.aiokit.tasks import TaskSet
from podling.controlplane.apiserver.request.messages import Stream

BINARY, BASE64 = "binary.k8s.io", "base64.binary.k8s.io"


async def serve(request: web.BaseRequest, stream: Stream) -> web.StreamResponse | None:
    """Until the body or the client ends; None if the request is no WebSocket handshake."""
    # Checked first: aiohttp logs the client's protocols, with its token, if none is ours.
    offered = request.headers.get("Sec-WebSocket-Protocol", BINARY)
    if {BINARY, BASE64}.isdisjoint(word.strip() for word in offered.split(",")):
        return None
    socket = web.WebSocketResponse(protocols=(BINARY, BASE64), compress=False, max_msg_size=1024)
    if not socket.can_prepare(request):
        return None
    await socket.prepare(request)
    sink = _MessageSink(socket)
    async with TaskSet("web-socket") as tasks:
        tasks.spawn(_ignore_messages(socket), name="read")
        await stream(sink)
    await socket.close(code=sink.close_code)
    return socket


async def _ignore_messages(socket: web.WebSocketResponse) -> None:
    """Reading is what answers pings, and a request to close."""
    async for _ in socket:
        pass


class _MessageSink:
    """Implements Sink, for streams that drain it after each write."""

    def __init__(self, socket: web.WebSocketResponse) -> None:
        self._socket = socket
        self._pending = b""
        self.close_code = WSCloseCode.OK

    @property
    def buffered(self) -> int:
        return len(self._pending)

    def write(self, data: bytes) -> None:
        self._pending += data

    async def drain(self) -> None:
        data, self._pending = self._pending, b""
        if self._socket.ws_protocol == BASE64:
            await self._socket.send_str(base64.b64encode(data).decode())
        else:
            await self._socket.send_bytes(data)

    def abort(self) -> None:
        self.close_code = WSCloseCode.INTERNAL_ERROR
