"""One TLS connection between two nodes, which carries all traffic between their pods.

A caller is identified by its pod IP. The peer's certificate names its Node, and only sources in
that Node's pod CIDR are accepted; the called pod sees that source. The peer can reach only the
sockets that were announced to it, and nothing else on this machine's loopback.
"""

import asyncio
import itertools
import socket
from collections import OrderedDict
from collections.abc import Callable, Container
from dataclasses import dataclass
from functools import partial
from ipaddress import IPv4Address

from podling.aiokit.sockets import addresses
from podling.node.network.peers import frames
from podling.node.network.peers.frames import Address, Listener, Type
from podling.node.network.peers.mirrors import Mirrors
from podling.node.network.peers.peer_network import OnProblem, Peer
from podling.node.network.peers.streams import WINDOW, Stream
from podling.node.network.peers.tls_link import TlsLink
from podling.traffic.ports.low_ports import actual_port, asked_port, moved_port, original_ports
from podling.traffic.relay import tcp
from podling.traffic.relay.transports import Transports

UDP_CLIENTS_MAX = 4096
LISTENERS_MAX = 8192
STREAMS_MAX = 16384
"""The most streams on one link. Each uses a file descriptor, which the kubelet needs too."""
UNREAD_FRAMES_MAX = 100_000
"""The most frames sent on a congested link; more mean that the peer writes but never reads."""

Allows = Callable[[str, Address, str], bool]
"""Returns whether NetworkPolicies let a client call an endpoint with a protocol."""


@dataclass(frozen=True, slots=True)
class LinkDependencies:
    """The node's identity, settings and callbacks, which all of its links share."""

    own: Peer
    revoked_groups: Container[str]
    moved_ports: dict[Listener, int]
    redirected: bool
    """Whether the shim redirects a pod's wildcard `bind` to the pod's own address."""
    before_data: Callable[[], None]
    on_problem: OnProblem
    transports: Transports
    """The connections of pods, which may outlast a link to deliver its last bytes."""
    allows: Allows = lambda *_: True


