"""The HTTP proxy on real sockets, between clients and endpoints that other people wrote."""

import asyncio
import contextlib
import socket
from dataclasses import replace
from random import Random

import aiohttp
from aiohttp import web

from podling.aiokit.sockets import addresses
from podling.proxy.http_core.balancing import Balancers, Endpoints
from podling.proxy.http_core.forwarding import Forwarding
from podling.proxy.http_core.pools import Pools
from podling.proxy.http_core.servers import Servers
from podling.proxy.http_core.table import Backend, Listener, Rule, ServicePort, Site

HOST = "127.0.0.1"


def to(service, **options):
    return Backend(ServicePort(service, 80), **options)


def rule(service="web", **options):
    return Rule(**{"name": service, "backends": (to(service),)} | options)


def site(*rules, **options):
    return Site(listeners=(Listener({"": rules or (rule(),)}),), **options)


async def echo(request):
    """Respond with a description of the request."""
    return web.json_response(
        {
            "method": request.method,
            "target": request.raw_path,
            "headers": {
                name.lower(): ",".join(request.headers.getall(name)) for name in request.headers
            },
            "body": (await request.read()).decode(),
            "port": request.transport.get_extra_info("sockname")[1],
            "connection": request.transport.get_extra_info("peername")[1],
        }
    )


async def _dial(endpoint):
    with contextlib.ExitStack() as undo:
        opened = undo.enter_context(socket.socket())
        opened.setblocking(False)
        await asyncio.get_running_loop().sock_connect(opened, endpoint)
        undo.pop_all()
    return opened


class Rig(contextlib.AsyncExitStack):
    def __init__(self):
        super().__init__()
        self.services, self.finished = {}, []
        balancers = Balancers(lambda target: Endpoints(self.services.get(target.service, ())))
        self.forwarding = Forwarding(balancers, Pools(_dial), lambda: 0.0, Random(0))
        self.forwarding.observers.append(self.finished.append)
        self.trusted, self.insiders = (), None
        self.servers = self.port = None
        self.client = aiohttp.ClientSession(cookie_jar=aiohttp.DummyCookieJar())

    async def __aexit__(self, *exception):
        await self.client.close()
        if self.port is not None:
            self.port.close()
            await self.servers.close()
        await super().__aexit__(*exception)

    def serve(self, *rules, **options):
        """Serve these rules, in place of the earlier ones."""
        self.serve_site(site(*rules, **options))

    def serve_site(self, served):
        if self.port is None:
            listener = addresses.listen(HOST, 0, "TCP")
            self.number = listener.getsockname()[1]
            self.servers = Servers(self.forwarding, self.trusted, insiders=self.insiders)
            self.port = self.servers.serve(listener, served)
        self.port.replace(served)

    def set_limits(self, **changes):
        self.forwarding.limits = replace(self.forwarding.limits, **changes)

    def set_endpoints(self, service, endpoints):
        self.services[service] = tuple(endpoints)
        self.forwarding.balancers.changed(service)

    def add(self, service, port):
        self.set_endpoints(service, [*self.services.get(service, ()), (HOST, port)])
        return port

    async def endpoint(self, service="web", handler=echo, tls=None, host=HOST):
        """Start an aiohttp server behind a Service, and return its port."""
        server = web.Server(handler, access_log=None, handler_cancellation=True)
        runner = web.ServerRunner(server, shutdown_timeout=0.01)
        await runner.setup()
        self.push_async_callback(runner.cleanup)
        await web.TCPSite(runner, host, 0, ssl_context=tls).start()
        return self.add(service, runner.addresses[0][1])

    async def scripted(self, script, service="web"):
        """Start a server that calls `script(reader, writer)` after the head of a request."""
        tasks = []

        async def handle(reader, writer):
            tasks.append(asyncio.current_task())
            with (
                contextlib.closing(writer),
                contextlib.suppress(OSError, EOFError, asyncio.CancelledError),
            ):
                await reader.readuntil(b"\r\n\r\n")
                await script(reader, writer)

        async def stop():
            server.close()
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks)

        server = await asyncio.start_server(handle, HOST, 0)
        self.push_async_callback(stop)
        return self.add(service, server.sockets[0].getsockname()[1])

    async def saying(self, response, service="web"):
        """Start a server that sends these bytes and closes the connection."""

        async def script(_reader, writer):
            writer.write(response)

        return await self.scripted(script, service)

    def refusing(self, service="web"):
        bound = self.enter_context(socket.socket())
        bound.bind((HOST, 0))
        return self.add(service, bound.getsockname()[1])

    def url(self, path="/", scheme="http"):
        return f"{scheme}://{HOST}:{self.number}{path}"

    async def fetch(self, path="/", method="GET", scheme="http", **options):
        url = self.url(path, scheme)
        async with self.client.request(method, url, allow_redirects=False, **options) as response:
            response.body = await response.read()
            return response

    async def echoed(self, path="/", method="GET", **options):
        response = await self.fetch(path, method, **options)
        assert response.status == 200, response.body
        return await response.json()

    async def connect(self, **options):
        reader, writer = await asyncio.open_connection(HOST, self.number, **options)
        self.callback(lambda: writer.transport.abort())
        return reader, writer

    async def send(self, data):
        """Send bytes, and return all that arrives until the proxy ends the connection."""
        reader, writer = await self.connect()
        writer.write(data)
        return await reader.read()


async def never(*_):
    await asyncio.Event().wait()


async def until_blocked(writer, piece, most):
    """Write until nothing is taken for a moment, and return how many bytes that were."""
    sent = 0
    with contextlib.suppress(TimeoutError):
        while sent < most:
            writer.write(piece)
            sent += len(piece)
            async with asyncio.timeout(0.2):
                await writer.drain()
    return sent
