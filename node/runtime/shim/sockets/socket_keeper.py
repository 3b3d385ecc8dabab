"""Handles the socket calls that the kernel intercepts in a pod.

The shim makes a call itself on a duplicate of the socket, or lets it proceed if it needs no change.
It leaves the caller's `struct sockaddr` alone, because programs reuse it. The address is
overwritten only if the socket can be neither copied nor lent.

Each `listen` is recorded, so that pods on other machines can reach it. A call that NetworkPolicies
deny fails with ECONNREFUSED, and so does a call of a machine's server that is closed to the pod.
"""

import asyncio
import errno
import logging
import os
import re
import select
import socket
import struct
from collections.abc import Sequence
from ipaddress import IPv4Address
from pathlib import Path

from podling.aiokit.sockets.addresses import SOCKET_TYPES, client_ports
from podling.firewall import address_sets, packet_rules
from podling.node.listen_records import ListenRecords
from podling.node.runtime.shim import inspection
from podling.node.runtime.shim.sockets import (
    datagrams,
    messages,
    name_servers,
    outgoing,
    pod_addresses,
    port_holders,
    seccomp,
)
from podling.node.runtime.shim.sockets.duplicates import Duplicate
from podling.node.runtime.shim.sockets.lent_sockets import LENT
from podling.node.runtime.shim.sockets.machine_servers import MachineServers
from podling.node.runtime.shim.sockets.messages import Message
from podling.node.runtime.shim.sockets.pod_addresses import ITSELF, Address
from podling.node.runtime.shim.sockets.pod_cuts import PodCuts
from podling.node.runtime.shim.sockets.pod_sockets import PodSockets
from podling.node.runtime.shim.sockets.receiver import RECEIVER
from podling.node.runtime.shim.sockets.seccomp import Call
from podling.node.shim_rules import ShimRules
from podling.traffic.ports.low_ports import is_denied

log = logging.getLogger(__name__)

DIRECT_SECONDS = 0.1
BURST_SECONDS = 0.002
FLOW_SECONDS = 0.1
"""How long a UDP flow is cached, even if the packet rules or other sockets change meanwhile."""
_SOCKADDR_MAX = 128
_NET_BIND_SERVICE = 1 << 10


