"""Counts clients' calls by method and outcome, and the bytes that they sent and received.

These are plain numbers, so that counting adds almost nothing to a call. `metrics` exports them.
"""

import asyncio
from collections import Counter

from podling.aiokit.rpc.framing import RpcError
from podling.controlplane.store.errors import StoreError

OK = "OK"
CANCELLED = "CANCELLED"
UNKNOWN = "UNKNOWN"
_KINDS = {
    (False, False): "unary",
    (False, True): "server_stream",
    (True, False): "client_stream",
    (True, True): "bidi_stream",
}


class MethodCalls:
    """The call counters of one gRPC method."""

    __slots__ = ("failures", "kind", "method", "service", "started", "succeeded")

    def __init__(self, path: str, *, streams_in: bool, streams_out: bool) -> None:
        """`path` is `/package.Service/Method`."""
        self.service, _, self.method = path.removeprefix("/").partition("/")
        self.kind = _KINDS[streams_in, streams_out]
        """The gRPC type as Prometheus labels it, such as `unary` or `bidi_stream`."""
        self.started = 0
        self.succeeded = 0
        self.failures: Counter[str] = Counter()
        """The number of failed calls, by the name of their gRPC status code."""

    def failed(self, error: BaseException) -> None:
        """Count a call that failed with this error."""
        if isinstance(error, StoreError | RpcError):
            self.failures[error.status] += 1
        elif isinstance(error, asyncio.CancelledError):
            self.failures[CANCELLED] += 1
        else:
            self.failures[UNKNOWN] += 1


class ClientCalls:
    """The call counters of all listeners of one member."""

    __slots__ = ("methods", "received_bytes", "sent_bytes")

    def __init__(self) -> None:
        self.methods: dict[str, MethodCalls] = {}
        """The counters of each method, by path."""
        self.received_bytes = 0
        """Total bytes of the received messages, excluding transport overhead."""
        self.sent_bytes = 0

    def of(self, path: str, *, streams_in: bool, streams_out: bool) -> MethodCalls:
        """Return a method's counters. Call this once, when the method is bound."""
        known = self.methods.get(path)
        if known is None:
            known = MethodCalls(path, streams_in=streams_in, streams_out=streams_out)
            self.methods[path] = known
        return known
