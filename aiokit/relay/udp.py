"""Relays UDP datagrams between the clients of one socket and their endpoints.

A flow is identified by a client's address and port. It has its own connected socket, and keeps its
endpoint until it goes idle or the endpoint is removed; a refusal may end it too. A datagram that
cannot be sent immediately is dropped.
"""

import asyncio
import contextlib
import math
import socket
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from podling.aiokit.addresses import family_of
from podling.aiokit.relay.destinations import Address, Destinations, Outbound

IDLE_SECONDS = 120.0
"""Idle timeout of a flow, as in conntrack. A flow ends after one to two such periods of silence."""
FLOWS_MAX = 512
"""Most flows per listener, so that a flood cannot use up all descriptors. The flow that has been
idle longest is dropped first.
"""
DATAGRAM_MAX = 65535
BATCH = 32
"""Most datagrams read from one socket in one iteration of the event loop."""
_IP_PKTINFO = 8


@dataclass(slots=True)
class _Flow:
    client: Address
    endpoint: Address
    upstream: socket.socket
    reply_from: list[tuple[int, int, bytes]]
    """Ancillary data for replies: a wildcard listener must reply from the address that was
    called.
    """
    active: bool = True


class UdpRelay:
    """Relays the datagrams of a bound, non-blocking socket until `close`, which closes the
    socket.
    """

    def __init__(
        self, listener: socket.socket, destinations: Destinations, outbound: Outbound
    ) -> None:
        self._listener = listener
        self._destinations = destinations
        self._outbound = outbound
        self._flows: OrderedDict[Address, _Flow] = OrderedDict()
        self._loop = asyncio.get_running_loop()
        self._timer = self._loop.call_later(IDLE_SECONDS, self._expire)
        listener.setsockopt(socket.IPPROTO_IP, _IP_PKTINFO, 1)
        self._loop.add_reader(listener, self._from_clients)

    def close(self) -> None:
        self._timer.cancel()
        for flow in list(self._flows.values()):
            self._end(flow)
        self._loop.remove_reader(self._listener)
        self._listener.close()

    def _from_clients(self) -> None:
        with contextlib.suppress(OSError):
            for _ in range(BATCH):
                data, called, _, client = self._listener.recvmsg(DATAGRAM_MAX, 64)
                flow = self._current(client) or self._begin(client, called)
                if flow is not None and self._outbound.links.rules:
                    end = self._outbound.end_of(client[0])
                    self._cross(end, flow.endpoint[0], partial(flow.upstream.send, data))
                elif flow is not None:
                    try:
                        flow.upstream.send(data)
                    except ConnectionRefusedError:
                        self._refused(flow)

    def _from_endpoint(self, flow: _Flow) -> None:
        self._touch(flow)
        try:
            for _ in range(BATCH):
                data = flow.upstream.recv(DATAGRAM_MAX)
                if self._outbound.links.rules:
                    reply = partial(self._listener.sendmsg, [data], flow.reply_from, 0, flow.client)
                    self._cross(flow.endpoint[0], self._outbound.end_of(flow.client[0]), reply)
                else:
                    self._listener.sendmsg([data], flow.reply_from, 0, flow.client)
        except BlockingIOError:
            pass
        except OSError:
            self._refused(flow)

    def _refused(self, flow: _Flow) -> None:
        if self._destinations.refused_flow(flow.endpoint, self._loop.time()):
            self._end(flow)

    def _cross(self, source: str, destination: str, send: Callable[[], int]) -> None:
        """Send a datagram late or not at all, as the faults of its link demand."""

        def arrive() -> None:
            with contextlib.suppress(OSError):  # The flow may have ended meanwhile.
                send()

        if not math.isinf(seconds := self._outbound.links.transit(source, destination)):
            self._loop.call_later(seconds, arrive)

    def _current(self, client: Address) -> _Flow | None:
        flow = self._flows.get(client)
        if flow is None:
            return None
        if flow.endpoint not in self._destinations:
            self._end(flow)
            return None
        self._touch(flow)
        return flow

    def _begin(self, client: Address, called: list[tuple[int, int, bytes]]) -> _Flow | None:
        endpoints = self._destinations.order(client[0], self._loop.time())
        if not endpoints:
            return None
        if len(self._flows) >= FLOWS_MAX:
            self._end(next(iter(self._flows.values())))
        host, port = self._outbound.address(endpoints[0], "UDP")
        local = next((socket.inet_ntoa(info[8:]) for _, _, info in called), "")
        upstream = self._outbound.source(socket.SOCK_DGRAM, client[0], local, host)
        upstream = upstream or socket.socket(family_of(host), socket.SOCK_DGRAM)
        try:
            upstream.setblocking(False)
            upstream.connect((host, port))
        except OSError:
            upstream.close()
            raise
        self._destinations.connected(client[0], endpoints[0], self._loop.time())
        # struct in_pktinfo: any interface, and the header's destination as the source.
        reply_from = [(level, kind, bytes(4) + info[8:] * 2) for level, kind, info in called]
        flow = self._flows[client] = _Flow(client, endpoints[0], upstream, reply_from)
        self._loop.add_reader(upstream, self._from_endpoint, flow)
        return flow

    def _touch(self, flow: _Flow) -> None:
        flow.active = True
        self._flows.move_to_end(flow.client)

    def _end(self, flow: _Flow) -> None:
        del self._flows[flow.client]
        self._loop.remove_reader(flow.upstream)
        flow.upstream.close()

    def _expire(self) -> None:
        self._timer = self._loop.call_later(IDLE_SECONDS, self._expire)
        for flow in list(self._flows.values()):
            if not flow.active:
                self._end(flow)
            flow.active = False