class Link(TlsLink):
    """One end of a link that carries the streams and datagrams of pods without a namespace."""

    def __init__(self, peer: Peer, node: LinkDependencies) -> None:
        super().__init__(peer, node.revoked_groups)
        self._node = node
        self._congested = False
        self._unread_frames = 0
        self._held: list[Stream] = []
        self._mirrors = Mirrors(
            self._open_stream, self._send_datagram, node.moved_ports, move_all=not node.redirected
        )
        self._announced: frozenset[Listener] = frozenset()
        self._streams: dict[int, Stream] = {}
        self._numbers = itertools.count(1 if node.own.name < peer.name else 2, 2)
        self._udp_clients: OrderedDict[Address, Address] = OrderedDict()
        """The real address of each UDP client that may get replies, by the one the peer sees."""
        self._called: OrderedDict[tuple[Address, Address], Address] = OrderedDict()
        """The original destination for each pair of a remote UDP client and a remapped port."""

    def announce(self, listeners: frozenset[Listener]) -> None:
        """Let the peer reach these sockets of this node's pods."""
        if listeners != self._announced:
            self._announced = listeners
            self._send(0, Type.LISTENERS, frames.pack_listeners(listeners))

    def announce_restart(self) -> None:
        self._send(0, Type.RESTARTING, b"")

    def streams(self) -> list[Stream]:
        return list(self._streams.values())

    def close(self) -> None:
        if not self._closed.is_set():
            super().close()
            self._mirrors.close()
            for stream in list(self._streams.values()):
                stream.abort()

    def pause_writing(self) -> None:
        self._congested = True

    def resume_writing(self) -> None:
        self._congested, self._unread_frames = False, 0
        while self._held:
            self._held.pop().release()

    def _receive(self, kind: int, number: int, payload: bytearray) -> None:
        if self._unread_frames > UNREAD_FRAMES_MAX:
            raise ValueError("the peer is not reading its frames")
        if kind == Type.OPEN and len(self._streams) >= STREAMS_MAX:
            self._send(number, Type.RESET, b"")
        elif kind == Type.OPEN:
            if number % 2 != (self._peer.name < self._node.own.name):
                raise ValueError(f"the peer may not open stream {number}")
            source, destination, _ = frames.unpack_ends(payload)
            self._check_owner(source[0])
            self._tasks.spawn(self._dial(self._add(number), source[0], destination), name="dial")
        elif kind == Type.DATAGRAM:
            self._receive_datagram(*frames.unpack_ends(payload))
        elif kind == Type.LISTENERS:
            self._mirror(frames.unpack_listeners(payload))
        elif kind == Type.RESTARTING:
            self._mirrors.keep_for_next_link()
        elif (stream := self._streams.get(number)) is not None:
            stream.receive(kind, payload)

    def _mirror(self, listeners: set[Listener]) -> None:
        if len(listeners) > LISTENERS_MAX:
            raise ValueError(f"it announces {len(listeners)} listeners")
        for address, _, _ in listeners:
            self._check_owner(address)
        for (address, port, protocol), error in self._mirrors.replace(listeners).items():
            self._node.on_problem(
                "PodPortUnreachable",
                f"{address}:{port}/{protocol} on {self._peer.name} is reached from this node only "
                f"through Services, as that port cannot be bound here: {error.strerror}",
            )

    def _open_stream(self, client: socket.socket, source: Address, destination: Address) -> None:
        if len(self._streams) >= STREAMS_MAX:
            tcp.reset_on_close(client)
            client.close()
            return
        number = next(self._numbers) % (1 << 32)
        stream = self._add(number)
        stream.call = source[0], destination[0]
        self._send(number, Type.OPEN, frames.pack_ends(self._source_for_peer(source), destination))
        self._node.transports.open(client, stream)

    async def _dial(self, stream: Stream, source: str, destination: Address) -> None:
        try:
            if not self._may_call(source, destination, "TCP"):
                raise ConnectionRefusedError
            tcp.reset_on_close(opened := addresses.bind_source(socket.socket(), source))
            real = destination[0], actual_port(*destination)
            async with asyncio.timeout(tcp.LAST_DIAL_SECONDS):
                await tcp.connected(opened, real, even_if_reset=True)
        except OSError as error:
            stream.connection_lost(error)
        else:
            self._node.transports.open(opened, stream)

    def _add(self, number: int) -> Stream:
        if number in self._streams:
            raise ValueError(f"stream {number} is open already")
        stream = Stream(partial(self._send, number), lambda: self._streams.pop(number, None))
        self._streams[number] = stream
        return stream

    def _send_datagram(self, data: bytes, source: Address, destination: Address) -> None:
        identity = self._called.get((destination, source)) or self._source_for_peer(source)
        if identity != source and not self._node.redirected:
            # A server bound to 0.0.0.0 replies from 127.0.0.1, whichever address the client used.
            servers = (one[:2] for one in self._announced if one[1:] == (source[1], "UDP"))
            identity = next(servers, identity)
        self._udp_clients[identity] = source
        self._udp_clients.move_to_end(identity)
        if len(self._udp_clients) > UDP_CLIENTS_MAX:
            self._udp_clients.popitem(last=False)
        if (
            self._transport.get_write_buffer_size() < 2 * WINDOW
            and self._unread_frames < UNREAD_FRAMES_MAX // 2
        ):
            self._send(0, Type.DATAGRAM, frames.pack_ends(identity, destination) + data)

    def _receive_datagram(self, source: Address, destination: Address, data: bytearray) -> None:
        self._check_owner(source[0])
        if destination in self._udp_clients or self._may_call(source[0], destination, "UDP"):
            real = self._udp_clients.get(destination)
            real = real or (destination[0], moved_port(*destination, "UDP"))
            self._called.pop((source, real), None)
            if real[1] != destination[1]:
                self._called[source, real] = destination
                if len(self._called) > UDP_CLIENTS_MAX:
                    self._called.popitem(last=False)
            self._mirrors.send(data, source, real)

    def _may_call(self, source: str, destination: Address, protocol: str) -> bool:
        """The caller's node has applied the policies, but cannot tell a moved port's substitute."""
        if (*destination, protocol) not in self._announced:
            return False
        asked = original_ports(*destination, protocol) and asked_port(*destination, protocol)
        if not asked or asked == destination[1]:
            return True
        return self._node.allows(source, (destination[0], asked), protocol)

    def _source_for_peer(self, source: Address) -> Address:
        """Return the source that the peer sees, which is the node's for a non-pod client."""
        pods = self._node.own.pods
        return source if IPv4Address(source[0]) in pods else (str(pods[1]), source[1])

    def _check_owner(self, address: str) -> None:
        if IPv4Address(address) not in self._peer.pods:
            raise ValueError(f"{address} is not in the peer's pod CIDR {self._peer.pods}")

    def _send(self, number: int, kind: Type, payload: bytes) -> None:
        if kind == Type.DATA:
            self._node.before_data()
        super()._send(number, kind, payload)
        if self._congested:
            self._unread_frames += 1
            if kind == Type.DATA:
                self._streams[number].hold()
                self._held.append(self._streams[number])
