"""The multi-version map against a model that keeps a whole copy of the state for each revision."""

from collections.abc import Callable
from random import Random

import pytest

from podling.controlplane.store import errors
from podling.controlplane.store.key_values import Event, KeyValue
from podling.controlplane.store.machine import snapshots
from podling.controlplane.store.machine.leases import Leases
from podling.controlplane.store.machine.mvcc import Mvcc, in_range
from tests.properties import examples

KEYS = [b"a", b"b", b"bb", b"c", b"d"]
ENDS = [b"", b"\0", b"a", b"b", b"c", b"e"]


class Model:
    """Every state there ever was, by revision."""

    def __init__(self) -> None:
        self.states: dict[int, dict[bytes, KeyValue]] = {1: {}}
        self.revision = 1
        self.compacted = -1

    def change(self, change: Callable[[dict[bytes, KeyValue], int], None]) -> None:
        state = dict(self.states[self.revision])
        change(state, self.revision + 1)
        if state != self.states[self.revision]:
            self.revision += 1
            self.states[self.revision] = state

    def range(self, key: bytes, end: bytes, revision: int) -> list[KeyValue]:
        state = self.states[revision]
        return [state[each] for each in sorted(state) if in_range(each, key, end)]


def put(state: dict[bytes, KeyValue], at: int, key: bytes, value: bytes) -> None:
    old = state.get(key)
    state[key] = (
        KeyValue(key, value, old.create_revision, at, old.version + 1, 0)
        if old
        else KeyValue(key, value, at, at, 1, 0)
    )


def delete(state: dict[bytes, KeyValue], key: bytes, end: bytes) -> None:
    for each in [each for each in state if in_range(each, key, end)]:
        del state[each]


def put_and_delete(state: dict[bytes, KeyValue], at: int, one: bytes, other: bytes) -> None:
    put(state, at, one, b"x")
    delete(state, other, b"")


def reloaded(store: Mvcc) -> Mvcc:
    return snapshots.read(snapshots.write(store, Leases())).store


def act(store: Mvcc, model: Model, action: tuple[object, ...]) -> Mvcc:
    match action:
        case ("put", bytes(key), bytes(value)):
            store.put(key, value, 0)
            model.change(lambda state, at: put(state, at, key, value))
        case ("delete", bytes(key), bytes(end)):
            store.delete_range(key, end)
            model.change(lambda state, at: delete(state, key, end))
        case ("both", bytes(one), bytes(other)) if one != other:
            store.put(one, b"x", 0)
            store.delete(other)
            model.change(lambda state, at: put_and_delete(state, at, one, other))
        case ("compact", int(back)):
            target = max(model.revision - back, 1)
            if target > model.compacted:
                store.compact(target)
                model.compacted = target
        case ("sweep", int(limit)):
            store.sweep(limit)
        case ("reload",):
            return reloaded(store)
    store.commit()
    return store


def test_a_replaced_store_is_taken_apart_in_slices_unless_pinned() -> None:
    store = Mvcc()
    for number in range(7):
        store.put(b"%d" % number, b"1", 0)
        store.commit()
    store.delete(b"3")
    store.commit()
    store.pin()
    assert store.free(3) == 0
    assert store.get(b"6") is not None
    store.unpin()
    assert [store.free(3) for _ in range(4)] == [6, 6, 3, 0]
    assert store.left == 0
    assert store.next_keys(None, 100) == []


def test_a_read_without_revision_sees_the_transaction_under_way() -> None:
    store = Mvcc()
    store.put(b"a", b"1", 0)
    assert store.read_revision == 2
    assert store.range(b"a", b"b").total == 1
    store.commit()
    assert store.revision == store.read_revision == 2


def random_action(rng):
    key = rng.choice(KEYS)
    writes = [("put", key, rng.randbytes(rng.randrange(3))), ("both", key, rng.choice(KEYS))]
    others = [("compact", rng.randrange(8)), ("sweep", rng.randint(1, 9)), ("reload",)]
    return rng.choice([*writes, *writes, ("delete", key, rng.choice(ENDS)), *others])


