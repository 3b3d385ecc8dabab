"""Describes a finished request as a span."""

from collections.abc import Mapping
from typing import NamedTuple

from podling.proxy.http_core.forwarding import Finished
from podling.proxy.mesh.steering import Caller
from podling.proxy.mesh.trace_context import TraceContext

TEXT_MAX = 256


class Span(NamedTuple):
    service: str
    context: TraceContext
    parent_id: bytes
    name: str
    began: float
    ended: float
    attributes: Mapping[str, str | int]
    error: str | None


def describe(finished: Finished, context: TraceContext, parent_id: bytes, now: float) -> Span:
    """Return the span of a request. It leaves out the query, which often carries a token."""
    request, caller, endpoint = finished.request, finished.peer, finished.endpoint or ("", 0)
    assert isinstance(caller, Caller)
    method, path = _text(request.method), _text(request.target.partition(b"?")[0])
    attributes: dict[str, str | int] = {
        "http.request.method": method,
        "http.response.status_code": finished.status,
        "http.request.resend_count": max(finished.attempts - 1, 0),
        "url.path": path,
        "url.scheme": "http",
        "network.protocol.version": request.version,
        "client.address": caller.address,
        "podling.caller": caller.identity,
        "podling.route": finished.route,
        "podling.backend": finished.target.service if finished.target else "",
        "podling.endpoint": endpoint[0] and f"{endpoint[0]}:{endpoint[1]}",
    }
    failed = finished.status >= 500 or bool(finished.problem)
    return Span(
        caller.service,
        context,
        parent_id,
        path.removeprefix("/") if request.grpc else method,
        now - finished.seconds,
        now,
        attributes,
        finished.problem if failed else None,
    )


def _text(value: bytes) -> str:
    return value[:TEXT_MAX].decode("latin-1")
