"""What is left of the internal modules whose job no longer exists. Their old paths lead here."""

import os
from collections.abc import Mapping, MutableMapping
from typing import Any

# These were in `inactive`, which listed the kinds that nothing acted on.
REASONS: Mapping[object, str] = {}


def warning(kind: object) -> str:
    """Return no warning, because something acts on every kind."""
    return ""


# These were in `grpc_engine`, which chose how the gRPC library waits for its sockets.
def choose(variables: MutableMapping[str, str] = os.environ) -> None:
    """Leave the choice to the library."""


def environment() -> Mapping[str, str]:
    """Return the environment for a new process, which needs no change."""
    return dict(os.environ)


# These were in `descriptors`, which gave special numbers to the UDP sockets of pods.
def create(call: Any, *, lend: bool) -> int | None:
    """Carry out a `socket` call if the socket is to be lent, or else leave it to the kernel."""
    from podling.node.runtime.shim.sockets.lent_sockets import LENT  # It needs Linux.

    return LENT.create(call) if lend else None


def duplicate(call: object, own: object) -> None:
    """Leave a `dup` call to the kernel."""
