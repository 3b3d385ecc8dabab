"""Redirects a container's sockets to the addresses that `pod_addresses` chooses.

The kernel notifies the shim of each `bind`, `connect` and `sendto` with an address. The shim either
binds a duplicate descriptor of the container's socket, or changes the address that the call is
about to use. A call that it cannot redirect proceeds unchanged. Each `listen` is recorded, so that
pods on other machines can reach it. A call that NetworkPolicies deny fails with ECONNREFUSED.
"""

import asyncio
import contextlib
import ctypes
import errno
import logging
import os
import select
import socket
from ipaddress import IPv4Address

from podling.aiokit.addresses import IP_BIND_ADDRESS_NO_PORT, SOCKET_TYPES, is_local
from podling.aiokit.low_ports import HIGH_PORT_OFFSET, actual_port
from podling.aiokit.pidfds import copy_descriptor
from podling.firewall import address_sets, packet_rules
from podling.node.listen_records import ListenRecords
from podling.node.runtime.shim import linux, process_table
from podling.node.runtime.shim.sockets import outgoing, pod_addresses, seccomp
from podling.node.runtime.shim.sockets.pod_addresses import Address
from podling.node.runtime.shim.sockets.seccomp import Call
from podling.node.shim_rules import ShimRules

log = logging.getLogger(__name__)

_ITSELF = pod_addresses.ANY | pod_addresses.LOCALHOST


def is_possible() -> bool:
    """Return whether this process can intercept a child's calls and read its memory. Forks.

    It cannot in gVisor, with Yama's ptrace_scope 2 or 3, or below another seccomp listener.
    """
    memory = ctypes.create_string_buffer(1)
    ours, theirs = socket.socketpair()
    if (pid := os.fork()) == 0:
        try:
            ours.close()
            seccomp.watch()
            theirs.send(b"!")
            theirs.recv(1)
        finally:
            os._exit(0)
    theirs.close()
    try:
        return bool(ours.recv(1) and linux.read_memory(pid, ctypes.addressof(memory), 1))
    except OSError:
        return False
    finally:
        ours.close()
        os.waitpid(pid, 0)


