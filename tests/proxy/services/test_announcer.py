"""Which addresses the announcer gives to its machine."""

import asyncio
import errno
from ipaddress import IPv4Network

import pytest

from podling.kube import kinds
from podling.kube.objects import meta
from podling.proxy.services import routing_table
from podling.proxy.services.announcer import Announcer, announced
from tests.proxy.changes import Cluster
from tests.proxy.objects import endpoint, endpoint_slice, service
from tests.virtual_time import in_virtual_time

ADDRESS = "192.0.2.241"


def node(ready="True", *labels):
    metadata = {"name": "a", "labels": dict.fromkeys(labels, "")}
    return {"metadata": metadata, "status": {"conditions": [{"type": "Ready", "status": ready}]}}


def balanced(*addresses):
    status = {"loadBalancer": {"ingress": [{"ip": each} for each in addresses]}}
    return service(type="LoadBalancer", externalTrafficPolicy="Local") | {"status": status}


def pods_on(*names):
    return endpoint_slice([endpoint(f"10.1.0.{ord(each)}") | {"nodeName": each} for each in names])


PLAIN = {kinds.NODE: node(), kinds.SERVICE: balanced(ADDRESS), kinds.ENDPOINT_SLICE: pods_on("a")}


class Machine:
    """`VirtualAddresses` and a reader of Events, around an announcer."""

    def __init__(self, failures=0):
        self.failures, self.calls, self.events = failures, [], []
        self.cluster = Cluster(nodes="")
        pool = IPv4Network("192.0.2.240/28")
        self.announcer = Announcer("a", pool, self.cluster.informers, self, self)

    async def start(self):
        for kind, obj in PLAIN.items():
            self.cluster.put(kind, obj)
        await self.announcer.start()
        for kind in PLAIN:
            assert await self.calls_within(60) == [], "recalled objects may be outdated"
            await self.cluster.list_again(kind)

    async def calls_within(self, seconds):
        await asyncio.sleep(seconds)
        calls, self.calls = self.calls, []
        return calls

    def add(self, address):
        self.calls.append(f"add {address}")
        if self.failures:
            self.failures -= 1
            raise OSError(errno.ENOBUFS, "No buffer space available")

    def remove(self, address):
        self.calls.append(f"remove {address}")

    def close(self):
        self.calls.append("close")

    def event(self, obj, *facts):
        self.events.append((meta.key(obj), *facts))


@pytest.mark.parametrize(
    ("kind", "changed"),
    [
        (kinds.NODE, node("Unknown")),
        (kinds.NODE, node("True", "node.kubernetes.io/exclude-from-external-load-balancers")),
        (kinds.NODE, node("True", "podling.io/hollow")),
        (kinds.SERVICE, balanced("192.0.2.1")),
        (kinds.ENDPOINT_SLICE, pods_on("b")),
    ],
)
@in_virtual_time
async def test_an_address_of_the_pool_is_held_while_the_node_can_serve_it(kind, changed):
    machine = Machine()
    await machine.start()
    assert await machine.calls_within(1) == [f"add {ADDRESS}"]
    for obj, calls in ((PLAIN[kind], []), (changed, ["remove"]), (PLAIN[kind], ["add"])):
        machine.cluster.put(kind, obj)
        assert await machine.calls_within(1) == [f"{each} {ADDRESS}" for each in calls]
    await machine.announcer.stop()
    machine.cluster.put(kind, changed)
    assert await machine.calls_within(1) == ["close"]


@in_virtual_time
async def test_an_address_that_cannot_be_taken_is_reported_and_tried_again():
    machine = Machine(failures=2)
    await machine.start()
    for seconds in (1, 2, 60):
        assert await machine.calls_within(seconds) == [f"add {ADDRESS}"]
    await machine.announcer.stop()
    ((*event, text),) = machine.events
    assert event == ["default/web", "Warning", "AnnounceFailed"]
    assert f"node a cannot take the address {ADDRESS} (No buffer space available)" in text


def test_addresses_are_spread_and_only_those_of_a_lost_node_move():
    services = [routing_table.read_service(balanced(*(f"192.0.2.{n}" for n in range(30))))]
    slices = routing_table.by_service([routing_table.read_slice(pods_on(*"abc"))])
    for name in "ab":
        before, after = (announced(name, set(ready), services, slices) for ready in ("abc", "ab"))
        assert set() < before.keys() < after.keys()
