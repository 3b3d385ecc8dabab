"""Translates the ports that pods and Services cannot have on their loopback addresses.

A port below 1024 that the user may not bind is shifted up by 10000, so 80 becomes 10080. So is a
port that the machine uses (`moved_ports`). Every part of Podling that binds or connects there
translates, so manifests and programs still say 80.
"""

import functools
import socket
from collections.abc import Collection, Iterable, Iterator
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from podling.traffic.ports.address_ports import AddressPorts

PRIVILEGED_BELOW = 1024
HIGH_PORT_OFFSET = 10_000
ALLOW_WEB_PORTS = (
    "sudo sysctl net.ipv4.ip_unprivileged_port_start=80 | sudo tee /etc/sysctl.d/podling.conf"
)
"""The command with which root lets every user have ports 80 and 443, also after a reboot."""


class Moves(Protocol):
    """What translating needs of `moved_ports.MovedPorts`, which builds on this module."""

    addresses: AddressPorts

    def has_address(self, address: str) -> bool: ...
    def actual(self, address: str, port: int, protocol: str) -> int: ...
    def originals(self, address: str, port: int, protocol: str) -> list[int]: ...
    def separate(self, address: str, port: int, protocol: str, others: Collection[int]) -> None: ...
    def make_room(self, address: str, port: int, protocol: str) -> None: ...
    def hold(self, address: str, real: int, protocol: str, port: int) -> None: ...


moved: Moves | None = None
"""The moved ports of the loopback cluster to which this process belongs. It is set at the start."""


def is_cluster_loopback(address: str) -> bool:
    """Whether a loopback-mode cluster may use this address: 127.0.0.0/8 except the machine's own
    127.0.0.0/16.
    """
    return address.startswith("127.") and not address.startswith("127.0.")


def actual_port(address: str, port: int, protocol: str = "TCP") -> int:
    """Return the port to really bind or call at `address`."""
    return moved_port(address, shifted_port(address, port), protocol)


def moved_port(address: str, port: int, protocol: str = "TCP") -> int:
    """Return `port`, or its substitute if the machine uses it."""
    return port if moved is None else moved.actual(address, port, protocol)


def original_ports(address: str, port: int, protocol: str) -> list[int]:
    """Return the other ports for which `moved_port` returns `port`."""
    return [] if moved is None else moved.originals(address, port, protocol)


def asked_port(address: str, port: int, protocol: str) -> int:
    """Return the port that the pod's server asked for which a call reaches, or 0 if unknown."""
    if moved is None or not moved.has_address(address):
        return 0
    return moved.addresses.holder(address, actual_port(address, port, protocol), protocol)


def separate_ports(address: str, ports: Iterable[tuple[int, str]]) -> None:
    """Give each of these ports and protocols its own real port. Those that are moved give way."""
    for _ in separating(address, ports):
        pass


def separating(address: str, ports: Iterable[tuple[int, str]]) -> Iterator[None]:
    """Do what `separate_ports` does, and pause after each port, since each costs system calls."""
    if moved is None:
        return
    shifted = sorted({(shifted_port(address, port), protocol) for port, protocol in ports})
    for port, protocol in shifted:
        real = moved.actual(address, port, protocol)
        holder = shifted_port(address, moved.addresses.holder(address, real, protocol))
        if port not in (real, holder):
            others = [each for each, its_protocol in shifted if its_protocol == protocol]
            moved.separate(address, port, protocol, others)
        yield


def forget_address(address: str) -> None:
    """Delete what was recorded about the ports of the pod that had this address."""
    if moved is not None and moved.has_address(address):
        moved.addresses.forget(address)


def shifted_port(address: str, port: int) -> int:
    """Return `port`, or the shifted one if this user may not bind it at a cluster's `address`."""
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