class SocketKeeper:
    """Redirects the sockets of one pod. The event loop keeps it until the last process ends.

    A handler returns the call's result, a negative errno, or None to let the kernel run the call.
    """

    def __init__(
        self,
        sockets: PodSockets,
        records: ListenRecords,
        rules: ShimRules | None,
        cuts: PodCuts,
        dns: Sequence[IPv4Address] = (),
        *,
        guards_low_ports: bool = False,
        machine: MachineServers | None = None,
    ) -> None:
        """`dns` has the name servers of a pod that cannot be given its own resolv.conf.

        Only the pod of a project's user has `machine`.
        """
        self._machine = machine
        self._dns = dns
        self._guards_low_ports = guards_low_ports
        self._sockets = sockets
        self._pod = sockets.pod
        self._records = records
        self._rules = rules
        self._cuts = cuts
        self._replies = datagrams.Replies()
        self._flows: dict[int, datagrams.Flow] = {}
        """The latest flow of each socket, by inode."""
        self._warned = False
        self.closed: Sequence[str] = ()
        """The directories whose Unix sockets are refused. A racing thread can get past that."""

    def serve(self, listener: int) -> None:
        """Handle the calls of a container or command, and close its listener when it has ended."""
        asyncio.get_running_loop().remove_reader(listener)
        RECEIVER.lend(listener, self._handle, self._serve_directly)

    def _serve_directly(self, listener: int) -> None:
        loop = asyncio.get_running_loop()
        lending = loop.call_later(DIRECT_SECONDS, self.serve, listener)
        loop.add_reader(listener, self._read, listener, lending)

    def _read(self, listener: int, lending: asyncio.TimerHandle) -> None:
        """Handle a notification, or a burst of datagram calls while the event loop is idle.

        This uses poll(2), because seccomp's synchronous wake-up, which runs the shim on the
        caller's CPU, does not work through epoll(7).
        """
        loop = asyncio.get_running_loop()
        poll = select.poll()
        poll.register(listener, select.POLLIN)
        poll.register(vars(loop)["_selector"], select.POLLIN)
        deadline = loop.time() + BURST_SECONDS
        while (events := dict(poll.poll(1)).get(listener, 0)) & select.POLLIN:
            if (call := seccomp.receive(listener)) is None:
                return
            self._handle(call)
            if not call.has_datagram or self._replies.has_blocked_calls or loop.time() > deadline:
                return
        if events & select.POLLHUP:  # The last process has ended.
            lending.cancel()
            loop.remove_reader(listener)
            os.close(listener)

    def _handle(self, call: Call) -> None:
        result = None
        try:
            if call.name.startswith("recv"):
                if self._replies.handle_receive(call):
                    return
            elif call.name.startswith("send"):
                result = self._send(call)
            elif call.name == "socket":
                result = LENT.create(call)
            elif call.name == "getsockname":
                result = self._getsockname(call)
            elif call.name == "listen":
                result = self._listen(call)
            else:
                result = self._bind_or_connect(call)
        except (OSError, ValueError, struct.error) as reason:
            if self._machine and self._machine.needs_verdict(call, reason):
                result = -errno.EACCES
            if isinstance(reason, PermissionError) and not self._warned:
                self._warned = True
                text = "cannot redirect the sockets of pid %d to pod address %s: %s"
                log.warning(text, call.pid, self._pod, reason)
        seccomp.answer(call, result)

    def _getsockname(self, call: Call) -> int | None:
        if (shown := self._sockets.getsockname_override(call.pid, call.descriptor)) is None:
            return None
        _, pointer, size_at, *_ = call.arguments
        (size,) = struct.unpack("I", inspection.read_memory(call.pid, size_at, 4))
        sockaddr = pod_addresses.to_sockaddr(shown)
        inspection.write_memory(call.pid, pointer, sockaddr[:size])
        inspection.write_memory(call.pid, size_at, struct.pack("I", len(sockaddr)))
        return 0

    def _listen(self, call: Call) -> int | None:
        if (own := _duplicate(call)) is None:
            return None
        with own:
            # The kernel treats a backlog of -1 as the maximum.
            self._sockets.listen(own, min(call.arguments[1] & 0xFFFFFFFF, 0x7FFFFFFF))
            wildcard_port = own.local.port if own.local.ip in pod_addresses.ANY else 0
            self._records.add(str(self._pod), own.inode, wildcard_port)
            LENT.release(own.inode)
        return 0

    def _bind_or_connect(self, call: Call) -> int | None:
        self._flows.clear()
        _, pointer, size, *_ = call.arguments
        sockaddr = inspection.read_memory(call.pid, pointer, min(size, _SOCKADDR_MAX))
        if (wanted := pod_addresses.parse(sockaddr)) is None:
            if self._machine and call.name == "bind" and not any(sockaddr[:2]):
                return -errno.EAFNOSUPPORT  # The kernel would take AF_UNSPEC for 0.0.0.0.
            if self.closed and call.name == "connect" and _lies_in(call.pid, sockaddr, self.closed):
                return -errno.EACCES
            return -errno.ECONNREFUSED if self._dns and name_servers.is_daemon(sockaddr) else None
        if (own := _duplicate(call)) is None:
            return self._overwrite(call, pointer, sockaddr)
        with own:
            if call.name == "connect":
                return self._connect(call, own, wanted)
            if self._machine and not self._machine.may_bind(wanted):
                return -errno.EADDRNOTAVAIL
            if self._guards_low_ports and _lacks_privilege(call.pid, wanted.port):
                return -errno.EACCES
            if wanted.port:
                LENT.sweep()  # A socket that the pod has just closed may still have the port.
            try:
                return 0 if self._sockets.bind(own, wanted) else None
            except OSError as error:
                return _negative_errno(error)

    def _connect(self, call: Call, own: Duplicate, wanted: Address) -> int | None:
        meant = name_servers.redirect(wanted, self._dns)
        if self._is_denied(call, own, meant):
            return -errno.ECONNREFUSED
        found = self._sockets.prepare_connection(own, meant)
        if self._is_closed(own, meant, found):
            return -errno.ECONNREFUSED
        if own.is_udp:
            self._replies.expect(own, wanted, found)
        elif self._sockets.reaches_machine_server(found):
            return -errno.ECONNREFUSED
        else:
            self._cuts.block_if_cut(own, self._pod, found)
            if not self._cuts.needs_restoring(own):
                LENT.release(own.inode)
        error = None if found == wanted else own.start_connecting(found)
        return None if error is None else -error

    def _send(self, call: Call) -> int | None:
        batch, found = [], messages.of(call)
        for message in found:
            if (wanted := pod_addresses.parse(message.sockaddr())) is None:
                break
            batch.append((message, wanted))
        if self._machine and _names_udp_peer(call, found[len(batch) :]):
            # The kernel would send the rest unjudged, and it takes AF_UNSPEC for AF_INET there.
            return -errno.EINVAL
        if not batch:
            return None
        first, wanted = batch[0]
        if (own := _duplicate(call)) is None:
            return self._overwrite(call, first.name, first.sockaddr())
        with own:
            if own.is_udp:
                return self._send_datagrams(call, own, batch)
            if not messages.flags(call) & socket.MSG_FASTOPEN:
                return None
            # TCP Fast Open connects, and then sends.
            return self._connect(call, own, wanted) or None

    def _send_datagrams(
        self, call: Call, own: Duplicate, batch: list[tuple[Message, Address]]
    ) -> int | None:
        """Send messages until one fails, which is an error only if it is the first."""
        planned = []
        unchanged = 0
        for message, wanted in batch:
            if (flow := self._flow(call, own, wanted)) is None:
                break
            is_lost = self._cuts.drops(self._pod, flow.destination)
            planned.append((message, flow, is_lost))
            if flow.is_unchanged and not is_lost:
                unchanged += 1
        if unchanged == len(batch):
            return None
        result = 0 if planned else -errno.ECONNREFUSED
        for message, flow, is_lost in planned:
            try:
                size = len(message.payload()) if is_lost else flow.send(own, message)
                result += message.complete(size)
            except OSError as error:
                return result or _negative_errno(error)
        return result

    def _flow(self, call: Call, own: Duplicate, wanted: Address) -> datagrams.Flow | None:
        """Return the cached or new flow for a datagram, or None if the packet rules deny it."""
        inode = own.inode
        if (flow := self._flows.get(inode)) and flow.wanted == wanted:
            return flow
        meant = name_servers.redirect(wanted, self._dns)
        if self._is_denied(call, own, meant):
            return None
        route = self._sockets.prepare_datagram(own, meant)
        if self._is_closed(own, meant, route.destination):
            return None
        self._replies.expect(own, wanted, route.replier)
        if not self._flows:
            asyncio.get_running_loop().call_later(FLOW_SECONDS, self._flows.clear)
        self._flows[inode] = datagrams.Flow(own, wanted, route)
        return self._flows[inode]

    def _overwrite(self, call: Call, pointer: int, sockaddr: bytes) -> int | None:
        if (wanted := pod_addresses.parse(sockaddr)) is None:
            return None
        meant = wanted if call.name == "bind" else name_servers.redirect(wanted, self._dns)
        if call.name == "connect" and self._is_denied(call, None, meant):
            return -errno.ECONNREFUSED
        if call.name != "bind" and self._cuts.drops(self._pod, meant):
            return -errno.EHOSTUNREACH
        found = self._sockets.guess_address(call.name, meant)
        if self._machine and call.name == "connect" and self._machine.is_closed(found, "TCP"):
            return -errno.ECONNREFUSED
        if found != wanted:
            inspection.write_memory(call.pid, pointer, pod_addresses.pack(found, sockaddr))
        return None

    def _is_closed(self, own: Duplicate, wanted: Address, found: Address) -> bool:
        """Whether the real destination `found` is a server that is closed to the pod."""
        if self._machine is None or self._sockets.is_own_localhost(own, wanted, found):
            return False
        is_server = own.is_udp and self._sockets.is_server(own)
        return self._machine.is_closed(found, own.protocol, may_be_reply=is_server)

    def _is_denied(self, call: Call, own: Duplicate | None, wanted: Address) -> bool:
        """Apply the packet rules to a connection or datagram, and report a denial."""
        if self._rules is None or wanted.ip in ITSELF or (rules := self._rules.current()) is None:
            return False
        ends, denied = (int(self._pod), address_sets.number(wanted.ip)), {}
        is_strict = self._machine is not None and ends[1] in rules.ingress.isolated
        for protocol in [own.protocol] if own else SOCKET_TYPES:
            for ports in port_holders.of_destination(wanted, protocol, assumes_low=is_strict):
                calls = [packet_rules.Call(*ends, protocol, port) for port in ports]
                if not outgoing.is_allowed(rules, calls):
                    denied[protocol] = calls[0]
        if own is None and len(denied) < len(SOCKET_TYPES):  # The protocol is unknown.
            return False
        is_udp = own is not None and own.is_udp
        refused = denied.get("UDP" if is_udp else "TCP")
        if refused is None:
            return False
        served = []
        # A project's user could allow all callers, and so pass any datagram off as a reply.
        may_be_reply = self._machine is None or wanted.port in client_ports()
        if own and is_udp and may_be_reply and self._sockets.is_server(own):
            served = port_holders.of_socket(own.local, "UDP")
        if outgoing.is_reply(rules, refused, served):
            return False
        if not (is_udp and call.name == "connect" and outgoing.may_be_lookup(rules, refused)):
            self._rules.report(refused)
        return True


