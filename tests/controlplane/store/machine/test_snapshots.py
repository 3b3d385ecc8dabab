"""Snapshots: drawn while writes go on, cut anywhere, and refused when damaged."""

import itertools
from collections.abc import Iterator

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from podling.controlplane.store import auth_requests as auth
from podling.controlplane.store.machine import hashing, snapshots
from podling.controlplane.store.machine.alarms import Alarms
from podling.controlplane.store.machine.auth.auth_store import AuthStore
from podling.controlplane.store.machine.leases import Leases
from podling.controlplane.store.machine.mvcc import Mvcc
from tests.properties import examples


def filled(keys: int = 700) -> Mvcc:
    store = Mvcc()
    for number in range(keys):
        store.put(b"key-%04d" % number, b"value", 0)
        store.commit()
    for number in range(0, keys, 3):
        store.delete(b"key-%04d" % number)
        store.commit()
    return store


def digest(store: Mvcc, revision: int = 0) -> int:
    slices = hashing.hash_kv(store, revision)
    while True:
        try:
            next(slices)
        except StopIteration as end:
            return int(end.value)


def scribble(store: Mvcc) -> Iterator[None]:
    """Writes of every sort, one a step."""
    for number in itertools.count():
        store.put(b"key-%04d" % (number % 700), b"later", 0)
        store.put(b"new-%d" % number, b"later", 0)
        store.delete(b"key-%04d" % ((number * 7) % 700 + 1))
        store.commit()
        if number % 2:
            store.compact(store.revision)
            store.sweep(1000)
        yield


@pytest.mark.parametrize("compacted", [0, 500, 900])
def test_a_snapshot_is_of_the_moment_it_was_asked_for(compacted: int) -> None:
    store, untouched = filled(), filled()
    if compacted:
        store.compact(compacted)
        untouched.compact(compacted)
    writes = scribble(store)
    chunks = []
    for chunk in snapshots.write(store, Leases()):
        chunks.append(chunk)
        next(writes)
    restored = snapshots.read(chunks).store
    assert len(chunks) > 4
    assert restored.revision == untouched.revision
    assert restored.compact_revision == untouched.compact_revision
    assert digest(restored) == digest(untouched)
    assert list(restored.range(b"\0", b"\0").kvs) == list(untouched.range(b"\0", b"\0").kvs)


def test_a_hash_is_of_the_revision_asked_for_while_writes_go_on() -> None:
    store, untouched = filled(2000), filled(2000)
    writes = scribble(store)
    slices = hashing.hash_kv(store, 0)
    steps = 0
    while True:
        try:
            next(slices)
            next(writes)
            steps += 1
        except StopIteration as end:
            assert int(end.value) == digest(untouched)
            break
    assert steps >= 2


def test_an_abandoned_snapshot_lets_the_store_be_swept() -> None:
    store = filled(10)
    store.compact(5)
    chunks = snapshots.write(store, Leases())
    assert store.sweep(10) == 0
    del chunks
    assert store.sweep(10) == 5


@settings(max_examples=examples(50), deadline=None)
@given(st.integers(1, 200))
def test_chunks_may_be_cut_anywhere(size: int) -> None:
    store = filled(20)
    data = b"".join(snapshots.write(store, Leases()))
    pieces = [data[at : at + size] for at in range(0, len(data), size)]
    assert digest(snapshots.read(pieces).store) == digest(store)


@settings(max_examples=examples(200), deadline=None)
@given(st.data())
def test_any_flipped_bit_or_missing_tail_is_refused(data: st.DataObject) -> None:
    whole = bytearray(b"".join(snapshots.write(filled(5), Leases())))
    at = data.draw(st.integers(0, len(whole) - 1))
    if data.draw(st.booleans()):
        whole[at] ^= 1 << data.draw(st.integers(0, 7))
    else:
        del whole[at:]
    with pytest.raises(ValueError, match="snapshot"):
        snapshots.read([bytes(whole)])