def check_reads(store, model, key, end, limit):
    for revision in (-1, 0, *range(max(model.compacted, 1), model.revision + 1)):
        expected = model.range(key, end, revision if revision > 0 else model.revision)
        found = store.range(key, end, limit=limit, revision=revision)
        assert found == (expected[: limit or None], len(expected), model.revision)
        assert store.count(key, end, revision) == len(expected)
    for read in (store.range, store.count):
        with pytest.raises(errors.FutureRevision):
            read(key, end, revision=model.revision + 1)
        for revision in {1, model.compacted - 1} if model.compacted > 1 else ():
            with pytest.raises(errors.Compacted):
                read(key, end, revision=revision)


def check_history(store, model, key, end):
    """History is the difference between successive states, and nothing else takes memory."""
    oldest = max(model.compacted, 1)
    records = list(model.states[oldest].values())
    next_change = model.revision + 1
    for at in range(model.revision, oldest, -1):
        before = model.states[at - 1]
        after = model.states[at]
        events = [
            Event(
                after.get(each, KeyValue(each, b"", 0, at, 0, 0)),
                before.get(each),
                each not in after,
            )
            for each in KEYS
            if before.get(each) != after.get(each)
        ]
        assert sorted(store.events(at)) == events
        records += [event.kv for event in events]
        if any(in_range(event.kv.key, key, end) for event in events):
            next_change = at
        assert store.first_change(key, end, at) == next_change
    own = sorted((kv for kv in records if kv.key == key), key=lambda kv: kv.mod_revision)
    assert store.readable_records(key, oldest, model.revision) == own
    if not store.unswept:
        assert store.size == sum(len(kv.key) + len(kv.value) + 200 for kv in records)
        live = sum(len(kv.key) + len(kv.value) + 200 for kv in store.live_records())
        assert store.history_size == store.size - live
        assert store.next_keys(key, 2) == sorted({kv.key for kv in records if kv.key > key})[:2]
        assert not any(map(store.events, range(oldest)))


@pytest.mark.parametrize("seed", range(examples(32)))
def test_after_each_step_reads_history_and_size_are_those_of_the_model(seed):
    rng = Random(seed)
    store = Mvcc()
    model = Model()
    for _ in range(60):
        store = act(store, model, random_action(rng))
        live = model.states[model.revision]
        assert sorted(store.live_records()) == sorted(live.values())
        assert list(map(store.get, KEYS)) == list(map(live.get, KEYS))
        for end in (b"\0", rng.choice(ENDS)):
            check_reads(store, model, rng.choice(KEYS), end, rng.randrange(4))
            check_history(store, model, rng.choice(KEYS), end)


def with_keys(count):
    store = Mvcc()
    for number in range(count):
        store.put(b"%03d" % number, b"", 0)
        store.commit()
    return store


def test_a_count_of_the_past_ignores_the_transaction_under_way():
    store = with_keys(3)
    store.put(b"new", b"", 0)
    assert [store.count(b"0", b"z", at) for at in range(6)] == [4, 0, 1, 2, 3, 4]
    assert store.record_at(b"unknown", 3) is None


@pytest.mark.parametrize(("keys", "first"), [(100, 2), (101, 1)])
def test_the_first_change_is_searched_only_among_few_keys(keys, first):
    assert with_keys(keys).first_change(b"0", b"z", 1) == first


def test_a_sweep_counts_each_revision_and_each_change_and_waits_for_all_pins():
    store = with_keys(10)
    store.compact(11)
    for _ in range(2):
        store.pin()
    for _ in range(2):
        assert store.sweep(99) == 0
        store.unpin()
    found = [(store.sweep(limit), store.unswept) for limit in (2, 1, 4, 5, 99, 99)]
    assert found == [(2, 9), (1, 8), (2, 6), (3, 3), (3, 0), (0, 0)]
    assert reloaded(store).unswept == 0
