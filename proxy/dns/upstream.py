"""Forwards queries outside the cluster's zone to upstream DNS servers, as raw bytes."""

import asyncio
import contextlib
import logging
import math
from collections.abc import Sequence
from pathlib import Path
from typing import cast

from podling.aiokit.addresses import is_ip

log = logging.getLogger(__name__)

ASK_SECONDS = 2.0
"""Seconds to wait for one server before trying the next."""
IN_FLIGHT_MAX = 1000
REREAD_SECONDS = 1.0
PORT = 53
TRUNCATED = 0x0200
"""The flag TC (RFC 1035, section 4.1.1)."""


class UpstreamError(Exception):
    """No upstream DNS server answered."""


def servers_of(resolver_file: Path) -> tuple[str, ...]:
    """The name servers of a resolv.conf(5); none if there is no such file."""
    try:
        lines = resolver_file.read_text().splitlines()
    except OSError:
        return ()
    words = [line.split() for line in lines]
    named = [word[1] for word in words if len(word) > 1 and word[0] == "nameserver"]
    return tuple(address for address in named if is_ip(address))


class Upstream:
    """Forwards queries over UDP to one server after another. A server that has failed is tried
    last.
    """

    def __init__(self, servers: Sequence[str], port: int = PORT) -> None:
        self._servers = servers
        self._port = port
        self._places = asyncio.Semaphore(IN_FLIGHT_MAX)

    async def ask(self, query: bytes, *, whole: bool) -> bytes:
        """Return the first answer. With `whole`, retry a truncated one over TCP. Raises
        UpstreamError.
        """
        if self._places.locked():
            raise UpstreamError("too many queries in flight")
        async with self._places:
            for server in self._servers:
                try:
                    async with asyncio.timeout(ASK_SECONDS):
                        answer = await self._ask(server, query)
                        if whole and int.from_bytes(answer[2:4]) & TRUNCATED:
                            return await self._ask_over_tcp(server, query)
                        return answer
                except (OSError, EOFError):
                    self._servers = sorted(self._servers, key=server.__eq__)
        raise UpstreamError(f"no name server answers: {', '.join(self._servers) or '(none)'}")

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

    def __init__(self, resolver_file: Path, port: int = PORT) -> None:
        super().__init__((), port)
        self._file = resolver_file
        self._listed: tuple[str, ...] = ()
        self._read_at = -math.inf

    async def ask(self, query: bytes, *, whole: bool) -> bytes:
        now = asyncio.get_running_loop().time()
        if now - self._read_at >= REREAD_SECONDS:
            self._read_at = now
            if (listed := servers_of(self._file)) != self._listed:
                log.info("forwarding to the name servers %s", ", ".join(listed) or "(none)")
                self._servers = self._listed = listed
        return await super().ask(query, whole=whole)


class _OneAnswer(asyncio.DatagramProtocol):
    """Sends one query over UDP and accepts the answer with the matching ID."""

    def __init__(self, query: bytes, answer: "asyncio.Future[bytes]") -> None:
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