def guarded() -> AuthStore:
    """Users and roles of every sort, and authentication enabled."""
    store = AuthStore()
    changes: list[auth.AuthChange] = [
        auth.UserAddRequest("root", b"hash of root"),
        auth.UserGrantRoleRequest("root", "root"),
        auth.UserAddRequest("änna", b"", no_password=True),
        auth.RoleAddRequest("r"),
        auth.RoleAddRequest("nothing"),
        auth.RoleGrantPermissionRequest("r", auth.PermissionType.WRITE, b"a", b"\0"),
        auth.RoleGrantPermissionRequest("r", auth.PermissionType.READ, b"k"),
        auth.UserGrantRoleRequest("änna", "r"),
        auth.AuthEnableRequest(),
    ]
    for change in changes:
        store.change(change)
    return store


def test_what_needs_no_newer_format_is_written_in_the_old_one() -> None:
    """So that members which are not upgraded yet can still be restored."""
    assert b"".join(snapshots.write(filled(5), Leases(), 1, AuthStore(), Alarms()))[9] == 1
    assert b"".join(snapshots.write(filled(5), Leases(), 1, guarded()))[9] == 2
    old = snapshots.read(snapshots.write(filled(5), Leases()))
    assert old.auth.pristine
    assert not old.alarms


@settings(max_examples=examples(200), deadline=None)
@given(st.data())
def test_any_damage_to_users_and_roles_is_refused(data: st.DataObject) -> None:
    whole = bytearray(b"".join(snapshots.write(Mvcc(), Leases(), 2, guarded())))
    at = data.draw(st.integers(0, len(whole) - 1))
    whole[at] ^= 1 << data.draw(st.integers(0, 7))
    with pytest.raises(ValueError, match="snapshot"):
        snapshots.read([bytes(whole)])


def test_a_newer_format_is_refused_with_advice() -> None:
    whole = bytearray(b"".join(snapshots.write(filled(5), Leases())))
    whole[9] = snapshots.VERSION + 1
    with pytest.raises(snapshots.SnapshotError, match="upgrade this member"):
        snapshots.read([bytes(whole)])


def test_a_hash_depends_on_each_readable_record_and_lets_the_store_be_swept():
    def changed(*values):
        store = filled(3)
        for value in values:
            store.put(b"a", value, 0)
            store.commit()
        return store

    stores = [changed(b"1", b"2"), changed(b"0", b"2"), changed(b"1", b"3")]
    assert [len({digest(each, at) for each in stores}) for at in (1, 5, 6, 7, 0)] == [1, 1, 2, 3, 3]
    for store in stores:
        store.compact(7)
    assert digest(stores[0]) == digest(stores[1]) != digest(stores[2])
    assert stores[0].sweep(99)


def test_only_zeros_may_follow_the_end():
    whole = b"".join(snapshots.write(filled(1), Leases()))
    snapshots.read([whole + b"\0", b"\0"])
    for chunks in ([whole + b"\0x"], [whole, b"\0", b"\0x"]):
        with pytest.raises(snapshots.SnapshotError, match="bytes after its end"):
            snapshots.read(chunks)


@pytest.mark.parametrize(
    ("size", "counts"), [(50, [256, 256, 1]), (1 << 19, [2, 2, 1]), ((1 << 20) - 1, [2, 2])]
)
def test_a_section_ends_with_256_records_or_a_megabyte(size, counts):
    store = Mvcc()
    value = bytes(size - 41)  # The rest is the record's head and its key.
    for _ in range(sum(counts)):
        store.put(b"k", value, 0)
        store.commit()
    chunks = list(snapshots.write(store, Leases()))
    assert [int.from_bytes(each[1:5]) for each in chunks[2:-1]] == counts
    assert digest(snapshots.read(chunks).store) == digest(store)


@pytest.mark.parametrize(("cluster_version", "renewals"), [(1, {}), (2, {8: 1})])
def test_renewals_are_written_only_once_every_member_can_read_them(cluster_version, renewals):
    leases = Leases()
    for lease in (7, 8):
        leases.grant(lease, 60, 0)
    leases.renew(8, 0)
    data = b"".join(snapshots.write(Mvcc(), leases, cluster_version))
    assert (data[9], snapshots.read([data]).renewals) == (cluster_version, renewals)
