"""Watches of a custom kind whose definition changes."""

import pytest

from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import Api, MemorySink
from tests.controlplane.apiserver.custom_resources.definitions import (
    CRDS,
    CRONTABS,
    crontab,
    define,
    definition,
    version,
)

CRD = f"{CRDS}/crontabs.stable.example.com"
IN_V2 = CRONTABS.replace("/v1/", "/v2/")
VERSIONS = [version("v1"), version("v2", storage=False)]
STORED_IN_V2 = [version("v1", storage=False), version("v2")]


async def redefine(api: Api, versions: list[Object]) -> None:
    assert (await api.patch(CRD, {"spec": {"versions": versions}})).status == 200
    await api.reached()


@pytest.mark.parametrize(
    "versions",
    [STORED_IN_V2, [version("v1"), version("v2", storage=False, served=False)]],
    ids=["storage version", "served"],
)
async def test_watches_end_when_the_spec_changes(api: Api, versions: list[Object]) -> None:
    await define(api, definition(*VERSIONS))
    await api.create(CRONTABS, crontab())
    watches = [await api.watch(path) for path in (CRONTABS, IN_V2)]
    for watch in watches:
        await watch.events(1)
    await redefine(api, versions)
    for watch in watches:
        await watch.ended()
        assert watch.sink.data.count(b"\n") == 1


async def test_a_watch_that_was_about_to_begin_ends_too(api: Api) -> None:
    await define(api, definition(*VERSIONS))
    await api.create(CRONTABS, crontab())
    url = f"{CRONTABS}?watch=true&timeoutSeconds=1"
    response = await api.core.handler.handle(api.request("GET", url))
    await redefine(api, STORED_IN_V2)
    assert response.stream is not None
    await response.stream(sink := MemorySink())
    assert not sink.data


async def test_events_of_an_earlier_definition_are_not_replayed(api: Api) -> None:
    await define(api, definition(*VERSIONS))
    before = await api.reached()
    await api.create(CRONTABS, crontab())
    await redefine(api, STORED_IN_V2)
    ((change, status),) = await (await api.watch(f"{IN_V2}?resourceVersion={before}")).events(1)
    assert (change, status.get("code")) == ("ERROR", 410)
    listed = (await api.get(IN_V2)).json["metadata"]["resourceVersion"]
    await api.create(CRONTABS, crontab("b"))
    ((_, added),) = await (await api.watch(f"{IN_V2}?resourceVersion={listed}")).events(1)
    assert added["apiVersion"] == "stable.example.com/v2"


async def test_a_watch_outlives_new_labels_and_sees_the_objects_of_a_deleted_definition_go(
    api: Api,
) -> None:
    await define(api, definition(*VERSIONS))
    await api.create(CRONTABS, crontab())
    watch = await api.watch(IN_V2)
    await watch.events(1)
    await api.patch(CRD, {"metadata": {"labels": {"a": "b"}}})
    await api.delete(CRD)
    assert await watch.brief(2) == ["ADDED a", "DELETED a"]
