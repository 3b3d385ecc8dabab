"""The cluster DNS server: its sockets, and its connection to the API.

Pods ask the same few questions over and over, so encoded answers are cached, keyed by the whole
query except its ID, until the zone changes. The addresses of a name rotate, because most clients
connect to the first one.
"""

import asyncio
import contextlib
import logging
import socket
import time
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from dataclasses import dataclass

import dns.exception

from podling.aiokit.concurrency.tasks import OnDeath, TaskSet
from podling.aiokit.sockets import addresses, kept_listeners
from podling.kube import kinds
from podling.kube.control.informer import InformerFactory
from podling.kube.objects.observations import LOOKUP, NO_SUCH_NAME, Attempt
from podling.proxy.dns import failed_lookups, records, wire
from podling.proxy.dns.answers import NXDOMAIN, Answer, answer, search
from podling.proxy.dns.search_order import SearchOrder
from podling.proxy.dns.upstream import Upstream, UpstreamError
from podling.proxy.dns.wire import NotAQuery, Query
from podling.proxy.failures import FailureRecords
from podling.proxy.readings import Readings
from podling.traffic.ports.low_ports import moved_port

log = logging.getLogger(__name__)

CACHE_BYTES = 4 << 20
BATCH = 64
"""Most datagrams answered in one iteration of the event loop."""
TURN_SECONDS = 0.01
"""The CPU time after which the event loop gets to do other work."""
STREAMS_MAX = 256
"""Most open TCP connections. The oldest is closed to make room for a new one."""
STREAM_IDLE_SECONDS = 10.0
FIRST_LIST_SECONDS = 2.0
SEARCH_SECONDS = 10.0
"""How long a resolver may take from one search domain to the next."""
GLIBC_PAYLOAD = 1200
"""The size that glibc offers with the option `edns0`. Go, c-ares and dig offer 1232."""
_CODE = 0x0F
"""The bits of the response code, in the fourth byte of a message."""


@dataclass(frozen=True, slots=True)
class DnsConfig:
    address: str
    port: int
    domain: str = "cluster.local"
    search_path: Callable[[str], Sequence[str]] = lambda _: ()
    """Returns the search domains to try for a client's address, if its resolver lacks them."""
    is_of_compose: Callable[[str], bool] = lambda _: False
    """Returns whether a client's address is that of a service of a compose file."""


