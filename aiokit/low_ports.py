"""Ports below 1024 for an ordinary user, who may not bind them.

At the loopback addresses of pods and Services such a port is 10000 higher: 80 is at 10080. Every
part of Podling that binds or connects there translates, so manifests and programs still say 80.
"""

import functools
import socket

PRIVILEGED_BELOW = 1024
HIGH_PORT_OFFSET = 10_000


def is_cluster_loopback(address: str) -> bool:
    """Whether it can be of a cluster in loopback mode; 127.0.0.0/16 is the machine's."""
    return address.startswith("127.") and not address.startswith("127.0.")


def actual_port(address: str, port: int) -> int:
    """Where `port` of `address` really is."""
    if 0 < port < PRIVILEGED_BELOW and is_cluster_loopback(address) and _is_denied(port):
        return port + HIGH_PORT_OFFSET
    return port


@functools.cache
def _is_denied(port: int) -> bool:
    with socket.socket() as trial:
        trial.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            trial.bind(("127.0.0.1", port))
        except OSError as error:
            return isinstance(error, PermissionError)
    return False
