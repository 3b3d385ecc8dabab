"""A restarted proxy keeps a Service open whose pod was only marked as not Ready in its absence."""

import asyncio
import errno

import orjson
import pytest

from podling.kube import kinds
from podling.proxy.services.routing_table import Frontend, ProxyNode
from podling.proxy.services.survivors import TRUST_SECONDS, Survivors
from tests.proxy.changes import Cluster
from tests.proxy.objects import endpoint, endpoint_slice, service
from tests.proxy.services.stand_ins import Proxy
from tests.virtual_time import in_virtual_time

WEB, OWN, OTHER = Frontend("127.23.0.9", 80), "127.1.0.7", "127.1.0.8"


class Node:
    """A node with one pod of the Service `web`, whose endpoint is not ready."""

    def __init__(self, running=("uid",)):
        self.cluster, self.running = Cluster(), set(running)
        self.pods = self.cluster.informers.informer(kinds.POD)
        self.cluster.put(kinds.SERVICE, service())
        self.put_slice(ready=False)
        survivors = Survivors(self.pods, lambda: set(self.running))
        self.proxy = Proxy(self.cluster, ProxyNode("a", "127.0.0.1"), survivors=survivors)
        self.proxy.sockets.errors[80] = errno.EADDRINUSE  # Virtual time has no sockets.

    def put_slice(self, *others, ready):
        own = endpoint(OWN, ready=ready) | {"nodeName": "a", "targetRef": {"uid": "uid"}}
        self.cluster.put(kinds.ENDPOINT_SLICE, endpoint_slice([own, *others]))

    def put_pod(self, containers="True", gates=(), **metadata):
        metadata |= {"namespace": "default", "name": "web", "uid": "uid"}
        states = {"Ready": "False", "ContainersReady": containers}
        pod = {
            "metadata": metadata | {"resourceVersion": containers},
            "spec": {"readinessGates": [{"conditionType": each} for each in gates]},
            "status": {"conditions": [{"type": k, "status": v} for k, v in states.items()]},
        }
        if not self.pods.synced:
            self.pods.recall(())
        self.pods.put(pod, orjson.dumps(pod))

    async def endpoints(self, after=1):
        await asyncio.sleep(after)
        return [each.address for each in self.proxy.mesh.table[WEB].endpoints]


@in_virtual_time
async def test_a_mark_that_arrives_after_the_start_closes_nothing_for_a_time():
    node = Node()
    node.put_pod()
    node.put_slice(ready=True)
    async with node.proxy:
        await asyncio.sleep(1)
        node.put_slice(ready=False)
        assert await node.endpoints() == [OWN]
        assert await node.endpoints(after=TRUST_SECONDS) == []


@in_virtual_time
async def test_the_first_table_waits_for_the_pods_and_a_failed_probe_still_counts():
    node = Node()
    async with node.proxy:
        await asyncio.sleep(1)
        assert not node.proxy.offloaded
        node.put_pod()
        assert await node.endpoints() == [OWN]
        node.put_pod("False")
        assert await node.endpoints() == []


@in_virtual_time
async def test_services_are_served_without_a_list_of_pods():
    node = Node()
    node.put_slice(ready=True)
    async with node.proxy:
        assert await node.endpoints(after=3) == [OWN]


@pytest.mark.parametrize("pod", [{"gates": ["a/b"]}, {"deletionTimestamp": "2027-01-01T00:00:00Z"}])
@in_virtual_time
async def test_a_pod_with_another_reason_to_be_unready_is_not_called(pod):
    node = Node()
    node.put_pod(**pod)
    async with node.proxy:
        assert await node.endpoints() == []


@pytest.mark.parametrize(("before", "after"), [({"uid"}, set()), ({"other"}, {"other", "uid"})])
@in_virtual_time
async def test_a_pod_that_has_not_run_all_the_time_is_not_called(before, after):
    node = Node(before)
    async with node.proxy:
        await asyncio.sleep(1)
        node.running = after
        node.put_pod()
        assert await node.endpoints() == []


@in_virtual_time
async def test_ready_endpoints_are_preferred():
    node = Node()
    node.put_pod()
    node.put_slice(endpoint(OTHER), ready=False)
    async with node.proxy:
        assert await node.endpoints() == [OTHER]
