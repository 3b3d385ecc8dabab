"""A watch that resumes from any resourceVersion that it has seen gets exactly the rest, or 410."""

from random import Random

import orjson
import pytest

from podling.controlplane.apiserver.api_core_config import ApiCoreConfig
from podling.controlplane.apiserver.storage.interface import Put
from podling.controlplane.apiserver.watch_cache.watch_cache import WatchCacheConfig
from tests.controlplane.apiserver.api import ADMIN, CONFIG_MAPS, config_map, running_api

EVENTS = "/api/v1/namespaces/default/events"


async def write_events(api, names):
    about = {"involvedObject": {"namespace": "default"}, "apiVersion": "v1", "kind": "Event"}
    batch = [{"metadata": {"name": name, "namespace": "default"}, **about} for name in names]
    assert await api.core.event_batches().create(ADMIN, batch)


async def write_in_one_transaction(api, names):
    puts = []
    for name in names:
        value = orjson.dumps(config_map(name, namespace="default"))
        puts.append(Put(f"/registry/configmaps/default/{name}".encode(), value, 0, 0))
    assert await api.storage.put_all(puts)


async def resumed(api, path, version, count):
    """Return the events, or None after a 410. `path` ends with the beginning of a query."""
    watch = await api.watch(f"{path}watch=1&resourceVersion={version}")
    kind, first = (await watch.events(1))[0]
    if kind == "ERROR":
        assert first["code"] == 410
        return None
    return await watch.events(count)


@pytest.mark.parametrize("seed", range(6))
@pytest.mark.parametrize("path", [EVENTS, CONFIG_MAPS])
async def test_resuming_gives_exactly_the_rest_or_410(seed, path):
    rng = Random(seed)
    window = rng.randrange(8, 20)
    write = write_events if path == EVENTS else write_in_one_transaction
    config = ApiCoreConfig(
        podling_version="t",
        service_range="127.9.0.0/18",
        watch_cache=WatchCacheConfig(window_events_max=window),
    )
    async with running_api(config=config) as api:
        unbroken = await api.watch(f"{path}?watch=1&resourceVersion={await api.reached()}")
        sizes = [*rng.choices([1, 2, 5], k=10), 1, 1]
        for number, size in enumerate(sizes):
            await write(api, [f"o{number}-{each}" for each in range(size)])
            await api.reached()
        seen = await unbroken.events(sum(sizes))
        versions = [obj["metadata"]["resourceVersion"] for _, obj in seen]
        assert path != EVENTS or len(set(versions)) == len(versions)
        for read, version in enumerate(versions[:-1], 1):
            rest = seen[read:]
            is_possible = versions.count(version) == 1 and len(rest) <= window
            assert await resumed(api, f"{path}?", version, len(rest)) == (
                rest if is_possible else None
            )


async def test_a_list_after_a_transaction_has_a_version_from_which_to_watch(api):
    await write_in_one_transaction(api, "ab")
    listed = (await api.get(CONFIG_MAPS)).json
    await api.delete(f"{CONFIG_MAPS}/a")
    assert await resumed(api, f"{CONFIG_MAPS}?", listed["metadata"]["resourceVersion"], 1)
    shared = listed["items"][0]["metadata"]["resourceVersion"]
    assert await resumed(api, f"{CONFIG_MAPS}?fieldSelector=metadata.name%3Da&", shared, 1)


async def test_a_client_that_is_ahead_of_this_server_gets_410_too(api):
    watch = await api.watch(f"{CONFIG_MAPS}?watch=1&resourceVersion={await api.reached() + 1}")
    await api.get(CONFIG_MAPS)
    await write_in_one_transaction(api, "ab")
    await api.create(CONFIG_MAPS, config_map("c"))
    assert await watch.brief(1) == ["ERROR"]