class SocketKeeper:
    """Redirects the sockets of one container, from its start until its last process ends."""

    def __init__(
        self,
        listener: int,
        pod: IPv4Address,
        records: ListenRecords,
        rules: ShimRules | None = None,
        *,
        host_network: bool,
    ) -> None:
        """`listener`: what `seccomp.watch` returned in the container; closed here.

        With `host_network`, `pod` is the node's address and localhost stays the machine's.
        """
        self._listener = listener
        self._pod = pod
        self._machine = pod_addresses.machine_address(pod)
        self._records = records
        self._rules = rules
        self._host_network = host_network
        self._ipv4_ports: set[int] = set()
        self._warned = False
        self._poll = select.poll()
        self._poll.register(listener, select.POLLIN)
        asyncio.get_running_loop().add_reader(listener, self._serve)

    def _serve(self) -> None:
        events = self._poll.poll(0)
        if events and events[0][1] & select.POLLIN:
            call = seccomp.receive(self._listener)
            if call is not None:
                self._decide(call)
        elif events:  # The last process has ended.
            asyncio.get_running_loop().remove_reader(self._listener)
            os.close(self._listener)

    def _decide(self, call: Call) -> None:
        try:
            error = self._handle_call(call)
        except (OSError, ValueError) as reason:
            if isinstance(reason, PermissionError) and not self._warned:
                self._warned = True
                log.warning(
                    "cannot redirect the sockets of pid %d to pod address %s: %s",
                    call.pid,
                    self._pod,
                    reason,
                )
            error = None
        if error is None:
            seccomp.proceed(self._listener, call)
        else:
            seccomp.answer(self._listener, call, error)

    def _handle_call(self, call: Call) -> int | None:
        """Handle an intercepted call. Returns its errno, or None to let the kernel run it.

        Raises OSError.
        """
        if call.name == "listen":
            return self._listen(call)
        sockaddr = linux.read_memory(call.pid, call.pointer, min(call.length, 28))
        wanted = pod_addresses.parse(sockaddr)
        if wanted is None:
            return None
        if call.name == "bind":
            if self._host_network and wanted.ip in pod_addresses.LOCALHOST:
                return None
            with contextlib.suppress(PermissionError), _duplicate(call) as own:
                return self._bind(own, wanted)
            found = self._guess_bind_address(wanted)
        elif self._is_denied(call, wanted):
            return errno.ECONNREFUSED
        elif call.name == "connect" and wanted.ipv4 == self._machine:
            with _duplicate(call) as own:
                return _connect_to_machine(own, wanted)
        else:
            found = _translated(self._destination(wanted, call))
            if call.name == "connect" and self._needs_source(found):
                with contextlib.suppress(OSError), _duplicate(call) as own:
                    self._bind_source(own)
                    if own.type == socket.SOCK_DGRAM:
                        # The caller's memory must stay as it is: getaddrinfo(3) connects to each
                        # of its results to sort them.
                        return own.connect_ex((str(found.ip), found.port))
        if found != wanted:
            linux.write_memory(call.pid, call.pointer, pod_addresses.pack(found, sockaddr))
        return None

    def _is_denied(self, call: Call, wanted: Address) -> bool:
        """Apply the packet rules to a `connect` or `sendto`, and report a denial."""
        rules = self._rules.current() if self._rules is not None else None
        if self._rules is None or rules is None or wanted.ip in _ITSELF:
            return False
        ends, denied = (int(self._pod), address_sets.number(wanted.ip)), {}
        ports = _spellings(wanted)
        for protocol in SOCKET_TYPES:
            calls = [packet_rules.Call(*ends, protocol, port) for port in ports]
            if not outgoing.is_allowed(rules, calls):
                denied[protocol] = calls[0]
        if not denied:
            return False
        try:
            with _duplicate(call) as own:
                is_udp, (host, port) = own.type != socket.SOCK_STREAM, own.getsockname()[:2]
        except PermissionError:  # As in Docker: the protocol is unknown, and so is a reply.
            if call.name == "sendto" or len(denied) < len(SOCKET_TYPES):
                return False
            is_udp, host, port = False, "", 0
        refused = denied.get("UDP" if is_udp else "TCP")
        if refused is None:
            return False
        # Only a server's socket is bound to the pod's address before it has called anybody.
        is_server = is_udp and port and host.removeprefix("::ffff:") == str(self._pod)
        if is_server and outgoing.is_reply(rules, refused, _spellings(Address(self._pod, port))):
            return False
        if not (is_udp and call.name == "connect" and outgoing.may_be_lookup(rules, refused)):
            self._rules.report(refused)
        return True

    def _listen(self, call: Call) -> int | None:
        with contextlib.suppress(OSError), _duplicate(call) as own:
            if own.family in (socket.AF_INET, socket.AF_INET6):
                own.listen(
                    min(call.pointer & 0xFFFFFFFF, 0x7FFFFFFF)
                )  # The kernel: -1 is the most.
                address, port = own.getsockname()[:2]
                wildcard_port = port if address in ("0.0.0.0", "::") else 0
                self._records.add(str(self._pod), os.fstat(own.fileno()).st_ino, wildcard_port)
                return 0
        return None

    def _bind(self, own: socket.socket, wanted: Address) -> int | None:
        only_ipv6 = own.family == socket.AF_INET6 and bool(
            own.getsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY)
        )
        found = pod_addresses.to_bind(wanted, self._pod, only_ipv6=only_ipv6)
        if found is None or own.family not in (socket.AF_INET, socket.AF_INET6):
            return None
        try:
            own.bind((str(found.ip), _translated(found).port))
        except OSError as error:
            return error.errno or errno.EINVAL
        return 0

    def _guess_bind_address(self, wanted: Address) -> Address:
        """Choose a bind address when sockets cannot be inspected, as in Docker without
        CAP_SYS_PTRACE.

        An IPv6 socket is assumed to be IPv6-only if an IPv4 socket was bound to its port before.
        """
        if wanted.ip.version == 4:
            self._ipv4_ports.add(wanted.port)
        found = pod_addresses.to_bind(wanted, self._pod, only_ipv6=wanted.port in self._ipv4_ports)
        return _translated(found or wanted)

    def _destination(self, wanted: Address, call: Call) -> Address:
        found = pod_addresses.to_connect(wanted, self._pod)
        if found is None:
            return wanted
        pod, port = str(self._pod), wanted.port
        if call.name == "sendto":  # It may be the reply to a client on the machine's localhost.
            return found if _is_bound(pod, port, "UDP") else wanted
        if wanted.ip in pod_addresses.ANY and not any(
            _is_bound(pod, port, kind) for kind in ("TCP", "UDP")
        ):
            return wanted  # getaddrinfo(3) again, for a server that is about to bind.
        if self._host_network:
            only_node = _is_bound(pod, port, "TCP") and not _is_bound("127.0.0.1", port, "TCP")
            return found if only_node else wanted
        return found

    def _needs_source(self, destination: Address) -> bool:
        if pod_addresses.needs_source(destination, self._pod):
            return True
        # In a private network, Services may have a subnet of their own, which is local.
        address = destination.ipv4
        if address is None or self._host_network or self._pod.is_loopback or address.is_loopback:
            return False
        return not address.is_unspecified and not address.is_multicast and is_local(str(address))

    def _bind_source(self, own: socket.socket) -> None:
        """Bind a socket to the pod's address as its source, unless it is already bound or
        connected.
        """
        if own.family in (socket.AF_INET, socket.AF_INET6) and not own.getsockname()[1]:
            mapped = f"::ffff:{self._pod}" if own.family == socket.AF_INET6 else str(self._pod)
            own.setsockopt(socket.IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1)
            own.bind((mapped, 0))


def _connect_to_machine(own: socket.socket, wanted: Address) -> int | None:
    """Connect to the machine's localhost, without blocking or changing the caller's memory.

    A blocking call goes on in the kernel, which waits for the connection that is under way.
    """
    blocking = os.get_blocking(own.fileno())
    os.set_blocking(own.fileno(), False)
    try:
        error = own.connect_ex((str(wanted.with_ipv4(IPv4Address("127.0.0.1")).ip), wanted.port))
    finally:
        os.set_blocking(own.fileno(), blocking)
    return None if blocking and error == errno.EINPROGRESS else error


def _is_bound(address: str, port: int, protocol: str) -> bool:
    with socket.socket(type=SOCKET_TYPES[protocol]) as trial:
        trial.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, protocol == "TCP")
        try:
            trial.bind((address, actual_port(address, port)))
        except OSError as error:
            return error.errno == errno.EADDRINUSE
    return False


def _spellings(address: Address) -> list[int]:
    """Return the port, preceded by the one below 1024 that it stands in for, if there is one."""
    low = address.port - HIGH_PORT_OFFSET
    is_shifted = actual_port(str(address.ipv4), low) == address.port
    return [low, address.port] if is_shifted else [address.port]


def _translated(address: Address) -> Address:
    return Address(address.ip, actual_port(str(address.ipv4), address.port))


def _duplicate(call: Call) -> socket.socket:
    """Return a duplicate of the socket that an intercepted call is about."""
    descriptor = copy_descriptor(process_table.process_of(call.pid), call.descriptor)
    try:
        return socket.socket(fileno=descriptor)
    except OSError:  # It is not a socket.
        os.close(descriptor)
        raise