def _lies_in(thread: int, sockaddr: bytes, directories: Sequence[str]) -> bool:
    """Return whether a thread's address names a Unix socket in one of these directories."""
    name = os.fsdecode(sockaddr[2:].partition(b"\0")[0])
    if struct.unpack_from("H", sockaddr)[0] != socket.AF_UNIX or not name:
        return False
    name = re.sub(r"^/(proc/(thread-)?self|dev(?=/fd/))", f"/proc/{thread}", name)
    path = Path(os.path.realpath(os.path.join(f"/proc/{thread}/cwd", name)))
    return any(map(path.is_relative_to, directories))


def _names_udp_peer(call: Call, found: Sequence[Message]) -> bool:
    if not any(each.name and each.name_size for each in found) or not (own := _duplicate(call)):
        return False
    with own:
        return own.is_udp


def _lacks_privilege(thread: int, port: int) -> bool:
    """Whether a port needs CAP_NET_BIND_SERVICE, which the shim has and a thread does not."""
    first_open = int(Path("/proc/sys/net/ipv4/ip_unprivileged_port_start").read_text())
    effective = Path(f"/proc/{thread}/status").read_bytes().partition(b"\nCapEff:")[2].split()[0]
    return (
        0 < port < first_open and not int(effective, 16) & _NET_BIND_SERVICE and not is_denied(port)
    )


def _duplicate(call: Call) -> Duplicate | None:
    """Duplicate the socket of an intercepted call, or return None if that is not permitted."""
    try:
        return Duplicate.of(call.pid, call.descriptor)
    except OSError as error:  # Some seccomp profiles refuse a call with ENOSYS.
        if error.errno not in (errno.EPERM, errno.EACCES, errno.ENOSYS):
            raise
        return None


def _negative_errno(error: OSError) -> int:
    return -error.errno if error.errno and error.errno > 0 else -errno.EINVAL
