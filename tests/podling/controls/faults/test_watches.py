import asyncio

from podling.controlplane.apiserver.watch_cache.watchers import End
from tests.controlplane.apiserver.api import config_map
from tests.podling.controls.controlled import MAPS

FAULTS = "/podling/v1/faults"
STREAMING = "?sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true"


async def opened(cluster):
    """A watch of the client that has delivered the object `a`."""
    await cluster.admin.create(MAPS, config_map("a"))
    watch = await cluster.client.watch(
        "/api/v1/configmaps?fieldSelector=metadata.namespace=default"
    )
    await watch.events(1)
    return watch


async def test_open_and_new_watches_are_dropped(cluster):
    before, others = await opened(cluster), await cluster.admin.watch(MAPS)
    rule = await cluster.rule("drop-watch", resource="configmaps", times=2)
    after = await cluster.client.watch(MAPS)
    for watch in (before, after):
        await watch.ended()
        assert watch.sink.aborted
    assert await (await cluster.client.watch(MAPS)).brief(1) == ["ADDED a"]
    assert (await cluster.fired(rule), others.task.done()) == (2, False)


async def test_a_dropped_watch_does_not_count_as_a_slow_reader(cluster):
    watch = await opened(cluster)
    (watcher,) = (each for each in cluster.client.core.cache.watchers() if each.caller)
    await cluster.rule("drop-watch")
    await watch.ended()
    assert watcher.ended is End.DROPPED


async def test_lists_and_open_and_new_watches_expire(cluster):
    before = await opened(cluster)
    await cluster.rule("expire")
    after = await cluster.client.watch(MAPS)
    for what, status in ((await before.events(2))[1], (await after.events(1))[0]):
        assert (what, status["code"], status["reason"]) == ("ERROR", 410, "Expired")
    assert (await cluster.client.get(MAPS)).status == 410


async def test_chosen_events_are_skipped_and_the_others_keep_their_order(cluster):
    watch = await opened(cluster)
    rule = await cluster.rule("skip-events", eventTypes=["DELETED"], namespace="default", name="b")
    for name in "bc":
        await cluster.admin.create(MAPS, config_map(name))
        await cluster.admin.delete(f"{MAPS}/{name}")
    assert await watch.brief(4) == ["ADDED a", "ADDED b", "ADDED c", "DELETED c"]
    assert await cluster.fired(rule) == 1


async def test_a_frozen_watch_shows_the_old_state_and_catches_up_afterwards(cluster):
    before = await opened(cluster)
    rule = await cluster.rule("stale")
    await cluster.admin.delete(f"{MAPS}/a")
    await cluster.admin.create(MAPS, config_map("b"))
    await cluster.client.reached()
    restarted = await cluster.client.watch(MAPS + STREAMING)
    assert await restarted.brief(2) == ["ADDED a", "BOOKMARK"]
    assert [each.sink.data.count(b"\n") for each in (before, restarted)] == [1, 2]
    await cluster.admin.delete(rule)
    await cluster.admin.create(MAPS, config_map("c"))
    assert (await before.brief(4))[1:] == ["DELETED a", "ADDED b", "ADDED c"]
    assert (await restarted.brief(5))[2:] == ["DELETED a", "ADDED b", "ADDED c"]


async def test_a_lagging_view_follows_later(cluster):
    watch = await opened(cluster)
    await cluster.rule("stale", seconds=30)
    await cluster.admin.create(MAPS, config_map("b"))
    assert (await cluster.client.get(f"{MAPS}/b")).status == 404
    assert watch.sink.data.count(b"\n") == 1
    while watch.sink.data.count(b"\n") == 1:
        cluster.now += 1
        await asyncio.sleep(0.001)
    assert cluster.now >= 1030
    assert (await cluster.client.get(f"{MAPS}/b")).status == 200


async def test_a_stale_view_does_not_stream_a_state_older_than_the_client_has_seen(cluster):
    await cluster.rule("stale")
    seen = (await cluster.admin.create(MAPS, config_map("b")))["metadata"]["resourceVersion"]
    reply = await cluster.client.get(f"{MAPS}{STREAMING}&watch=true&resourceVersion={seen}")
    assert "Too large resource version" in reply.json["message"]


async def test_each_event_is_late_by_the_delay_and_delays_do_not_add_up(cluster):
    watch = await opened(cluster)
    await cluster.rule("delay-events", seconds=30)
    for name in "bc":
        await cluster.admin.create(MAPS, config_map(name))
        await cluster.client.reached()
        cluster.now += 10
    for now, count in ((1029.9, 1), (1030, 2), (1039.9, 2), (1040, 3)):
        cluster.now = now
        await cluster.client.get(f"{FAULTS}/reload")  # This delivers whatever is due.
        assert watch.sink.data.count(b"\n") == count
    assert await watch.brief(3) == ["ADDED a", "ADDED b", "ADDED c"]


async def test_delayed_events_leave_reads_and_the_state_of_a_new_watch_current(cluster):
    rule = await cluster.rule("delay-events", seconds=30)
    await cluster.admin.create(MAPS, config_map("a"))
    assert (await cluster.client.get(f"{MAPS}/a")).status == 200
    watch = await cluster.client.watch(MAPS + STREAMING)
    assert await watch.brief(2) == ["ADDED a", "BOOKMARK"]
    await cluster.admin.delete(f"{MAPS}/a")
    await cluster.client.reached()
    assert watch.sink.data.count(b"\n") == 2
    await cluster.admin.delete(rule)
    assert (await watch.brief(3))[2] == "DELETED a"


async def test_removing_all_rules_leaves_a_pinned_one(cluster):
    pinned = await cluster.rule("delay-events", seconds=30, pinned=True)
    await cluster.rule("drop-watch")
    assert [each["action"] for each in (await cluster.admin.delete(FAULTS)).json["items"]] == [
        "drop-watch"
    ]
    assert (await cluster.admin.delete(pinned)).json["active"]
