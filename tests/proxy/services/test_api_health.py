"""When the clients of the Service `kubernetes` are moved away from an API server."""

import asyncio
from dataclasses import replace

import pytest

from podling.aiokit.tasks import TaskSet
from podling.proxy.services.api_health import ApiHealth
from podling.proxy.services.balancer import Balancer
from podling.proxy.services.routing_table import API_SERVICE, Endpoint, Route
from tests.proxy.services.own_sockets import OwnSockets
from tests.virtual_time import in_virtual_time

A, B, C = (Endpoint(f"127.1.255.{number}", 6443) for number in (1, 2, 3))
SILENT = 1000


class Client:
    def __init__(self, endpoint, connections):
        self.endpoint = endpoint
        self._connections = connections
        connections.add(self)

    def end(self, complete):
        assert not complete
        self._connections.remove(self)


class Service(TaskSet):
    """Three servers that answer after their `lags`. A and B have a client each."""

    def __init__(self, lags):
        super().__init__("test")
        self.lags = lags
        self.asked = []
        self.balancer = Balancer(Route(API_SERVICE, "", (A, B, C), ()), OwnSockets().affinities)
        self._connections = set()
        for each in (A, B):
            Client(each, self._connections)
        self._health = ApiHealth(self.balancer, self._connections, self._probe)
        self._running = self.spawn(self._health.run(), name="health")

    async def _probe(self, server, seconds):
        self.asked.append(server)
        lag = self.lags.get(server, 0)
        await asyncio.sleep(min(lag, seconds))
        return lag < seconds

    def list_only(self, *servers):
        self.balancer.route = replace(self.balancer.route, ready=servers)

    async def after(self, seconds):
        """Return the servers that still have their client, and those that get new ones."""
        self.asked.clear()
        await asyncio.sleep(seconds)
        assert not self._running.done()
        return {each.endpoint for each in self._connections}, set(self.balancer.order("pod", 0))


@in_virtual_time
async def test_a_silent_server_loses_its_clients_and_gets_none_until_it_answers(caplog):
    async with Service({A: SILENT}) as service:
        assert await service.after(6.5) == ({B}, {B, C})
        assert await service.after(60) == ({B}, {B, C})
        assert caplog.text.count("from API server 127.1.255.1:6443") == 1
        service.lags.clear()
        assert await service.after(7) == ({B}, {A, B, C})


@in_virtual_time
async def test_one_ready_server_is_enough_to_move_to():
    async with Service({A: SILENT, B: SILENT}) as service:
        assert await service.after(11) == (set(), {C})
        service.list_only(A, B)
        assert await service.after(0) == (set(), {A, B})


@pytest.mark.parametrize("lags", [{A: 3.5}, {A: SILENT, B: 1.5, C: SILENT}])
@in_virtual_time
async def test_clients_stay_with_a_busy_server_or_if_no_other_is_prompt(lags):
    async with Service(lags) as service:
        assert await service.after(60) == ({A, B}, {A, B, C})


@in_virtual_time
async def test_a_server_that_left_the_service_loses_its_clients_and_is_forgotten():
    async with Service({A: SILENT}) as service:
        service.list_only(B, C)
        assert await service.after(9) == ({B}, {B, C})
        service.list_only(A, B, C)
        assert await service.after(10) == ({B}, {A, B, C})
        assert service.asked == [B] * 5


@in_virtual_time
async def test_the_only_server_is_not_checked():
    async with Service({}) as service:
        service.list_only(A)
        await service.after(10)
        assert A not in service.asked


@in_virtual_time
async def test_nothing_is_checked_without_endpoint_failover():
    async with Service({A: SILENT}) as service:
        service.balancer.failover.enabled = False
        await service.after(10)
        assert not service.asked
