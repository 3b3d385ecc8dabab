"""Tracks which port a pod asked for when it got a real one.

Two numbers lead to a low or moved port, and a server may have asked for either. NetworkPolicies
apply to the one that it asked for, and a pod that asks for both needs two real ports.
"""

from ipaddress import IPv4Address

from podling.node.runtime.shim.sockets.pod_addresses import Address
from podling.traffic.ports import low_ports
from podling.traffic.ports.low_ports import HIGH_PORT_OFFSET, original_ports, shifted_port


def make_room(pod: IPv4Address, port: int, protocol: str) -> None:
    """Before a `bind`, give a port another real one if the pod has its usual one."""
    if low_ports.moved is not None and port:
        low_ports.moved.make_room(str(pod), shifted_port(str(pod), port), protocol)


def record(real: Address, port: int, protocol: str) -> None:
    """Record that a `bind` of `port` has got `real`."""
    # A resolver binds thousands of UDP ports. Other ports may get a second number later.
    matters = protocol == "TCP" or len(_aliases(real, protocol)) > 1
    if low_ports.moved is not None and port and matters:
        low_ports.moved.hold(str(real.ipv4), real.port, protocol, port)


def of_destination(wanted: Address, protocol: str, *, assumes_low: bool = False) -> list[list[int]]:
    """Return lists of ports. A call is allowed if the policies allow one port of each list.

    It is unknown whether a server on another machine asked for 10080 or for 80. With `assumes_low`,
    the policies must allow the latter.
    """
    aliases = _aliases(wanted, protocol)
    asked = low_ports.asked_port(str(wanted.ipv4), wanted.port, protocol)
    if not asked and assumes_low and aliases[0] < low_ports.PRIVILEGED_BELOW:
        asked = aliases[0]
    return [aliases, *([[asked]] if asked else [])]


def of_socket(real: Address, protocol: str) -> list[int]:
    """Return the ports for which a bound socket may have asked."""
    moved = low_ports.moved
    asked = moved and moved.addresses.holder(str(real.ipv4), real.port, protocol)
    return [asked] if asked else _aliases(real, protocol)


def _aliases(address: Address, protocol: str) -> list[int]:
    """Return the ports that are remapped to the address's port, followed by that port itself."""
    host = str(address.ipv4)
    ports = [*original_ports(host, address.port, protocol), address.port]
    low = ports[0] - HIGH_PORT_OFFSET
    return [low, *ports] if shifted_port(host, low) == ports[0] else ports
