"""The proxy, wired to an API server in memory."""

import asyncio
import socket
from random import Random

import pytest

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.control.event_recorder import EventRecorder
from podling.kube.control.informer import InformerFactory
from podling.proxy.services.routing_table import ProxyNode
from podling.proxy.services.service_proxy import ServiceProxy
from podling.simulate.api_server import MemoryApiServer
from tests.proxy.objects import endpoint, endpoint_slice, service
from tests.proxy.services.own_sockets import OwnSockets

ADDRESS = "127.1.0.7"
"""No outgoing connection of this machine takes its ports, as it might those of 127.0.0.1."""
TIMEOUT = 15


@pytest.mark.parametrize(
    "odd",
    [{"ports": [{"name": "no number"}]}, {"clusterIPs": ["nowhere"]}, {"ports": [{"port": -1}]}],
)
async def test_a_service_that_cannot_be_read_costs_only_itself(
    api: MemoryApiServer, odd: dict[str, object], caplog: pytest.LogCaptureFixture
) -> None:
    with socket.create_server((ADDRESS, 0)) as probe:
        port = probe.getsockname()[1]
    client = Client(api, user_agent="test")
    informers = InformerFactory(client, Random(0))
    events = EventRecorder(client, "test", lambda: 0.0)
    proxy = ServiceProxy(ProxyNode("a", ADDRESS), informers, OwnSockets(), events)
    await api.store(kinds.SERVICE, service("odd", **odd))
    strange = endpoint_slice([{"addresses": None}])
    await api.store(kinds.ENDPOINT_SLICE, strange)
    plain = endpoint_slice([endpoint(ADDRESS)], "plain", port=1, port_name="")
    await api.store(kinds.ENDPOINT_SLICE, plain)
    for component in (informers, proxy):
        await component.start()
    try:
        await client.create(
            kinds.SERVICE, service("plain", ADDRESS, ports=[{"port": port}]), "default"
        )
        async with asyncio.timeout(TIMEOUT):
            while not await listens(port):
                pass
    finally:
        for component in (proxy, informers):
            await component.stop()
    assert "services: default/odd cannot be read" in caplog.text


async def listens(port: int) -> bool:
    try:
        _, writer = await asyncio.open_connection(ADDRESS, port)
    except ConnectionRefusedError:
        return False
    except ConnectionResetError:  # The endpoint refused before `connect` was seen to succeed.
        return True
    writer.close()
    return True
