"""The directory of pods by address, and the grant that lets nodes fill it."""

from functools import partial
from random import Random

import pytest

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.control.event_recorder import EventRecorder
from podling.kube.control.informer import InformerFactory
from podling.proxy.pod_grant import PodGrant
from podling.proxy.pods import PodDirectory, read_pod
from podling.proxy.routes.context import RoutesContext
from tests import manifests
from tests.waiting import until

pod = partial(
    manifests.pod,
    namespace="default",
    labels=manifests.app_label,
    nodeName="node-1",
    phase="Running",
)


@pytest.fixture
def client(api):
    return Client(api, user_agent="test")


@pytest.fixture
async def informers(client):
    factory = InformerFactory(client, Random(0))
    await factory.start()
    yield factory
    await factory.stop()


def test_only_a_pod_that_holds_an_address_of_its_own_has_an_entry():
    found = read_pod(pod("web", podIP="10.1.64.2", serviceAccountName="shop"))
    assert (found.key, found.service_account, found.node) == ("default/web", "shop", "node-1")
    assert read_pod(pod("web", podIP="")) is None
    assert read_pod(pod("web", podIP="10.1.64.2", phase="Succeeded")) is None
    assert read_pod(pod("web", podIP="10.1.254.1", hostNetwork=True)) is None


async def test_an_address_that_two_pods_report_stays_with_the_one_that_is_left(
    api, client, informers
):
    directory = PodDirectory(informers)
    await api.store(kinds.POD, pod("a", podIP="10.1.64.2"))
    with directory.following():
        await directory.wait_synced()
        assert directory.by_address["10.1.64.2"].name == "a"
        await api.store(kinds.POD, pod("b", podIP="10.1.64.2"))
        await until(lambda: directory.by_address["10.1.64.2"].name == "b", "the newer pod")
        await client.delete(kinds.POD, "b", "default")
        await until(lambda: directory.by_address["10.1.64.2"].name == "a", "the other pod")


async def test_a_pod_of_another_node_cannot_take_over_an_address(api, informers):
    directory = PodDirectory(informers)
    await api.store(
        kinds.NODE, {"metadata": {"name": "node-1"}, "spec": {"podCIDRs": ["10.1.64.0/24"]}}
    )
    await api.store(kinds.POD, pod("a", podIP="10.1.64.2"))
    await api.store(kinds.POD, pod("b", podIP="10.1.64.2", nodeName="node-2"))
    with directory.following():
        await directory.wait_synced()
        assert directory.by_address["10.1.64.2"].name == "a"


async def test_pods_are_watched_until_the_last_follower_leaves(api, informers):
    directory, changes = PodDirectory(informers), []
    with directory.following(lambda: changes.append(len(directory.by_address))):
        with directory.following():
            await directory.wait_synced()
        await api.store(kinds.POD, pod("a", podIP="10.1.64.2"))
        await until(lambda: changes == [1], "the pod")
    assert not directory.by_address
    with directory.following():
        await directory.wait_synced()
        assert list(directory.by_address) == ["10.1.64.2"]


async def test_nodes_may_read_pods_only_while_that_is_needed(api, client, informers):
    events = EventRecorder(client, "test", lambda: 0.0)
    context = RoutesContext(client, informers, events, lambda: 0.0, Random(0))
    maps = informers.informer(kinds.CONFIG_MAP, namespace="default")
    bindings = informers.informer(kinds.CLUSTER_ROLE_BINDING)
    grant = PodGrant(context, "test", [maps], lambda: bool(maps.resource_version("default/on")))
    await grant.start()
    try:
        switch = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "on"}}
        await client.create(kinds.CONFIG_MAP, switch, "default")
        await until(lambda: bindings.get("podling:test"), "the binding")
        assert bindings.get("podling:test")["subjects"][0]["name"] == "system:nodes"
        await client.delete(kinds.CONFIG_MAP, "on", "default")
        await until(lambda: not bindings.get("podling:test"), "the binding to be deleted")
    finally:
        await grant.stop()
