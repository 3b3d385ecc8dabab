"""The proxy, wired to an API server in memory."""

import asyncio
import errno
import socket
from random import Random

import aiohttp
import pytest

from podling.aiokit.sockets import addresses
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.control.event_recorder import EventRecorder
from podling.kube.control.informer import InformerFactory
from podling.proxy.services.routing_table import Frontend, ProxyNode
from podling.proxy.services.service_proxy import ServiceProxy
from podling.tools.simulate.api_server import MemoryApiServer
from tests.ports import free_ports
from tests.proxy.changes import Cluster
from tests.proxy.objects import endpoint, endpoint_slice, service
from tests.proxy.services.own_sockets import OwnSockets
from tests.proxy.services.stand_ins import Proxy
from tests.virtual_time import in_virtual_time
from tests.waiting import until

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


NODE, WEB = ProxyNode("a", "127.0.0.1"), Frontend("127.23.0.9", 80)


def with_web(**spec):
    cluster = Cluster()
    cluster.put(kinds.SERVICE, service(**spec))
    cluster.put(kinds.ENDPOINT_SLICE, endpoint_slice([endpoint(ADDRESS) | {"nodeName": "a"}]))
    return cluster


@pytest.mark.parametrize("late", [kinds.SERVICE, kinds.ENDPOINT_SLICE, kinds.NODE])
@in_virtual_time
async def test_no_table_is_applied_before_all_that_it_needs_is_listed(late):
    cluster = Cluster(synced=False)
    cluster.put(kinds.SERVICE, service(internalTrafficPolicy="Local"))
    for kind in {kinds.SERVICE, kinds.ENDPOINT_SLICE, kinds.NODE} - {late}:
        cluster.of(kind).recall(())
    async with Proxy(cluster, NODE) as proxy:
        await asyncio.sleep(60)
        assert not proxy.offloaded
        cluster.of(late).recall(())
        await asyncio.sleep(60)
        assert len(proxy.offloaded) == 1
        cluster.put(kinds.NODE, {"metadata": {"name": "a"}, "spec": {"podCIDRs": ["10.1.0.0/24"]}})
        await asyncio.sleep(0.01)
        assert proxy.mesh.table[WEB].by_client
    cluster.delete(kinds.SERVICE, "default/web")
    await asyncio.sleep(60)
    assert len(proxy.offloaded) == 2


@in_virtual_time
async def test_a_burst_of_changes_rebuilds_a_large_table_once():
    cluster = Cluster()
    for number in range(200):
        cluster.put(kinds.SERVICE, service(f"s{number}", "None"))
    async with Proxy(cluster, NODE) as proxy:
        for _ in range(10):
            await asyncio.sleep(0.003)
            cluster.put(kinds.SERVICE, service())
        await asyncio.sleep(0.1)
        assert len(proxy.offloaded) == 2


@in_virtual_time
async def test_a_port_in_use_gets_one_warning_and_is_tried_every_two_seconds():
    async with Proxy(with_web(), NODE) as proxy:
        proxy.sockets.errors[80] = errno.EADDRINUSE
        await asyncio.sleep(5)
    text = f"cannot listen on {WEB}: EADDRINUSE"
    assert proxy.events == [("default/web", "Warning", "ListenFailed", text)]
    assert len(proxy.offloaded) == 3


@in_virtual_time
async def test_a_port_counts_as_unserved_from_its_second_failure_while_it_is_wanted():
    async with Proxy(cluster := with_web(), NODE) as proxy:
        proxy.sockets.errors[80] = errno.EADDRINUSE
        await asyncio.sleep(1)
        assert proxy.unserved() == {}
        await asyncio.sleep(2)
        assert proxy.unserved() == {"default/web": f"cannot listen on {WEB}: EADDRINUSE"}
        cluster.put(kinds.SERVICE, service("web", "None"))
        await asyncio.sleep(2)
        assert proxy.unserved() == {}


async def test_a_shifted_port_is_no_reason_for_a_warning():
    async with Proxy(with_web(), NODE) as proxy:
        proxy.sockets.errors[80] = errno.EACCES
        (event,) = await until(lambda: proxy.events)
    assert event[:3] == ("default/web", "Normal", "PrivilegedPort")


async def test_the_mesh_keeps_its_services_open_and_away_from_the_kernel():
    cluster = Cluster()
    cluster.put(kinds.SERVICE, service())
    async with Proxy(cluster, NODE) as proxy:
        proxy.mesh.kept_open = [WEB]
        await until(lambda: WEB in proxy.sockets.held)
        proxy.mesh.kept_open, proxy.mesh.left_alone = [], ["default/web"]
        proxy.mesh.changed()
        await until(lambda: not proxy.sockets.held)
    assert [list(table) for table in proxy.offloaded] == [[], [WEB]]


