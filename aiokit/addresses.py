"""Addresses to listen on, and to connect from."""

import contextlib
import ctypes
import socket
import struct
from collections.abc import Sequence
from ipaddress import IPv4Network, IPv6Network

BACKLOG = 1024
SOCKET_TYPES = {"TCP": socket.SOCK_STREAM, "UDP": socket.SOCK_DGRAM}
IP_FREEBIND = 15
IP_BIND_ADDRESS_NO_PORT = 24
"""linux/in.h: the port is chosen by `connect`, so that more than 28,000 connections fit."""
_SO_ATTACH_FILTER, _SO_DETACH_FILTER = 26, 27
_LOAD_WORD, _AND, _JUMP_IF_EQUAL, _RETURN = 0x20, 0x54, 0x15, 0x06
_SOURCE_ADDRESS = 0xFFF00000 + 12
"""linux/filter.h: SKF_NET_OFF, and the place in an IPv4 header."""


def family_of(address: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in address else socket.AF_INET


def listen(address: str, port: int, protocol: str, *, shared: bool = False) -> socket.socket:
    """A non-blocking TCP or UDP listener, also for an address that the machine gets only later.

    `shared`: other processes of this user may listen there too (SO_REUSEPORT). Raises OSError.
    """
    with contextlib.ExitStack() as undo:
        listener = undo.enter_context(socket.socket(family_of(address), SOCKET_TYPES[protocol]))
        listener.setblocking(False)
        with contextlib.suppress(OSError):  # gVisor lacks it
            listener.setsockopt(socket.IPPROTO_IP, IP_FREEBIND, 1)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, protocol == "TCP")
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, shared)
        listener.bind((address, port))
        if protocol == "TCP":
            listener.listen(BACKLOG)
        undo.pop_all()
    return listener


def accept_only(listener: socket.socket, sources: Sequence[IPv4Network | IPv6Network]) -> None:
    """Have the kernel drop what comes from elsewhere; without `sources`, nothing any more.

    It does nothing for IPv6, and where the kernel refuses socket filters.
    """
    with contextlib.suppress(OSError):
        if not sources or listener.family != socket.AF_INET:
            listener.setsockopt(socket.SOL_SOCKET, _SO_DETACH_FILTER, 0)
            return
        steps = []
        for network in (each for each in sources if isinstance(each, IPv4Network)):
            steps += [
                (_LOAD_WORD, 0, 0, _SOURCE_ADDRESS),
                (_AND, 0, 0, int(network.netmask)),
                (_JUMP_IF_EQUAL, 0, 1, int(network.network_address)),
                (_RETURN, 0, 0, 0xFFFFFFFF),
            ]
        steps.append((_RETURN, 0, 0, 0))
        code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *each) for each in steps))
        program = struct.pack("HP", len(steps), ctypes.addressof(code))
        listener.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, program)


def is_local(address: str) -> bool:
    """Whether an IP address is one of this machine's."""
    try:
        with socket.socket(family_of(address), socket.SOCK_DGRAM) as trial:
            trial.bind((address, 0))
            trial.connect((address, 9))  # With ip_nonlocal_bind, only this fails.
    except OSError:
        return False
    return True


def bind_source(unbound: socket.socket, address: str) -> socket.socket:
    """Give a socket its source address and return it; raises OSError, and closes it then."""
    try:
        unbound.setsockopt(socket.IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1)
        unbound.bind((address, 0))
    except OSError:
        unbound.close()
        raise
    return unbound


def local_source_socket(kind: int, client: str, endpoint: str) -> socket.socket | None:
    """A socket whose source is `client`, if that and `endpoint` are addresses of this machine."""
    if family_of(client) != family_of(endpoint) or not (is_local(client) and is_local(endpoint)):
        return None
    return bind_source(socket.socket(family_of(client), kind), client)


def check_free(address: str) -> None:
    """Raise OSError if no socket can listen on `address` (`host:port`; brackets around IPv6).

    It says why in the system's words. The gRPC library does not: its error says where to find
    more, and a line of its own goes to stderr. As another may take the address right after, what
    listens has to look at its own errors as well.
    """
    host, _, port = address.rpartition(":")
    found = socket.getaddrinfo(host.strip("[]") or None, port, type=socket.SOCK_STREAM)
    failure: OSError | None = None
    for family, kind, protocol, _, at in found:
        try:
            with socket.socket(family, kind, protocol) as tried:
                tried.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                tried.bind(at)
        except OSError as error:
            failure = error
        else:
            return
    if failure is not None:
        raise failure
