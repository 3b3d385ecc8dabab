"""Idle watches cost work in proportion to their number. Work is counted in executed lines."""

import sys

import pytest

from podling.controlplane.store import requests as rq
from podling.controlplane.store.machine import commands
from tests.controlplane.store.watch_world import World


async def create(world, count, **options):
    for number in range(count):
        world.stream.create(rq.WatchCreateRequest(b"%04d/" % number, b"%04d0" % number, **options))
        await world.next()


async def notifying(count):
    world = World(progress_interval=0)
    await create(world, count, progress_notify=True)
    assert [(await world.next()).watch_id for _ in range(count)] == list(range(count))


async def asking_for_progress(count):
    world = World()
    await create(world, count)
    for _ in range(count):
        world.stream.request_progress()
        await world.next()


async def writing(count):
    world = World()
    await create(world, count)
    for _ in range(count):
        world.put(b"elsewhere")


async def resuming(count):
    world = World()
    for _ in range(count):
        world.put(b"elsewhere")
    await create(world, count, start_revision=1)
    world.stream.request_progress()
    await world.next()


async def lines_of(work):
    lines = 0

    def count(*_):
        nonlocal lines
        lines += 1
        return count

    before = sys.gettrace()
    sys.settrace(count)
    try:
        await work
    finally:
        sys.settrace(before)
    return lines


@pytest.mark.parametrize("work", [notifying, asking_for_progress, writing, resuming])
async def test_three_times_the_watches_are_three_times_the_work(work):
    assert await lines_of(work(450)) < 4 * await lines_of(work(150))


@pytest.mark.parametrize("range_end", [b"", b"b"])
async def test_a_resumed_watch_skips_only_the_changes_of_others(range_end):
    world = World()
    world.put(b"x")
    world.stream.create(rq.WatchCreateRequest(b"a", range_end, start_revision=1))
    await world.next()
    await world.nothing()
    world.stream.cancel(0)
    for key in (b"a", b"x", b"a"):
        world.put(key)
    world.machine.apply(1, 1, commands.encode(rq.DeleteRangeRequest(b"a")))
    await world.next()

    for start, expected in ((2, [3, 5, 6]), (5, [5, 6]), (6, [6])):
        world.compact(start - 1 if start < 6 else 6)
        world.machine.store.sweep(100)
        world.stream.create(rq.WatchCreateRequest(b"a", range_end, start_revision=start))
        await world.next()
        assert [each.kv.mod_revision for each in (await world.next()).events] == expected


async def test_a_write_does_not_look_at_all_the_ranges_before_its_key():
    async def write():
        world.put(b"0999/a")

    world = World()
    await create(world, 1000)
    assert await lines_of(write()) < 1500


async def test_a_count_of_the_past_walks_the_shorter_of_the_range_and_the_history():
    async def count(*arguments):
        return world.machine.store.count(*arguments)

    world = World()
    for number in range(300):
        world.put(b"%03d" % number)
    assert await lines_of(count(b"0", b"z", 299)) < 600
    assert await lines_of(count(b"000", b"002", 2)) < 600
