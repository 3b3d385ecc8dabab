"""The bytes of version 2, spelled out from their grammars. Existing disks hold such bytes."""

import zlib

import pytest

from podling.controlplane.store import auth_requests as auth
from podling.controlplane.store import requests as rq
from podling.controlplane.store.machine import commands, flat_commands, hashing, snapshots
from podling.controlplane.store.machine.state_machine import StoreStateMachine

A, B, C = "00000001 61", "00000001 62", "00000001 63"
ONE, TWO, MINUS_ONE = "00" * 8 + "01", "00" * 8 + "02", "ff" * 9
ALARM = rq.AlarmRequest(rq.AlarmAction.ACTIVATE, 2**64 - 1, rq.AlarmType.CORRUPT)
GRANT = auth.RoleGrantPermissionRequest("a", auth.PermissionType.WRITE, b"b", b"c")
COMMANDS = [
    (commands.OnBehalf(auth.Identity("a", 2), auth.AuthEnableRequest()), f"0a {A} {TWO} 0d"),
    (ALARM, f"0b {ONE} 00ffffffffffffffff {TWO}"),
    (rq.HashCheckRequest(1, 2, -1, 1), f"0c {ONE} {TWO} {MINUS_ONE} {ONE}"),
    (auth.AuthEnableRequest(), "0d"),
    (auth.AuthDisableRequest(), "0e"),
    (auth.AuthenticateRequest("a", b"b"), f"0f {A} {B}"),
    (auth.UserAddRequest("a", b"b", no_password=True), f"10 {A} {B} {ONE}"),
    (auth.UserDeleteRequest("ä"), "11 00000002 c3a4"),
    (auth.UserChangePasswordRequest("a", b"b"), f"12 {A} {B}"),
    (auth.UserGrantRoleRequest(name="a", role="b"), f"13 {A} {B}"),
    (auth.UserRevokeRoleRequest(name="a", role="b"), f"14 {A} {B}"),
    (auth.RoleAddRequest("a"), f"15 {A}"),
    (auth.RoleDeleteRequest("a"), f"16 {A}"),
    (GRANT, f"17 {A} {ONE} {B} {C}"),
    (auth.RoleRevokePermissionRequest("a", b"b", b"c"), f"18 {A} {B} {C}"),
    (rq.LeaseExpireRequest(id=1, renewals=2), f"19 {ONE} {TWO}"),
]


@pytest.mark.parametrize(("command", "text"), COMMANDS, ids=[text[:2] for _, text in COMMANDS])
def test_a_command_keeps_its_bytes(command, text):
    data = bytes.fromhex(f"02 {text}")
    assert commands.encode(command) == data
    assert repr(commands.decode(data)) == repr(command)


def test_every_command_of_version_2_is_listed():
    assert {type(each) for each, _ in COMMANDS} == {commands.OnBehalf, *flat_commands.KINDS}


def test_a_snapshot_keeps_its_bytes():
    machine = StoreStateMachine(lambda: 0.0, max_pending_bytes=0)
    for command in [
        rq.ClusterVersionRequest(2),
        rq.LeaseGrantRequest(ttl=5, id=7),
        rq.LeaseKeepAliveRequest(7),
        auth.RoleAddRequest("a"),
        GRANT,
        auth.UserAddRequest("b", b"c"),
        auth.UserGrantRoleRequest("b", "a"),
        ALARM,
    ]:
        machine.apply(1, 1, commands.encode(command))
    data = b"podlingS" + bytes.fromhex(
        f"0002 {1:016x} ffffffffffffffff"
        "05 00000001 00000002"
        "06 00000001 ffffffffffffffff 02"
        f"07 00000001 00000012 {0:018x} {5:018x}"
        f"08 00000001 00000021 {B} {C} {0:018x} {ONE} {A}"
        f"09 00000001 00000021 {A} {ONE} {ONE} {B} {C}"
        f"01 00000001 {7:016x} {5:016x}"
        f"0a 00000001 {7:016x} {1:016x}"
    )
    assert b"".join(machine.snapshot()) == data + b"\4" + zlib.crc32(data).to_bytes(4)


