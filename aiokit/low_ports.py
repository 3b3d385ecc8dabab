"""Maps ports below 1024 to higher ones for a user who is not allowed to bind them.

On the loopback addresses of pods and Services, such a port is shifted up by 10000, so 80 becomes
10080. Every part of Podling that binds or connects there translates, so manifests and programs
still say 80.
"""

import functools
import socket

PRIVILEGED_BELOW = 1024
HIGH_PORT_OFFSET = 10_000


def is_cluster_loopback(address: str) -> bool:
    """Whether a loopback-mode cluster may use this address: 127.0.0.0/8 except the machine's own
    127.0.0.0/16.
    """
    return address.startswith("127.") and not address.startswith("127.0.")


def actual_port(address: str, port: int) -> int:
    """Return the port to really use for `address`: `port`, or the shifted one if it cannot be
    bound.
    """
    if 0 < port < PRIVILEGED_BELOW and is_cluster_loopback(address) and is_denied(port):
        return port + HIGH_PORT_OFFSET
    return port


def listening_port(port: int) -> int:
    """Return the port to listen on, at any address: `port`, or the shifted one if it is denied."""
    return port + HIGH_PORT_OFFSET if 0 < port < PRIVILEGED_BELOW and is_denied(port) else port


@functools.cache
def is_denied(port: int) -> bool:
    """Try a port. The kernel checks the permission before it looks for a conflict."""
    with socket.socket() as trial:
        trial.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            trial.bind(("127.0.0.1", port))
        except OSError as error:
            return isinstance(error, PermissionError)
    return False
