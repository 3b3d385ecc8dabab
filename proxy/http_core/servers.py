"""Accepts clients on listening sockets, and bounds their number."""

import asyncio
import itertools
import logging
import socket
import ssl
import time
import weakref
from collections.abc import Callable
from dataclasses import replace

from podling.aiokit.concurrency.tasks import TaskSet, contain
from podling.proxy.http_core import certificates, local_names, tls_contexts, trusted_proxies
from podling.proxy.http_core.client_connection import ClientConnection, Codec, Service
from podling.proxy.http_core.exchange import Exchange
from podling.proxy.http_core.forwarding import Forwarding
from podling.proxy.http_core.http1_server import Http1Server
from podling.proxy.http_core.http2_server import Http2Server
from podling.proxy.http_core.messages import Downstream, Handler, Peer, Request
from podling.proxy.http_core.routing import Router
from podling.proxy.http_core.table import Site
from podling.proxy.http_core.upload_windows import WindowBudget
from podling.traffic.relay.tcp import reset_on_close
from podling.traffic.relay.tls_transport import Tls, open_tls
from podling.traffic.relay.transports import Transports

log = logging.getLogger(__name__)

ACCEPTS_AT_ONCE = 8
"""The connections that are accepted before other work gets a turn."""
ACCEPT_PAUSE = 0.1
"""Seconds to wait when accepting fails, usually for lack of file descriptors."""
CLOSING_SECONDS = 3600.0
"""For which a closing TLS connection may send to a slow client. `Limits.stall` ends it earlier."""
KEEPALIVE_SECONDS = 300
EVICTION_SEARCH = 64
"""The connections among which one without a request is sought, to make room for a new one."""


class Servers:
    """All client connections of a node's HTTP proxy. They outlive the port that accepted them."""

    def __init__(
        self,
        forwarding: Forwarding,
        trusted: trusted_proxies.Networks = (),
        *,
        insiders: local_names.Insiders | None = None,
        on_full: Callable[[int], None] = lambda _: None,
    ) -> None:
        """If `insiders` are given, names below `localhost` answer only them.

        `on_full` is given the limit of connections whenever a new one is reset for it.
        """
        self.insiders = insiders
        self._on_full = on_full
        self.trusted = trusted
        self.forwarding = forwarding
        self.connections: dict[ClientConnection, None] = {}
        self.windows = WindowBudget()
        self._transports = Transports()
        self._tasks = TaskSet("http-servers", contain)
        self._sweeping: asyncio.Task[None] | None = None

    def serve(self, listener: socket.socket, site: Site) -> Port:
        """Serve a site on a non-blocking listener, which the result owns."""
        return Port(self, listener, site)

    def admit(
        self, service: Service, accepted: socket.socket, tls: ssl.SSLContext | None = None
    ) -> None:
        """Take over a new connection, or reset it if all that are allowed are busy."""
        if len(self.connections) >= self.forwarding.limits.connections and not self._evict():
            reset_on_close(accepted)
            accepted.close()
            self._on_full(self.forwarding.limits.connections)
            return
        connection = ClientConnection(service)
        self.connections[connection] = None
        if tls is None:
            self._transports.open(accepted, connection)
        else:
            handshake = self._shake_hands(connection, accepted, tls)
            task = connection.handshake = self._tasks.spawn(handshake, name="handshake")
            task.add_done_callback(lambda _: self._handshake_ended(connection, accepted))
        if self._sweeping is None:
            self._sweeping = self._tasks.keep(self._sweep, name="sweep")

    def drain(self) -> None:
        """Have every client open a new connection for its next request."""
        for connection in list(self.connections):
            connection.drain()

    async def close(self) -> None:
        """End all connections and requests. Close the ports before calling this."""
        for connection in list(self.connections):
            connection.abort()
        await self._tasks.close()
        self._transports.close()
        await self.forwarding.close()
        await asyncio.sleep(0)  # Protocols learn of the end on the event loop's next turn.

    def _evict(self) -> bool:
        for connection in list(itertools.islice(self.connections, EVICTION_SEARCH)):
            del self.connections[connection]
            if not connection.busy:
                connection.abort()
                return True
            self.connections[connection] = None  # The next search begins after it.
        return False

    async def _shake_hands(
        self, connection: ClientConnection, accepted: socket.socket, context: ssl.SSLContext
    ) -> None:
        tls = Tls(context, server=True, closing_seconds=CLOSING_SECONDS)
        try:
            await open_tls(self._transports, accepted, connection, tls)
        except OSError as error:
            log.debug("a connection failed before its first request: %r", error)

    def _handshake_ended(self, connection: ClientConnection, accepted: socket.socket) -> None:
        if connection.handshake is not None:  # It has failed, or was canceled.
            self.connections.pop(connection, None)
            accepted.close()

    async def _sweep(self) -> None:
        forwarding = self.forwarding
        while self.connections or forwarding.pools:
            await asyncio.sleep(forwarding.limits.sweep)
            now = forwarding.loop.time()
            for connection in list(self.connections):
                connection.check_deadline(now)
            forwarding.pools.sweep(now - forwarding.limits.pooled)
        self._sweeping = None


