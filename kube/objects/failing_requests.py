"""The Warning Events by which a node says that a pod is ready, but does not do its work."""

from typing import Final

REASON: Final = "RequestsFailing"
"""Nearly all recent requests through an Ingress or a Gateway to the pod have failed."""
FIRST_FAILED: Final = "FirstRequestsFailed"
"""A node's first requests to the pod have failed, but they are too few for a verdict."""
WORKER_KILLED: Final = "WorkerOOMKilled"
"""The kernel has killed a process for its memory, and its container goes on running."""
RECENT_SECONDS: Final = 600.0
"""An Event that was last seen longer ago no longer counts as current.

A node that has used up its burst of Events about a pod writes only one in five minutes.
"""
EXPECTS_HTTPS: Final = "ExpectsHTTPS"
"""The pod rejects the plain requests of an Ingress or a Gateway, and accepts a TLS handshake."""


def expects_https(port: int, route: str) -> str:
    """Return the message of EXPECTS_HTTPS. `route` is such as "the Ingress shop"."""
    return f"The pod expects HTTPS on port {port}, but {route} sends it plain HTTP"
