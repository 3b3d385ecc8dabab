"""Connects one accepted TCP client to an endpoint, and closes both sockets in the end.

Nothing is read from the client until an endpoint has accepted, so that a failed dial can be retried
on the next endpoint without losing data.
"""

import asyncio
import contextlib
import errno
import socket
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from select import POLLOUT

from podling.aiokit.sockets.addresses import family_of, set_deaf
from podling.traffic.relay import tcp
from podling.traffic.relay.delivery import Delivery, Ending
from podling.traffic.relay.destinations import Address, Destinations, OnDial, Outbound
from podling.traffic.relay.lost_peers import LostPeers
from podling.traffic.relay.pipe import Pipe
from podling.traffic.relay.poller import Poller
from podling.traffic.relay.sides import Side


@dataclass(slots=True)
class Shared:
    """What the connections of one listener have in common."""

    loop: asyncio.AbstractEventLoop
    poller: Poller
    pipe: Pipe
    lost_peers: LostPeers
    destinations: Destinations
    outbound: Outbound
    on_end: Callable[[Connection], None]
    _addresses: dict[Address, Address] = field(default_factory=dict)
    _addresses_time: float = 0.0

    def address(self, endpoint: Address, now: float) -> Address:
        """Return where to dial an endpoint. That takes file lookups, which the connections of one
        millisecond share, because uvloop's time has that resolution.
        """
        if now != self._addresses_time:
            self._addresses.clear()
            self._addresses_time = now
        if endpoint not in self._addresses:
            self._addresses[endpoint] = self.outbound.address(endpoint, "TCP")
        return self._addresses[endpoint]