async def test_a_health_check_follows_the_endpoints_of_the_node():
    (port,) = free_ports(1)
    cluster = with_web(externalTrafficPolicy="Local", healthCheckNodePort=port)
    async with Proxy(cluster, NODE) as proxy, aiohttp.ClientSession() as session:
        for count, status in ((1, 200), (0, 503)):
            await until(lambda count=count: len(proxy.sockets.held) == count)
            async with session.get(f"http://{NODE.address}:{port}/healthz") as response:
                assert response.status == status
                assert response.headers["X-Load-Balancing-Endpoint-Weight"] == str(count)
                assert await response.json() == {
                    "service": {"namespace": "default", "name": "web"},
                    "localEndpoints": count,
                    "serviceProxyHealthy": True,
                }
            cluster.put(kinds.ENDPOINT_SLICE, endpoint_slice([]))
    socket.create_server((NODE.address, port)).close()


def put_ports(cluster, name, address, count):
    ports = [{"name": f"p{number}", "port": 2000 + number} for number in range(count)]
    cluster.put(kinds.SERVICE, service(name, address, ports=ports))
    cluster.put(kinds.ENDPOINT_SLICE, endpoint_slice([endpoint(ADDRESS)], name) | {"ports": ports})


async def test_a_written_slice_with_another_protocol_than_its_service_is_reported_once():
    def put(name, address, *protocols, labels=()):
        ports = [{"name": "dns", "port": 2053, "protocol": "UDP"}]
        cluster.put(kinds.SERVICE, service(name, address, ports=ports))
        for number, protocol in enumerate(protocols):
            written = endpoint_slice([endpoint(ADDRESS)], name, port_name="dns")
            written["ports"][0]["protocol"] = protocol
            written["metadata"]["name"] = f"{name}-{number}"
            written["metadata"]["labels"].update(labels)
            cluster.put(kinds.ENDPOINT_SLICE, written)

    cluster = Cluster()
    put("wrong", "127.23.0.20", "TCP", "UDP")
    put("right", "127.23.0.21", "UDP")
    # The controller's own slice differs for a moment whenever a Service's protocol is changed.
    managed = {"endpointslice.kubernetes.io/managed-by": "endpointslice-controller.k8s.io"}
    put("changed", "127.23.0.22", "TCP", labels=managed)
    async with Proxy(cluster, NODE._replace(own_machine=True)) as proxy:
        await until(lambda: len(proxy.sockets.held) == 2)
        put("wrong", "127.23.0.20", "TCP", "UDP", "UDP")
        put("later", "127.23.0.23", "UDP")
        await until(lambda: len(proxy.sockets.held) == 3)
    text = (
        'the port "dns" is UDP in the Service but TCP in one of its EndpointSlices, so that '
        "slice gets no traffic for this port: set `protocol: UDP` in the slice"
    )
    assert proxy.events == [("default/wrong", "Warning", "ProtocolMismatch", text)]


async def test_a_large_service_gives_way_to_small_ones_when_open_files_are_few():
    cluster = Cluster()
    put_ports(cluster, "media", "127.23.0.20", 100)
    async with Proxy(cluster, NODE._replace(own_machine=True), open_files=80) as proxy:
        await until(lambda: len(proxy.sockets.held) == 60)
        ((key, _, reason, text),) = proxy.events
        assert (key, reason) == ("default/media", "PortsNotServed")
        assert "40 of the Service's ports, from 127.23.0.20:2060/TCP" in text
        assert proxy.unserved() == {key: text}
        put_ports(cluster, "web", "127.23.0.21", 2)
        await until(lambda: Frontend("127.23.0.21", 2001) in proxy.sockets.held)
        await until(lambda: len(proxy.sockets.held) == 60)


async def test_each_node_of_a_machine_takes_a_share_of_its_open_files():
    cluster = Cluster()
    put_ports(cluster, "media", "127.23.0.20", 100)
    for address in ("127.0.0.1", "127.0.0.2", "127.0.0.3", "127.0.0.4", "10.9.9.9"):
        status = {"addresses": [{"type": "InternalIP", "address": address}]}
        cluster.put(kinds.NODE, {"metadata": {"name": address}, "status": status})
    async with Proxy(cluster, NODE, open_files=80) as proxy:
        served = 70 // 5 if addresses.can_steer() else 60
        await until(lambda: len(proxy.sockets.held) == served)
    assert f"{100 - served} of the Service's ports" in proxy.events[0][3]


@in_virtual_time
async def test_a_service_whose_ports_all_fail_gets_only_some_events():
    cluster = Cluster()
    put_ports(cluster, "media", "127.23.0.20", 100)
    async with Proxy(cluster, NODE._replace(own_machine=True)) as proxy:
        proxy.sockets.errors = dict.fromkeys(range(2000, 2100), errno.EADDRINUSE)
        await asyncio.sleep(5)
    assert len(proxy.events) == 20
