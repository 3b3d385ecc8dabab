"""The limits of the HTTP proxy on one node. `docs/reference/ingress.md` has the same values."""

import resource
from dataclasses import dataclass

HEAD_BYTES = 64 << 10
"""The size of a request's or a response's first line and headers, and of its trailers."""
HEADERS = 256
BUFFER_BYTES = 64 << 10
"""The unsent bytes of a body beyond which its sender is paused. A body up to this size can be sent
again.
"""
UPLOAD_BYTES = 8 << 20
"""The size up to which a body without a length is collected, and sent with one."""
UPLOADS_BYTES = 64 << 20
"""The same for all such bodies together."""
INTERIM_RESPONSES = 16
"""The responses with a status below 200 that are passed on for one request."""
PIPELINED = 32
"""The HTTP/1.1 requests that may wait on one connection."""
STREAMS = 100
"""The concurrent requests on one HTTP/2 connection."""
STREAM_WINDOW = 128 << 10
STREAM_WINDOW_MAX = 8 << 20
"""The size to which the window of a fast upload grows."""
WINDOWS_BYTES = 64 << 20
"""What all windows together may grow by."""
HOPS = 8
"""The times that a request may pass this proxy before it counts as looping."""


@dataclass(frozen=True, slots=True)
class Limits:
    """The limits that concern whole connections. Times are in seconds."""

    connections: int = 10_000
    """Open client connections. At the limit, a new one replaces one that has no request."""
    requests: int = 10_000
    """Requests in progress, beyond which the status is 503. One route gets at most three quarters
    of those that the others leave free.
    """
    head: float = 30.0
    """For the TLS handshake, and for the headers of a request."""
    stall: float = 60.0
    """For which a client may pause in an HTTP/1.1 request body, or not read its response."""
    upload: float = 10.0
    """For which a body without a length may pause before it is streamed."""
    mesh_upload: float = 0.25
    """After which such a body is streamed in the mesh, whether it pauses or not."""
    hold: float = 30.0
    """For which a request may wait for a pod that replaces another."""
    held_requests: int = 1000
    """The requests of one route that may wait so."""
    held_bytes: int = 64 << 20
    """The size of all those requests. One route gets at most half of what the others leave free."""
    half_closed: float = 60.0
    """For which a client that has closed its side may wait for a response to begin."""
    keep_alive: float = 75.0
    """For which a client's connection is kept without a request."""
    linger: float = 2.0
    """For which a closing connection is still read, so that no reset destroys its response."""
    pooled: float = 30.0
    """For which an unused connection to an endpoint is kept."""
    sweep: float = 1.0
    """Between the checks of all these times."""


def for_this_process() -> Limits:
    """Return the default limits, lowered so that the proxy leaves most file descriptors free."""
    share = resource.getrlimit(resource.RLIMIT_NOFILE)[0] // 8
    return Limits(min(Limits().connections, share), min(Limits().requests, share))
