"""Watchers: whatever the reader's pace, every event of interest once, in order, revisions whole."""

import itertools
import pickle

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from podling.controlplane.store import errors
from podling.controlplane.store import requests as rq
from podling.controlplane.store.key_values import Event
from podling.controlplane.store.machine.mvcc import Mvcc, in_range
from podling.controlplane.store.machine.watchers import Batch, Watcher, Watchers
from tests.properties import examples

KEYS = [b"a", b"b", b"c"]
STEPS = st.one_of(
    st.tuples(
        st.just("write"), st.lists(st.sampled_from(KEYS), min_size=1, max_size=3, unique=True)
    ),
    st.tuples(st.just("take"), st.integers(0, 2)),
)


def write(store: Mvcc, watchers: Watchers, keys: list[bytes]) -> None:
    for key in keys:
        store.put(key, b"x" * 300, 0)
    watchers.publish(store.commit())


def take_all(watchers: Watchers, watcher: Watcher) -> list[Batch]:
    batches = []
    while watcher.pending or not watcher.synced:
        batch = watchers.take(watcher)
        assert batch is not None
        batches.append(batch)
    return batches


@settings(max_examples=examples(200), deadline=None)
@given(st.lists(STEPS, max_size=40), st.integers(0, 12))
def test_every_watcher_is_sent_everything_once_in_order(
    steps: list[tuple[str, object]], start: int
) -> None:
    store = Mvcc()
    watchers = Watchers(lambda: store, max_pending_bytes=1000)
    for _ in range(3):
        write(store, watchers, [b"a", b"b"])
    first = start or store.revision + 1
    watched = [(b"a", b""), (b"a", b"c"), (b"b", b"\0")]
    all_watchers = [
        watchers.add(key, end, start_revision=start, filters=frozenset(), on_ready=lambda: None)
        for key, end in watched
    ]
    reported: list[list[Batch]] = [[] for _ in watched]
    for kind, argument in steps:
        if kind == "write" and isinstance(argument, list):
            write(store, watchers, argument)
        elif isinstance(argument, int) and (batch := watchers.take(all_watchers[argument])):
            reported[argument].append(batch)
    for (key, end), watcher, batches in zip(watched, all_watchers, reported, strict=True):
        batches += take_all(watchers, watcher)
        events = [event for batch in batches for event in batch.events]
        assert events == expected(store, key, end, first)
        for batch, following in itertools.pairwise(batches):
            assert all(event.kv.mod_revision <= batch.revision for event in batch.events)
            assert all(event.kv.mod_revision > batch.revision for event in following.events)
        assert not batches or batches[-1].revision == store.revision or watcher.synced


def expected(store: Mvcc, key: bytes, end: bytes, first: int) -> list[Event]:
    return [
        event
        for at in range(first, store.revision + 1)
        for event in store.events(at)
        if in_range(event.kv.key, key, end)
    ]


def test_a_reader_is_notified_once_that_there_is_something() -> None:
    store = Mvcc()
    watchers = Watchers(lambda: store, max_pending_bytes=1000)
    calls: list[int] = []
    watcher = watchers.add(
        b"a", b"", start_revision=0, filters=frozenset(), on_ready=lambda: calls.append(1)
    )
    for _ in range(3):
        write(store, watchers, [b"a"])
    assert len(calls) == 1
    take_all(watchers, watcher)
    write(store, watchers, [b"b"])
    assert len(calls) == 1
    write(store, watchers, [b"a"])
    assert len(calls) == 2


def test_a_removed_watcher_is_sent_nothing_more() -> None:
    store = Mvcc()
    watchers = Watchers(lambda: store, max_pending_bytes=1000)
    watcher = watchers.add(b"a", b"", start_revision=0, filters=frozenset(), on_ready=lambda: None)
    watchers.remove(watcher)
    watchers.remove(watcher)
    write(store, watchers, [b"a"])
    assert not watcher.pending
    assert len(watchers) == 0


def test_pending_memory_is_bounded() -> None:
    store = Mvcc()
    watchers = Watchers(lambda: store, max_pending_bytes=1000)
    watcher = watchers.add(b"a", b"", start_revision=0, filters=frozenset(), on_ready=lambda: None)
    for _ in range(100):
        write(store, watchers, [b"a"])
    assert len(watcher.pending) <= 3


def watching(store, limit, **options):
    """Return new watchers, one that watches [a, c), and a list that grows when it is notified."""
    watchers = Watchers(lambda: store, max_pending_bytes=limit)
    calls = []
    options = {"start_revision": 0, "filters": frozenset(), **options}
    return watchers, watchers.add(b"a", b"c", on_ready=lambda: calls.append(1), **options), calls


