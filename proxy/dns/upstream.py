"""Forwards queries outside the cluster's zone to upstream DNS servers, as raw bytes."""

import asyncio
import contextlib
import logging
import math
import socket
from collections import Counter
from collections.abc import Callable, Sequence
from pathlib import Path
from random import Random
from typing import cast

from podling.aiokit.sockets import addresses, resolv_conf
from podling.aiokit.system import ids
from podling.proxy.dns import forwarded
from podling.proxy.dns.cache import Cache
from podling.proxy.dns.forwarded import Question, Reply
from podling.proxy.dns.loops import Loops

log = logging.getLogger(__name__)

ASK_SECONDS = 2.0
"""Seconds to wait for one server before trying the next."""
IN_FLIGHT_MAX = 1000
SAME_MAX = 4
"""Most equal queries that are forwarded at once. Further ones share their answers, which ends a
loop. With only one, a single lost datagram would fail all clients.
"""
REREAD_SECONDS = 1.0
PORT = 53
TRUNCATED = 0x0200
"""The flag TC (RFC 1035, section 4.1.1)."""


class UpstreamError(Exception):
    """No upstream DNS server answered."""


class Upstream:
    """Forwards queries over UDP to one server after another. A server that has failed is tried
    last. After REFUSED or SERVFAIL the next one is asked. Answers are cached.
    """

    def __init__(self, servers: Sequence[str], port: int = PORT, rng: Random | None = None) -> None:
        self.on_loop: Callable[[str], None] = lambda _: None
        """Is given a message for the user when a server is found to send queries back."""
        self._rng = rng or ids.system_rng()
        self._names: Counter[bytes] = Counter()
        """How many clients wait for each name."""
        self._use(servers)
        self._port = port
        self._places = asyncio.Semaphore(IN_FLIGHT_MAX)

    def hides(self, name: str) -> bool:
        """Whether a name counts as unknown, without a query."""
        return False

    def options(self) -> Sequence[str]:
        """Return the options of the machine's resolver."""
        return ()

    def searches(self) -> Sequence[str]:
        """Return the search domains of the machine's resolver."""
        return ()

    async def ask(self, query: bytes, *, whole: bool) -> bytes:
        """Return the first answer. With `whole`, retry a truncated one over TCP. Raises
        UpstreamError.
        """
        question = forwarded.read_question(query)
        if question is not None:
            self._check_for_probe(question.name)
            if (known := self._cache.get(question, _now(), whole=whole)) is not None:
                return known
        if self._places.locked():
            raise UpstreamError("too many queries in flight")
        async with self._places:
            if question is None:
                return await self._ask_each(query, None, whole=whole)
            self._names[question.name] += 1
            try:
                return await self._ask_or_join(query, question, whole=whole)
            finally:
                self._names[question.name] -= 1
                if not self._names[question.name]:
                    del self._names[question.name]

    def _use(self, servers: Sequence[str]) -> None:
        """Forward to these servers, and forget what the former ones have said."""
        self._servers = servers
        self._cache = Cache()
        self._loops = Loops(self._rng.randbytes)
        self._flights: dict[tuple[bytes, int], set[asyncio.Future[Reply | None]]] = {}

    async def _ask_or_join(self, query: bytes, question: Question, *, whole: bool) -> bytes:
        cache, all_flights = self._cache, self._flights  # `_use` may replace them meanwhile.
        key = question.key, 0 if whole else question.udp_size
        flights = all_flights.setdefault(key, set())
        if len(flights) >= SAME_MAX:
            for flight in asyncio.as_completed(flights):
                if (shared := await flight) is not None:
                    return shared.to(question)
            raise UpstreamError("no name server has answered the same query")
        flights.add(own := asyncio.get_running_loop().create_future())
        reply = None
        try:
            # A pod that could choose the ID could more easily forge an answer for all others.
            asked = self._rng.randbytes(2) + query[2:]
            answer = await self._ask_each(asked, question.name, whole=whole)
            if (reply := forwarded.read_reply(question, answer)) is not None:
                cache.put(question, reply, _now())
            return query[:2] + answer[2:]
        finally:
            own.set_result(reply)
            flights.remove(own)
            if not flights:
                del all_flights[key]

    async def _ask_each(self, query: bytes, name: bytes | None, *, whole: bool) -> bytes:
        declined = None
        for server in self._servers:
            try:
                async with asyncio.timeout(ASK_SECONDS):
                    answer = await self._ask(server, query)
                    if whole and int.from_bytes(answer[2:4]) & TRUNCATED:
                        answer = await self._ask_over_tcp(server, query)
            except OSError, EOFError:
                self._servers = sorted(self._servers, key=server.__eq__)
                self._probe_if_repeated(server, name)
                continue
            if forwarded.is_server_failure(answer):
                self._probe_if_repeated(server, name)
            elif not forwarded.is_refusal(answer):
                return answer
            declined = answer
        if declined is not None:
            return declined
        raise UpstreamError(f"no name server answers: {', '.join(self._servers) or '(none)'}")

    def _probe_if_repeated(self, server: str, name: bytes | None) -> None:
        if name and self._names[name] > 1 and (probe := self._loops.suspect(server, name, _now())):
            with (
                contextlib.suppress(OSError),
                addresses.socket_for(server, socket.SOCK_DGRAM) as sender,
            ):
                sender.sendto(probe, socket.MSG_DONTWAIT, (server, self._port))

    def _check_for_probe(self, name: bytes) -> None:
        if (server := self._loops.probed_with(name)) is None:
            return
        if self._loops.confirm(server, _now()):
            text = (
                f"the name server {server} sends queries back to cluster DNS, so they fail: remove "
                "it from the machine's /etc/resolv.conf, or let it forward only the cluster's "
                "domain to cluster DNS"
            )
            log.warning("%s", text)
            self.on_loop(text)
        raise UpstreamError("a probe has come back")

    async def _ask_over_tcp(self, server: str, query: bytes) -> bytes:
        reader, writer = await asyncio.open_connection(server, self._port)
        with contextlib.closing(writer):
            writer.write(len(query).to_bytes(2) + query)
            return await reader.readexactly(int.from_bytes(await reader.readexactly(2)))

    async def _ask(self, server: str, query: bytes) -> bytes:
        loop = asyncio.get_running_loop()
        transport, protocol = await loop.create_datagram_endpoint(
            lambda: _OneAnswer(query, loop.create_future()), remote_addr=(server, self._port)
        )
        try:
            return await protocol.answer
        finally:
            transport.close()


