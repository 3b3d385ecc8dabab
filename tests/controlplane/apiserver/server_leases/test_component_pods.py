"""The control plane's components are pods, made and kept by the servers themselves."""

import asyncio
from dataclasses import replace

import pytest

from podling.controlplane.apiserver.api_core_config import ApiCoreConfig
from podling.controlplane.apiserver.server_leases.component_pods import (
    COMPONENTS,
    ReplicaComponents,
)
from podling.controlplane.apiserver.server_leases.lease_keys import Endpoint
from podling.controlplane.apiserver.storage.memory_storage import MemoryStorage
from tests.controlplane.apiserver.api import CONFIG, Api, running_api
from tests.controlplane.apiserver.server_leases.store_line import LEASE, RENEWAL, Line
from tests.virtual_time import in_virtual_time
from tests.waiting import becomes, until

PODS = "/api/v1/namespaces/kube-system/pods"


def replica(number: int, started: float = 0.0) -> ApiCoreConfig:
    endpoint = Endpoint(f"10.0.0.{number}", 6443)
    components = ReplicaComponents(f"replica-{number}", endpoint, "podling:1", started)
    return replace(CONFIG, advertised=endpoint, components=components)


async def ready(api: Api) -> dict[str, bool]:
    """Whether each pod is ready, by its name."""
    pods = (await api.get(PODS)).json["items"]
    return {
        pod["metadata"]["name"]: all(
            each["status"] == "True" for each in pod["status"]["conditions"]
        )
        for pod in pods
    }


def named(number: int, *, is_ready: bool = True) -> dict[str, bool]:
    return {f"{component}-replica-{number}": is_ready for component in COMPONENTS}


async def until_ready_are(api: Api, expected: dict[str, bool], seconds: float) -> None:
    await becomes(lambda: ready(api), expected, seconds, pause=0.1)


@pytest.mark.ci
@in_virtual_time
async def test_each_replica_shows_its_components_and_writes_nothing_at_rest() -> None:
    store = MemoryStorage()
    async with running_api(store, replica(1)) as first, running_api(store, replica(2)):
        await until_ready_are(first, named(1) | named(2), RENEWAL)
        pods = (await first.get(PODS)).json["items"]
        before = store.revision
        await asyncio.sleep(100 * RENEWAL)
        assert (await first.get(PODS)).json["items"] == pods
        assert store.revision - before <= 2 * 100, "only the two keys were written"


@pytest.mark.ci
@in_virtual_time
async def test_those_of_a_dead_replica_are_not_ready_until_it_is_back() -> None:
    store = MemoryStorage()
    line = Line(store)
    async with running_api(store, replica(1)) as first, running_api(line, replica(2)):
        await until_ready_are(first, named(1) | named(2), RENEWAL)
        await line.cut()
        await until_ready_are(first, named(1) | named(2, is_ready=False), LEASE + 2 * RENEWAL)
        line.is_cut = False
        await until_ready_are(first, named(1) | named(2), 2 * RENEWAL)


@in_virtual_time
async def test_who_deletes_one_finds_it_again_while_its_process_lives() -> None:
    store = MemoryStorage()
    async with running_api(store, replica(1)) as api:
        await until_ready_are(api, named(1), RENEWAL)
        path = f"{PODS}/etcd-replica-1"
        uid = (await api.get(path)).json["metadata"]["uid"]
        await api.delete(path)

        async def made_again() -> bool:
            found = (await api.get(path)).json
            return bool(found["metadata"].get("uid", uid) != uid)

        await until(made_again, seconds=3 * RENEWAL, pause=0.1)
        await until_ready_are(api, named(1), 1)


@in_virtual_time
async def test_a_process_that_starts_again_says_since_when() -> None:
    store = MemoryStorage()
    for started, expected in ((0.0, "1970-01-01T00:00:00Z"), (60.0, "1970-01-01T00:01:00Z")):
        async with running_api(store, replica(1, started)) as api:

            async def says(expected: str = expected, api: Api = api) -> bool:
                pods = (await api.get(PODS)).json["items"]
                return {pod["status"].get("startTime") for pod in pods} == {expected}

            await until(says, seconds=RENEWAL, pause=0.1)


@in_virtual_time
async def test_a_replica_at_a_new_address_replaces_its_pods() -> None:
    store, endpoint = MemoryStorage(), Endpoint("10.0.0.9", 6443)
    async with running_api(store, replica(1)) as before:
        await until_ready_are(before, named(1), RENEWAL)
    components = ReplicaComponents("replica-1", endpoint, "podling:2", 0.0)
    async with running_api(store, replace(replica(9), components=components)) as after:
        await asyncio.sleep(LEASE)
        pods = (await after.get(PODS)).json["items"]
        assert [pod["spec"]["containers"][0]["image"] for pod in pods] == ["podling:2"] * 4


@pytest.mark.ci
@in_virtual_time
async def test_those_of_a_replica_that_the_cluster_no_longer_has_are_deleted() -> None:
    store, members = MemoryStorage(), {"replica-1", "replica-2"}
    first, line = replica(1), Line(store)
    assert first.components is not None
    first = replace(first, components=replace(first.components, members=members))
    async with running_api(store, first) as api, running_api(line, replica(2)):
        await until_ready_are(api, named(1) | named(2), RENEWAL)
        await line.cut()
        await until_ready_are(api, named(1) | named(2, is_ready=False), LEASE + 2 * RENEWAL)
        members.remove("replica-2")
        await until_ready_are(api, named(1), 2 * RENEWAL)