@pytest.mark.parametrize("limit", [1, 10_000], ids=["from history", "at once"])
@pytest.mark.parametrize("prev_kv", [False, True])
@pytest.mark.parametrize(
    ("options", "revisions"),
    [
        ({}, [2, 3, 5]),
        ({"start_revision": 3}, [3, 5]),
        ({"filters": {rq.WatchFilter.NOPUT}}, [5]),
        ({"filters": {rq.WatchFilter.NODELETE}}, [2, 3]),
    ],
)
def test_a_watcher_gets_only_what_it_has_asked_for(limit, prev_kv, options, revisions):
    store = Mvcc()
    watchers, watcher, _ = watching(store, limit, prev_kv=prev_kv, **options)
    for key in (b"a", b"a", b"c"):
        write(store, watchers, [key])
    store.delete(b"a")
    watchers.publish(store.commit())
    batches = take_all(watchers, watcher)
    events = [store.events(at)[0] for at in revisions]
    shown = [each if prev_kv else each._replace(previous=None) for each in events]
    assert [each for batch in batches for each in batch.events] == shown
    sizes = {2: 256 + 301, 3: 256 + 602, 5: 256 + 302}
    assert sum(batch.size for batch in batches) == sum(map(sizes.get, revisions))
    assert watchers.take(watcher) is None


def test_a_batch_ends_as_soon_as_it_has_reached_the_limit():
    store = Mvcc()
    size = 256 + 302
    watchers, watcher, _ = watching(store, 2 * size)
    for prefix, base in [(b"a", 1), (b"b", 7)]:
        for key in (b"1", b"2", b"3", b"4", b"5"):
            write(store, watchers, [prefix + key])
        write(store, watchers, [b"z"])
        found = [(each.revision - base, each.size) for each in take_all(watchers, watcher)]
        assert found == [(2, 2 * size), (4, 2 * size), (6, size)]


def test_history_is_walked_a_thousand_revisions_at_a_time():
    store = Mvcc()
    watchers, watcher, calls = watching(store, 10_000, start_revision=1)
    assert calls == [1]
    for key in [b"a", *[b"z"] * 1000]:
        write(store, watchers, [key])
    assert [each.revision for each in take_all(watchers, watcher)] == [1001, 1002]


@pytest.mark.parametrize(("start", "revisions"), [(0, [2, 3, 4, 5]), (1, [2, 3, 4, 5]), (5, [5])])
def test_a_rewound_watcher_is_notified_and_reads_what_was_never_published(start, revisions):
    store = Mvcc()
    watchers, watcher, calls = watching(store, 10_000, start_revision=start)
    write(store, watchers, [b"a"])
    calls.clear()
    watchers.rewind(2)
    assert calls == [1]
    store.put(b"a", b"", 0)
    store.commit()
    batches = take_all(watchers, watcher)
    for _ in range(2):
        write(store, watchers, [b"a"])
    batches += take_all(watchers, watcher)
    assert [each.kv.mod_revision for batch in batches for each in batch.events] == revisions


@pytest.mark.parametrize("end", [b"", b"b"])
@pytest.mark.parametrize("prev_kv", [False, True])
def test_watchers_of_one_range_share_their_events_and_leave_one_by_one(end, prev_kv):
    store = Mvcc()
    watchers, *_ = watching(store, 10_000)
    options = {"start_revision": 0, "filters": frozenset(), "on_ready": list, "prev_kv": prev_kv}
    for _ in range(2):
        group = [watchers.add(b"a", end, **options) for _ in range(3)]
        gone = []
        while group:
            write(store, watchers, [b"a"])
            gone.append(group.pop())
            watchers.remove(gone[-1])
            assert not any(each.pending or each.pending_bytes for each in gone)
            found = [watchers.take(each).events for each in group]
            assert all(events is found[0] and len(events) == 1 for events in found)


def test_a_range_that_ends_at_its_start_is_empty():
    with pytest.raises(errors.EmptyWatchRange):
        Watchers(Mvcc, 1).add(b"a", b"a", start_revision=0, filters=frozenset(), on_ready=list)


@pytest.mark.parametrize("end", [b"", b"z"])
def test_nothing_is_kept_of_a_range_that_nobody_watches_any_more(end):
    watchers = Watchers(Mvcc, 1)
    options = {"start_revision": 0, "filters": frozenset(), "on_ready": list}
    watchers.remove(watchers.add(b"once watched", end, **options))
    assert b"once watched" not in pickle.dumps(watchers)