@pytest.mark.parametrize("flags", range(8))
def test_each_flag_of_a_transaction_keeps_its_bit(flags):
    bits = [bool(flags & bit) for bit in (1, 2, 4)]
    read = rq.RangeRequest(
        b"a", b"b", 1, 2, rq.SortOrder.DESCEND, rq.SortTarget.MOD, *bits, 3, 4, 5, 6
    )
    compare = rq.Compare(b"a", rq.CompareTarget.LEASE, rq.CompareResult.GREATER, -1, b"c")
    txn = rq.TxnRequest([compare], [read], [rq.PutRequest(b"a", b"bc", 7, *bits)])
    numbers = "".join(f"{number:016x}" for number in range(1, 7))
    data = bytes.fromhex(
        f"01 03 00000001 04 01 {A} {C} ffffffffffffffff"
        f"00000001 04 {flags:02x} 02 03 {numbers} {A} {B}"
        f"00000001 01 {flags:02x} {7:016x} 00000001 00000002 616263"
    )
    assert commands.encode(txn) == data
    assert commands.decode(data) == txn


RANGE = f"04 {'00' * 51} {A} {B}"


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("", "version none"),
        ("00 0d", "version 0"),
        ("02 0d 00", "3 bytes, read 2"),
        ("01 63", "unknown kind 99"),
        (f"01 {RANGE}", "damaged"),
        (f"02 0a {A} {ONE} {RANGE}", "not a replicated command"),
        (f"02 0a {A} {ONE} 0a {A} {ONE} 0d", "two users"),
        ("02 03 00000000 00000001 0d 00000000", "kind 13 within a transaction"),
        (f"01 01 00 {0:016x} 00000001 00000001 61", "cut short"),
        (f"01 02 00 {A} 00000002 61", "cut short"),
        ("02 15 00000002 61", "cut short"),
    ],
)
def test_what_the_grammar_does_not_allow_is_refused_with_its_reason(text, reason):
    with pytest.raises(commands.CommandError, match=reason):
        commands.decode(bytes.fromhex(text))


RECORD = f"{2:016x} {2:016x} {1:016x} {0:016x} 00000001 00000001 6162"


def snapshot(sections, version=1, revision=2):
    data = b"podlingS" + bytes.fromhex(f"{version:04x} {revision:016x} {'ff' * 8} {sections}")
    return [data, b"\4", zlib.crc32(data).to_bytes(4)]


def test_a_snapshot_without_a_cluster_version_is_of_the_first():
    contents = snapshots.read(snapshot(f"03 00000001 {RECORD}"))
    assert (contents.cluster_version, contents.attached) == (1, [])
    assert contents.store.get(b"a") == (b"a", b"b", 2, 2, 1, 0)


@pytest.mark.parametrize(
    ("chunks", "reason"),
    [
        ([bytes(40)], "not a snapshot"),
        (snapshot("", version=0), "version 0"),
        (snapshot("63 00000000"), "unknown section 99"),
        (snapshot(f"03 00000001 {RECORD}", revision=1), "changes beyond it"),
        (snapshot("03 00000001"), "^snapshot is cut short"),
        (snapshot(f"06 00000001 {1:016x} 09"), "is damaged: 9"),
    ],
)
def test_a_snapshot_without_sense_is_refused_with_its_reason(chunks, reason):
    with pytest.raises(snapshots.SnapshotError, match=reason):
        snapshots.read(chunks)


def test_the_checksum_that_members_of_any_release_compare_keeps_its_value():
    slices = hashing.hash_kv(snapshots.read(snapshot(f"03 00000001 {RECORD}")).store, 0)
    next(slices)
    with pytest.raises(StopIteration) as end:
        next(slices)
    assert end.value.value == zlib.crc32(bytes.fromhex("ff" * 8 + RECORD))
