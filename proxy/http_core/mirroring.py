"""Sends a copy of a request to a mirror backend, which never delays or fails the request."""

from collections.abc import Sequence

from podling.proxy.http_core.call import Call, Caller
from podling.proxy.http_core.forwarding import Forwarding
from podling.proxy.http_core.messages import Header, Headers, Peer, Request
from podling.proxy.http_core.replies import Reply
from podling.proxy.http_core.table import Backend, Rule

SECONDS = 30.0
"""Seconds after which a copy is given up."""
LAG_BYTES = 1 << 20
"""The bytes of the body that a mirror may fall behind before its copy is given up."""
_RULE = Rule(name="mirror")


class MirrorCall(Caller):
    """The `Caller` of a copy. It discards the response."""

    rule = _RULE

    def __init__(
        self, forwarding: Forwarding, peer: Peer, backend: Backend, request: Request
    ) -> None:
        self.peer = peer
        self._forwarding = forwarding
        self._lag: int | None = None
        self._call: Call | None = None
        if forwarding.enter(self.rule.name):
            self._timer = forwarding.loop.call_later(SECONDS, self.abort)
            self._call = Call(forwarding, self, backend, request)
            self._call.start()

    def write(self, data: bytes) -> None:
        if self._lag is not None:
            self._lag += len(data)
            if self._lag > LAG_BYTES:
                self.abort()
        if self._call is not None:
            self._call.write(data)

    def end(self, trailers: Sequence[Header]) -> None:
        if self._call is not None:
            self._call.end(trailers)

    def abort(self) -> None:
        call, self._call = self._call, None
        if call is not None:
            self._forwarding.leave(self.rule.name)
            self._timer.cancel()
            call.abort()

    def responded(self, status: int, headers: Headers, length: int) -> None:
        """Do nothing."""

    def response_data(self, data: bytes) -> None:
        """Do nothing."""

    def response_end(self, trailers: Sequence[Header]) -> None:
        self.abort()

    def failed(self, reply: Reply) -> None:
        self.abort()

    def backlog(self, full: bool) -> None:
        self._lag = (self._lag or 0) if full else None
