"""A gRPC server with a method for each behavior that the tests need."""

import asyncio

from podling.aiokit.rpc import listeners
from podling.aiokit.rpc.connection import RpcLimits
from podling.aiokit.rpc.framing import RpcError
from podling.aiokit.rpc.server import RpcServer

LIMITS = RpcLimits(3 << 20, calls=1000)


class Service:
    def __init__(self, limits=LIMITS):
        self.waiting = self.sent = 0
        self.proceed = asyncio.Event()
        methods = (self.echo, self.wait, self.flood, self.refuse, self.crash, self.large, self.hold)
        handlers = {f"/t/{each.__name__}": each for each in methods}
        self.server = RpcServer(handlers, limits, batched=("/t/wait", "/t/crash", "/t/large"))
        (listener,) = listeners.bind("127.0.0.1:0")
        self.port = listener.getsockname()[1]
        self.address = f"127.0.0.1:{self.port}"
        self.server.listen([listener], None)

    async def __aenter__(self):
        self.server.start()
        return self

    async def __aexit__(self, *_):
        await self.server.stop(0)

    async def echo(self, call):
        async for message in call:
            call.send(message)
            await call.drain()

    async def wait(self, call):
        self.waiting += 1
        try:
            await self.proceed.wait()
        finally:
            self.waiting -= 1
        call.send(b"%d" % len([each async for each in call]))

    async def flood(self, call):
        for self.sent in range(100):
            call.send(bytes(100_000))
            await call.drain()

    async def refuse(self, call):
        raise RpcError("NOT_FOUND", (await call.receive_only()).decode(), [("why", "so")])

    async def large(self, call):
        await call.receive_only()
        return bytes(4 << 20)

    async def hold(self, call):
        message = await call.receive_only()
        self.waiting += 1
        await self.proceed.wait()
        return b"%d" % len(message)

    async def crash(self, call):
        raise KeyError("secret")


async def round_trips(channel):
    for _ in range(30):
        assert await channel.ask("/t/echo", b"a").receive_only() == b"a"