class Connection:
    """A client's connection, from `start` until it reports its end.

    It is *dialing*, then *relaying* while it has sides, and then, if a receiver is still owed
    bytes, *delivering* while it has deliveries. In every state, closing a socket resets it unless
    the stream that is written to it is complete.
    """

    def __init__(
        self,
        shared: Shared,
        client: socket.socket,
        source: str,
        called: str,
        on_dial: OnDial | None = None,
    ) -> None:
        """`source` is the client's address, and `called` is the address that it connected to."""
        self._shared = shared
        self._client = client
        self._source = source
        self._link_end = shared.outbound.end_of(source)
        self._called = called
        self._on_dial = on_dial
        self._endpoints: Sequence[Address] = ()
        """The endpoint that is being dialed, and those to try after it."""
        self._server: socket.socket | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._sides: tuple[Side, ...] = ()
        self._deliveries: dict[socket.socket, Delivery] = {}
        self._waited = 0.0
        """Seconds spent on endpoints behind a cut link."""

    @property
    def endpoint(self) -> Address:
        """The endpoint that it is dialing or connected to."""
        return self._endpoints[0]

    @property
    def destinations(self) -> Destinations:
        return self._shared.destinations

    def start(self) -> None:
        tcp.reset_on_close(self._client)
        self._endpoints = self._shared.destinations.order(self._source, self._shared.loop.time())
        self._dial()

    def end(self, complete: bool) -> None:
        """Close both sockets now, with a reset unless the connection is or was `complete`."""
        if self._deliveries:
            while self._deliveries:
                self._deliveries.popitem()[1].close()
        elif not complete:
            tcp.reset_on_close(self._client)
            if self._server is not None:
                tcp.reset_on_close(self._server)
        for side in self._sides:
            side.stop()
        self._sides = ()
        self._hang_up()
        self._client.close()
        self._shared.outbound.links.watchers.discard(self._links_changed)
        self._shared.on_end(self)

    def _relayed(self, complete: bool) -> None:
        """Take over from the sides, which have both ended, or of which one has failed."""
        near, far = self._sides
        if complete:
            if near.is_behind(far) or far.is_behind(near):
                self._deliver((near.socket, far.socket), b"", Ending.END)
            else:
                self.end(True)
        elif (has_client := tcp.is_connected(near.socket)) == tcp.is_connected(far.socket):
            self.end(False)
        else:
            self._break_off(far if has_client else near)

    def _break_off(self, failed: Side) -> None:
        """Pass on a side's last bytes and its failure, when they have crossed their link."""
        for side in self._sides:
            side.stop()
        links = self._shared.outbound.links
        if links.effect(*failed.ends):
            links.stream(*failed.ends, partial(self._pass_on_failure, failed))
        else:
            self._pass_on_failure(failed)

    def _pass_on_failure(self, failed: Side) -> None:
        if self._sides:  # It may have been ended meanwhile.
            (other,) = (each for each in self._sides if each is not failed)
            rest, is_complete = other.owed(failed)
            self._deliver(
                [other.socket], rest, Ending.END_AND_RESET if is_complete else Ending.RESET
            )

    def _deliver(self, receivers: Sequence[socket.socket], rest: bytes, ending: Ending) -> None:
        for side in self._sides:
            side.stop()
            if side.socket not in receivers:
                self._shared.lost_peers.forget(side.socket)
                side.socket.close()
        self._sides = ()
        self._shared.outbound.links.watchers.discard(self._links_changed)
        for each in receivers:
            self._deliveries[each] = Delivery(each, rest, ending, partial(self._delivered, each))

    def _delivered(self, receiver: socket.socket) -> None:
        del self._deliveries[receiver]
        if not self._deliveries:
            self.end(True)

    def _endpoint_lost(self) -> None:
        if self._sides:
            self._break_off(self._sides[1])
        else:
            self.end(False)

    def _links_changed(self) -> None:
        """Answer not even keepalive probes for a dead node, and send resets when it is back."""
        links, ends = self._shared.outbound.links, (self._link_end, self._endpoints[0][0])
        if self._server is not None and links.is_dead(*ends):
            with contextlib.suppress(OSError):
                for each in (self._client, self._server):
                    set_deaf(each, True)
                    each.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 0)
                    links.stream(*ends, each.dup().close)  # The duplicate puts off the reset.
            self.end(False)
        elif self._shared.outbound.is_transparent() and links.is_cut(*ends):
            self._set_deaf(True)
            links.stream(*ends, lambda: self._set_deaf(False))

    def _set_deaf(self, is_deaf: bool) -> None:
        with contextlib.suppress(OSError):  # The connection has ended.
            set_deaf(self._client, is_deaf)

    def _dial(self) -> None:
        """Try the endpoints in turn, until one accepts or has to be waited for."""
        while self._endpoints:
            try:
                if self._connect(self._endpoints[0]):
                    self._relay()
                return
            except OSError as error:
                self._give_up(error.errno)
        self.end(False)

    def _connect(self, endpoint: Address) -> bool:
        """Return True if the endpoint has accepted, or else start waiting. Raises OSError."""
        shared, links = self._shared, self._shared.outbound.links
        ends = self._link_end, endpoint[0]
        if links.rules and (links.is_cut(*ends) or links.is_cut(*reversed(ends))):
            self._timer = shared.loop.call_later(tcp.DIAL_SECONDS, self._unanswered)
            return False
        address = shared.address(endpoint, shared.loop.time())
        server = shared.outbound.source(socket.SOCK_STREAM, self._source, self._called, endpoint[0])
        self._server = server = server or socket.socket(family_of(endpoint[0]))
        server.setblocking(False)
        tcp.reset_on_close(server)
        if (code := server.connect_ex(address)) not in (0, errno.EINPROGRESS):
            raise OSError(code, "cannot connect")
        if tcp.is_connected(server):  # On this machine it usually is, which saves the timer.
            return True
        seconds = tcp.DIAL_SECONDS if len(self._endpoints) > 1 else tcp.LAST_DIAL_SECONDS
        shared.poller.watch(server.fileno(), POLLOUT, self._answered)
        self._timer = shared.loop.call_later(seconds, self._redial, errno.ETIMEDOUT)
        return False

    def _answered(self, events: int) -> None:
        assert self._server is not None and self._timer is not None
        self._timer.cancel()
        code = self._server.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        if code not in (0, errno.ECONNRESET, errno.EPIPE):
            self._redial(code)
            return
        self._relay()
        if code and self._sides:  # It has accepted, and may have answered, before it reset.
            self._break_off(self._sides[1])

    def _unanswered(self) -> None:
        """Move an endpoint behind a cut link to the end. Other clients may well reach it."""
        if self._on_dial is not None and not self._waited:
            self._on_dial(self._endpoints[0], False)
        self._waited += tcp.DIAL_SECONDS
        first, *others = self._endpoints
        self._endpoints = (*others, first) if self._waited < tcp.LAST_DIAL_SECONDS else ()
        now = self._shared.loop.time()
        self._shared.outbound.failed(self._source, first, not self._endpoints, now)
        self._dial()

    def _redial(self, code: int) -> None:
        self._give_up(code)
        self._dial()

    def _give_up(self, code: int | None) -> None:
        """Drop the endpoint that was being dialed. `code` is the errno of the failure."""
        endpoint, self._endpoints = self._endpoints[0], self._endpoints[1:]
        now = self._shared.loop.time()
        if code in (errno.ETIMEDOUT, errno.EHOSTUNREACH):
            self._shared.destinations.timed_out(endpoint, now)
        self._shared.outbound.failed(self._source, endpoint, not self._endpoints, now)
        if self._on_dial is not None:
            self._on_dial(endpoint, False)
        self._hang_up()

    def _hang_up(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        if self._server is not None:
            self._shared.poller.forget(self._server.fileno())
            self._shared.lost_peers.forget(self._server)
            self._server.close()
        self._server = self._timer = None

    def _relay(self) -> None:
        shared, client, server = self._shared, self._client, self._server
        assert server is not None
        endpoint = self._endpoints[0]
        shared.destinations.connected(self._source, endpoint, shared.loop.time())
        if self._on_dial is not None:
            self._on_dial(endpoint, True)
        links, ends = shared.outbound.links, (self._link_end, endpoint[0])
        near = Side(client, shared.poller, shared.pipe, self._relayed, links, ends)
        far = Side(server, shared.poller, shared.pipe, self._relayed, links, ends[::-1])
        self._sides = (near, far)
        links.watchers.add(self._links_changed)
        try:
            client.setblocking(False)
            if not endpoint[0].startswith("127."):
                shared.lost_peers.watch(server, self._endpoint_lost)
            near.join(far)
        except OSError:
            self.end(False)