class Port:
    """One listening socket. Its site can be replaced at any time, also for open connections."""

    def __init__(self, servers: Servers, listener: socket.socket, site: Site) -> None:
        self.limits = servers.forwarding.limits
        self.tls: ssl.SSLContext | None = None
        self._servers = servers
        self._listener = listener
        self._number: int = listener.getsockname()[1]
        self._loop = asyncio.get_running_loop()
        self._names: weakref.WeakKeyDictionary[object, str] = weakref.WeakKeyDictionary()
        self._router = Router(Site(listeners=()))
        # Without it, a WebSocket whose client has vanished would stay open forever.
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, KEEPALIVE_SECONDS)
        self.replace(site)
        self._listen()

    @property
    def site(self) -> Site:
        return self._router.site

    def replace(self, site: Site) -> None:
        old = self.site
        if site is old:
            return
        self._router = Router(site, time.thread_time)
        if (site.tls, site.client_verification) != (old.tls, old.client_verification):
            self._drain()
            self.tls = tls_contexts.accepting(site.client_verification) if site.tls else None
            if self.tls is not None:
                self.tls.sni_callback = self._choose_certificate

    def close(self) -> None:
        """Stop listening. Requests in progress go on."""
        if self._listener.fileno() >= 0:
            self._loop.remove_reader(self._listener)
        self._listener.close()
        self._router = Router(Site(listeners=()))
        self._drain()

    def handle(self, request: Request, peer: Peer, downstream: Downstream) -> Handler:
        insiders = self._servers.insiders
        if insiders is not None and local_names.is_local(request.authority):
            peer = replace(peer, is_outsider=not insiders.have_sent(request, peer.address))
        if self._servers.trusted:
            peer = trusted_proxies.client(request, peer, self._servers.trusted)
        return Exchange(self._servers.forwarding, self._router, request, peer, downstream)

    def peer(self, transport: asyncio.Transport) -> Peer:
        address = (transport.get_extra_info("peername") or ("0.0.0.0",))[0]
        session = transport.get_extra_info("ssl_object")
        name = "" if session is None else self._names.pop(session, "")
        return Peer(address, self._number, session is not None, name)

    def codec(self, connection: ClientConnection, *, http2: bool) -> Codec:
        return Http2Server(connection, self._servers.windows) if http2 else Http1Server(connection)

    def closed(self, connection: ClientConnection) -> None:
        self._servers.connections.pop(connection, None)

    def _drain(self) -> None:
        for connection in [one for one in self._servers.connections if one.service is self]:
            connection.drain()

    def _listen(self) -> None:
        if self._listener.fileno() >= 0:
            self._loop.add_reader(self._listener, self._accept)

    def _accept(self) -> None:
        for _ in range(ACCEPTS_AT_ONCE):
            try:
                accepted, _ = self._listener.accept()
            except BlockingIOError, ConnectionAbortedError:
                return
            except OSError as error:
                log.warning("cannot accept a connection: %s", error)
                self._loop.remove_reader(self._listener)
                self._loop.call_later(ACCEPT_PAUSE, self._listen)
                return
            self._servers.admit(self, accepted, self.tls)

    def _choose_certificate(
        self, session: ssl.SSLSocket | ssl.SSLObject, name: str | None, _: object
    ) -> int | None:
        site, name = self.site, (name or "").lower()
        certificate = certificates.choose(site, name, self._servers.forwarding.clock())
        if certificate is None:
            return ssl.ALERT_DESCRIPTION_UNRECOGNIZED_NAME
        try:
            session.context = tls_contexts.serving(certificate, site.client_verification)
        except ssl.SSLError as error:
            log.warning("the certificate for %r cannot be used: %s", name, error)
            return ssl.ALERT_DESCRIPTION_INTERNAL_ERROR
        self._names[session] = name
        return None