class MachineUpstream(Upstream):
    """Forwards to the name servers in a resolv.conf(5), which it rereads as the network changes."""

    def __init__(self, resolver_file: Path, port: int = PORT, rng: Random | None = None) -> None:
        super().__init__((), port, rng)
        self._file = resolver_file
        self._listed = resolv_conf.ResolvConf()
        self._read_at = -math.inf

    def hides(self, name: str) -> bool:
        """If the machine is itself a pod, our pods must not find the Services around it."""
        self._reread()
        return self._listed.is_in_outer_cluster(name)

    def options(self) -> Sequence[str]:
        self._reread()
        return self._listed.options

    def searches(self) -> Sequence[str]:
        self._reread()
        return self._listed.searches

    async def ask(self, query: bytes, *, whole: bool) -> bytes:
        self._reread()
        return await super().ask(query, whole=whole)

    def _reread(self) -> None:
        now = _now()
        if now - self._read_at < REREAD_SECONDS:
            return
        self._read_at = now
        if (listed := resolv_conf.read(str(self._file))) != self._listed:
            log.info("forwarding to the name servers %s", ", ".join(listed.servers) or "(none)")
            self._listed = listed
            self._use(listed.servers)


def _now() -> float:
    return asyncio.get_running_loop().time()


class _OneAnswer(asyncio.DatagramProtocol):
    """Sends one query over UDP and accepts the answer with the matching ID."""

    def __init__(self, query: bytes, answer: asyncio.Future[bytes]) -> None:
        self._query = query
        self.answer = answer

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        cast(asyncio.DatagramTransport, transport).sendto(self._query)

    def datagram_received(self, data: bytes, addr: object) -> None:
        if data[:2] == self._query[:2] and not self.answer.done():
            self.answer.set_result(data)

    def error_received(self, exc: Exception) -> None:
        if not self.answer.done():
            self.answer.set_exception(exc)
