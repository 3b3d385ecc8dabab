"""Forwards queries outside the cluster's zone to upstream DNS servers, as raw bytes."""

import asyncio
import contextlib
import logging
import math
from collections.abc import Sequence
from pathlib import Path
from typing import cast

from podling.aiokit import resolv_conf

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


class Upstream:
    """Forwards queries over UDP to one server after another. A server that has failed is tried
    last.
    """

    def __init__(self, servers: Sequence[str], port: int = PORT) -> None:
        self._servers = servers
        self._port = port
        self._places = asyncio.Semaphore(IN_FLIGHT_MAX)

    def hides(self, name: str) -> bool:
        """Whether a name counts as unknown, without a query."""
        return False

    def options(self) -> Sequence[str]:
        """Return the options of the machine's resolver."""
        return ()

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
        self._listed = resolv_conf.ResolvConf()
        self._read_at = -math.inf

    def hides(self, name: str) -> bool:
        """If the machine is itself a pod, our pods must not find the Services around it."""
        self._reread()
        return self._listed.is_in_outer_cluster(name)

    def options(self) -> Sequence[str]:
        self._reread()
        return self._listed.options

    async def ask(self, query: bytes, *, whole: bool) -> bytes:
        self._reread()
        return await super().ask(query, whole=whole)

    def _reread(self) -> None:
        now = asyncio.get_running_loop().time()
        if now - self._read_at < REREAD_SECONDS:
            return
        self._read_at = now
        if (listed := resolv_conf.read(str(self._file))) != self._listed:
            log.info("forwarding to the name servers %s", ", ".join(listed.servers) or "(none)")
            self._listed = listed
            self._servers = listed.servers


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
