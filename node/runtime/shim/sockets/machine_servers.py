"""Tells the machine's own servers from pods, Services and other hosts, for a pod that shares the
machine's network and may not call them.
"""

import errno
from collections.abc import Sequence
from ipaddress import IPv4Address, IPv4Network, IPv6Address, ip_network

from podling.aiokit.sockets.addresses import (
    SOCKET_TYPES,
    client_ports,
    is_bound_everywhere,
    is_local,
)
from podling.node.network.kernel import listening_sockets
from podling.node.runtime.shim.protocol import MachineAccess, ProcessSpec
from podling.node.runtime.shim.sockets import pod_addresses
from podling.node.runtime.shim.sockets.pod_addresses import ITSELF, Address
from podling.node.runtime.shim.sockets.seccomp import Call

_NOT_IP = errno.EPROTONOSUPPORT, errno.ENOTSOCK, errno.EBADF
"""The errors of `Duplicate.of` for a descriptor that is not an IP socket."""


class MachineServers:
    """The limits of one pod of a project's user."""

    def __init__(self, spec: ProcessSpec, networks: Sequence[IPv4Network]) -> None:
        """`networks` has the ranges of the cluster's nodes and Services."""
        access = spec.machine_access or MachineAccess()
        self._is_open = access.is_open
        self._openings = [(ip_network(network), port) for network, port in access.openings]
        self._has_sandbox = bool(spec.sandbox)
        self._pod = IPv4Address(spec.address)
        self._machine = pod_addresses.machine_address(self._pod)
        self._networks = (*networks, IPv4Network((self._pod, 16), strict=False))

    def may_bind(self, wanted: Address) -> bool:
        """At another address, the pod could answer for the machine or pose as another pod."""
        return wanted.ip in ITSELF or wanted.ipv4 == self._pod

    def is_closed(self, found: Address, protocol: str, *, may_be_reply: bool = False) -> bool:
        """Whether the real destination of a call is a server that the pod may not call."""
        ip, port = found.ipv4 or found.ip, found.port
        if self._is_open or not port or any(port == at and ip in it for it, at in self._openings):
            return False
        is_of_client = protocol == "UDP" and port in client_ports()
        if ip != self._machine and any(ip in each for each in self._networks):
            return not is_of_client and _answers_for(ip, port, protocol)
        if not _leads_to_machine(ip) or (is_of_client and may_be_reply):
            return False
        # getaddrinfo(3) connects a UDP socket to each of its results, and sorts by the outcome.
        return protocol == "TCP" or ("UDP", port) in (e[:2] for e in listening_sockets.list_ports())

    def needs_verdict(self, call: Call, error: Exception) -> bool:
        """Whether a call that the shim has failed to judge must fail too.

        Without a sandbox, the shim may be unable to look at a process that has changed its user.
        Such a pod runs only for a user whom an administrator trusts with the whole cluster.
        """
        if isinstance(error, OSError) and error.errno in _NOT_IP:
            return False
        return self._has_sandbox and call.name.startswith(("bind", "connect", "send"))


def _answers_for(ip: IPv4Address | IPv6Address, port: int, protocol: str) -> bool:
    """Whether a server on all addresses would get what is sent to an address of the cluster."""
    if not is_bound_everywhere(port, SOCKET_TYPES[protocol]) or not is_local(str(ip)):
        return False
    return (str(ip), port, protocol) not in (e[:3] for e in listening_sockets.list_listeners())


def _leads_to_machine(ip: IPv4Address | IPv6Address) -> bool:
    # `is_local` cannot try a link-local IPv6 address, which needs an interface.
    is_scoped = ip.version == 6 and ip.is_link_local
    is_for_all = ip.is_multicast or ip == IPv4Address("255.255.255.255")
    return ip.is_loopback or ip.is_unspecified or is_scoped or is_for_all or is_local(str(ip))
