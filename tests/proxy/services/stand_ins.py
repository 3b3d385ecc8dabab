"""What surrounds a service proxy: its machine's sockets, a mesh, and a reader of its Events."""

import asyncio
import errno
import socket

from podling.aiokit.sockets import addresses
from podling.kube.objects import meta
from podling.proxy.services.listeners import Callers
from podling.proxy.services.service_proxy import ServiceProxy
from tests.proxy.services.own_sockets import OwnSockets


class AnyPortSockets(OwnSockets):
    """`ProxySockets` that serve each frontend on some free port of localhost."""

    def __init__(self):
        super().__init__()
        self.held = {}
        self.internal = set()
        self.errors = {}
        """The error numbers with which some ports cannot be bound."""

    async def listen(self, frontend):
        if number := self.errors.get(frontend.port):
            raise OSError(number, errno.errorcode[number])
        assert frontend not in self.held
        self.held[frontend] = addresses.listen("127.0.0.1", 0, frontend.protocol)
        return self.held[frontend]

    async def release(self, frontend):
        assert self.held.pop(frontend).fileno() == -1

    async def keep_internal(self, frontends):
        self.internal = set(frontends)


class Mesh:
    """An `Interceptor` that shows the table, and with what each connection arrives."""

    def __init__(self):
        self.table = None
        self.kept_open = ()
        self.left_alone = ()
        self._arrivals = asyncio.Queue()

    async def prepare(self, table, changed):
        self.table, self.changed = table, changed
        return self.kept_open

    def takes(self, service):
        return service not in self.left_alone

    def take(self, arrival):
        arrival.socket.close()
        self._arrivals.put_nowait(arrival)

    async def arrival_at(self, listener):
        with socket.create_connection(listener.getsockname(), 30):
            return await asyncio.wait_for(self._arrivals.get(), 30)


class Proxy:
    """A `ServiceProxy` with these surroundings, which runs inside `async with`."""

    def __init__(self, cluster, node, survivors=None, **options):
        self.sockets, self.mesh, self.events, self.offloaded = AnyPortSockets(), Mesh(), [], []
        callers = Callers(
            interceptor=self.mesh, offload=self.offloaded.append, survivors=lambda: survivors
        )
        self._proxy = ServiceProxy(
            node, cluster.informers, self.sockets, self, callers=callers, **options
        )

    def event(self, obj, type_, reason, message):
        self.events.append((meta.key(obj), type_, reason, message))

    def unserved(self):
        return self._proxy.unserved()

    async def __aenter__(self):
        await self._proxy.start()
        return self

    async def __aexit__(self, *_):
        await self._proxy.stop()
        assert all(each.fileno() == -1 for each in self.sockets.held.values())


class Only:
    """A `Guard` that lets one client call some endpoints with one protocol."""

    def __init__(self, client, protocol, *endpoints):
        self._allowed = {(client, each, protocol) for each in endpoints}

    def permitted(self, client, endpoints, protocol):
        return [each for each in endpoints if (client, each, protocol) in self._allowed]


class Witness:
    def __init__(self):
        self.accepted, self.refusals = [], []

    def now(self):
        return 7.0

    def connected(self, *facts):
        self.accepted.append(facts)

    def refused(self, *facts):
        self.refusals.append(facts)