class DnsServer:
    """The component that answers for the cluster's zone over UDP and TCP, and forwards other
    queries.
    """

    name = "dns"

    def __init__(
        self,
        config: DnsConfig,
        informers: InformerFactory,
        upstream: Upstream,
        on_death: OnDeath | None = None,
        keeper: kept_listeners.Keeper | None = None,
        failures: FailureRecords | None = None,
    ) -> None:
        self._failures = failures or FailureRecords()
        self._keeper = keeper or kept_listeners.Keeper()
        self._config = config
        self._services = informers.informer(kinds.SERVICE)
        self._slices = informers.informer(kinds.ENDPOINT_SLICE)
        self._read_services = Readings(self._services, records.read_service)
        self._read_slices = Readings(self._slices, records.read_slice)
        self._upstream = upstream
        self._order = SearchOrder(upstream, self._has_missed)
        self._zone: records.Zone | None = None
        self._cache: dict[tuple[bytes, bool], Iterator[bytes]] = {}
        self._cache_bytes = 0
        self._tasks = TaskSet(self.name, on_death)
        self._udp: socket.socket | None = None
        self._tcp: asyncio.Server | None = None
        self._streams: dict[asyncio.StreamWriter, None] = {}
        self._turns = {stream: _Turns() for stream in (False, True)}

    async def start(self) -> None:
        """Bind the sockets, or raise OSError. Queries in the zone are refused until the Services
        are known.
        """
        host = self._config.address
        address = host, moved_port(host, self._config.port, "UDP")
        stream_address = host, moved_port(host, self._config.port)
        await self._keeper.reclaim(*address, "UDP")
        await self._keeper.reclaim(*stream_address, "TCP")
        self._udp = kept_listeners.take(*address, socket.SOCK_DGRAM)
        if self._udp is not None:  # Queries have waited through a restart, and must not fail now.
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(FIRST_LIST_SECONDS):
                    await self._services.wait_synced()
                    await self._slices.wait_synced()
        self._udp = self._udp or addresses.listen(*address, "UDP")
        asyncio.get_running_loop().add_reader(self._udp, self._serve_datagrams, self._udp)
        listener = addresses.listen(*stream_address, "TCP")
        self._tcp = await asyncio.start_server(self._serve_stream, sock=listener)
        for informer in (self._services, self._slices):
            informer.subscribe(self._forget)
        for each in (self._udp, listener):
            await self._keeper.keep(each)

    async def stop(self) -> None:
        if self._udp is not None:
            asyncio.get_running_loop().remove_reader(self._udp)
            self._udp.close()
            self._udp = None
        if self._tcp is not None:
            self._tcp.close()
        for writer in list(self._streams):
            writer.transport.abort()
        await self._tasks.close()

    def respond(self, data: bytes, *, stream: bool) -> bytes | None:
        """Return the answer if it is known locally, or None if it depends on the client or on the
        upstream servers.

        Raises NotAQuery.
        """
        key = (data[2:], stream)
        known = self._cache.get(key)
        if known is not None:
            return data[:2] + next(known)
        query = wire.decode(data)
        if isinstance(query, bytes):
            return query
        try:
            encoded = self._encode(query, stream=stream)
        except dns.exception.DNSException:  # such as an externalName with too long a label
            return wire.failure(query)
        if encoded is not None and self._zone is not None:
            if self._cache_bytes >= CACHE_BYTES:
                self._cache, self._cache_bytes = {}, 0
            self._cache_bytes += len(data) + len(encoded)
            self._cache[key] = known = wire.rotations(encoded[2:])
            return data[:2] + next(known)
        return encoded

    def _serve_datagrams(self, udp: socket.socket) -> None:
        """Answer the waiting queries. A plain socket costs much less per query than a transport."""
        end = time.thread_time() + TURN_SECONDS
        for _ in range(BATCH):
            try:
                # One byte more than the limit is enough to tell that a query is too long.
                data, client = udp.recvfrom(wire.QUERY_MAX + 1)
                answered = self.respond(data, stream=False)
                if answered is None:
                    self._tasks.spawn(self._forward(data, udp, client), name="forward")
                else:
                    udp.sendto(answered, client)
                    if answered[3] & _CODE:
                        self._note(data, answered, client[0])
            except BlockingIOError:
                return
            except NotAQuery, OSError:
                pass  # A client whose answer cannot be sent asks again.
            if time.thread_time() > end:
                return

    async def _forward(self, data: bytes, udp: socket.socket, client: tuple[str, int]) -> None:
        answered = await self._resolve(data, client[0], stream=False)
        with contextlib.suppress(OSError):
            udp.sendto(answered, client)
        self._note(data, answered, client[0])

    def _note(self, query: bytes, answered: bytes, client: str) -> None:
        """Record a query if it has failed."""
        if code := answered[3] & _CODE:
            now = asyncio.get_running_loop().time()
            self._failures.add(client, failed_lookups.attempt(query, code), now)

    def _has_missed(self, client: str, name: str) -> bool:
        """Whether a pod of a compose file has just tried a name with the cluster's domain."""
        tried = Attempt(LOOKUP, f"{name}.{self._config.domain}", "", 0, (NO_SUCH_NAME,))
        seconds = self._failures.seconds_since(client, tried, asyncio.get_running_loop().time())
        return seconds < SEARCH_SECONDS and self._config.is_of_compose(client)

    def _encode(self, query: Query, *, stream: bool) -> bytes | None:
        found = self._answer(query, stream=stream)
        if found is None or found.alias:
            return None
        if self._zone is None:
            return wire.failure(query)
        return self._whole(query, found, stream=stream)

    def _answer(self, query: Query, *, stream: bool) -> Answer | None:
        zone = self._current_zone() or records.Zone()
        most = wire.records_max(_size_max(query, stream=stream))
        return answer(query.name, query.type, zone, self._config.domain, most=most)

    def _whole(self, query: Query, found: Answer, *, stream: bool) -> bytes:
        return wire.encode(query, found, self._config.domain, _size_max(query, stream=stream))

    def _current_zone(self) -> records.Zone | None:
        """Return the zone, rebuilding it after a change; None until the Services are known."""
        synced = self._services.synced and self._slices.synced
        if self._zone is None and synced:
            self._zone = records.build(self._read_services.current(), self._read_slices.current())
        return self._zone

    def _forget(self, _: str) -> None:
        self._zone = None
        self._cache, self._cache_bytes = {}, 0

    def _has_searched(self, query: Query) -> bool:
        """Whether a pod's resolver applies the search domains itself, so that a name is complete.

        A query does not show whether the name had a final dot. But the variables that give glibc
        those domains also turn on EDNS, which proves that it read them unless resolv.conf does too.
        """
        return query.message.payload == GLIBC_PAYLOAD and "edns0" not in self._upstream.options()

    def _answer_foreign(
        self, query: Query, search_path: Sequence[str], *, stream: bool
    ) -> Answer | None:
        """Return the answer for a name outside the zone, or None to forward the query."""
        if search_path:
            zone = self._current_zone() or records.Zone()
            domain, most = self._config.domain, wire.records_max(_size_max(query, stream=stream))
            if found := search(query.name, query.type, zone, domain, search_path, most):
                return found
        return NXDOMAIN if self._upstream.hides(query.name) else None

    async def _resolve(self, data: bytes, client: str, *, stream: bool) -> bytes:
        """Answer for a name outside the zone, or for one whose CNAME leads out of it."""
        query = wire.decode(data)
        if isinstance(query, bytes):
            return query
        try:
            search_path = self._config.search_path(client)
            if search_path and self._has_searched(query):
                search_path = ()
                data = wire.question(query, query.name)  # Some name servers fail with EDNS.
            async with self._turns[stream].take():
                found = self._answer(query, stream=stream)
                found = found or self._answer_foreign(query, search_path, stream=stream)
                if found is not None and not found.alias:
                    return self._whole(query, found, stream=stream)
            if found is None:
                answered = await self._upstream.ask(data, whole=stream)
                if not answered[3] & _CODE and await self._order.is_captured(query, client):
                    return self._whole(query, NXDOMAIN, stream=stream)
                return answered
            response = await self._upstream.ask(wire.question(query, found.alias), whole=True)
            return self._whole(query, wire.continued(found, response), stream=stream)
        except (UpstreamError, dns.exception.DNSException) as error:
            log.debug("%s", error)
            return wire.failure(query)

    async def _serve_stream(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        """Serve one TCP connection, whose messages have a length prefix (RFC 1035, section
        4.2.2).
        """
        if len(self._streams) >= STREAMS_MAX:
            oldest = next(iter(self._streams))
            del self._streams[oldest]
            oldest.transport.abort()
        self._streams[writer] = None
        try:
            while True:
                async with asyncio.timeout(STREAM_IDLE_SECONDS):
                    length = int.from_bytes(await reader.readexactly(2))
                    data = await reader.readexactly(length)
                    async with self._turns[True].take():
                        answered = self.respond(data, stream=True)
                    client = (writer.get_extra_info("peername") or [""])[0]
                    if answered is None:
                        answered = await self._resolve(data, client, stream=True)
                    self._note(data, answered, client)
                    writer.write(len(answered).to_bytes(2) + answered)
                    await writer.drain()
        except NotAQuery, TimeoutError, OSError, asyncio.IncompleteReadError:
            pass  # a silent, closed or malformed connection is dropped
        finally:
            self._streams.pop(writer, None)
            if writer.transport.get_write_buffer_size():  # It does not read.
                writer.transport.abort()
            writer.close()


class _Turns:
    """Spreads the work of many tasks over time, since the loop would run them all at once."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._spent = 0.0

    @contextlib.asynccontextmanager
    async def take(self) -> AsyncIterator[None]:
        """Wait for a turn, during which nothing may be awaited."""
        async with self._lock:
            if self._spent > TURN_SECONDS:
                await asyncio.sleep(self._spent / 4)
                self._spent = 0.0
            began = time.thread_time()
            try:
                yield
            finally:
                self._spent += time.thread_time() - began


def _size_max(query: Query, *, stream: bool) -> int:
    return wire.STREAM_MAX if stream else wire.udp_size(query)
