"""Moves the clients of the Service `kubernetes` away from an API server that does not answer.

A server that is cut off or paused cannot close its connections, and HTTP/1.1 has no pings, so
their watches would stay silent. Servers without clients are not checked.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection
from functools import partial

from podling.aiokit import overtaking
from podling.aiokit.clock import next_beat
from podling.aiokit.relay.connection import Connection
from podling.aiokit.relay.destinations import Address
from podling.aiokit.tasks import TaskSet
from podling.proxy.services.balancer import Balancer

log = logging.getLogger(__name__)

OVERTAKEN_MAX = 4
"""The answers of other servers after which one is avoided. It is as high as a failover in ten
seconds allows, because a reset also ends `exec` and logs.
"""
PATIENCE = OVERTAKEN_MAX * overtaking.PROMPT

#: Returns whether the API server at an address passes its readiness checks within so many seconds.
ApiProbe = Callable[[Address, float], Awaitable[bool]]


class ApiHealth:
    """Checks the endpoints of one listener, whose open connections are `connections`."""

    def __init__(
        self, balancer: Balancer, connections: Collection[Connection], probe: ApiProbe
    ) -> None:
        self._balancer = balancer
        self._connections = connections
        self._probe = probe

    async def run(self) -> None:
        loop = asyncio.get_running_loop()
        checks: dict[Address, asyncio.Task[None]] = {}
        async with TaskSet("api-health") as tasks:
            while True:
                await asyncio.sleep(next_beat(loop.time(), overtaking.PERIOD) - loop.time())
                wanted = self._worth_checking()
                self._balancer.unhealthy &= wanted
                for server, check in list(checks.items()):
                    if check.done() or server not in wanted:
                        checks.pop(server).cancel()
                for server in wanted - checks.keys():
                    checks[server] = tasks.spawn(self._check(server), name="check")

    def _worth_checking(self) -> set[Address]:
        if not self._balancer.failover.enabled:
            return set()
        # A server may lose its lease, and so its place in the Service, before it loses its clients.
        servers = {each.endpoint for each in self._connections}
        servers.update(each for each in self._balancer.unhealthy if each in self._balancer)
        return {each for each in servers if self._others(each)}

    def _others(self, server: Address) -> list[Address]:
        return [each for each in self._balancer.route.endpoints if each != server]

    async def _check(self, server: Address) -> None:
        async def is_another_ready() -> bool:
            probes = (self._probe(each, overtaking.PROMPT) for each in self._others(server))
            return any(await asyncio.gather(*probes))

        is_ready = partial(self._probe, server, PATIENCE)
        use = partial(self._use, server)
        await overtaking.judge(is_ready, is_another_ready, use, OVERTAKEN_MAX)

    async def _use(self, server: Address, wanted: bool) -> None:
        if wanted:
            self._balancer.unhealthy.discard(server)
            return
        if server not in self._balancer.unhealthy:
            log.warning("moving pods' connections from API server %s:%d to ready ones", *server)
        self._balancer.unhealthy.add(server)
        for connection in [each for each in self._connections if each.endpoint == server]:
            connection.end(False)
