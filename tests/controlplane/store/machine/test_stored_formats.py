"""The bytes of version 2, spelled out from their grammars. Existing disks hold such bytes."""

import zlib

import pytest

from podling.controlplane.store import auth_requests as auth
from podling.controlplane.store import requests as rq
from podling.controlplane.store.machine import commands, flat_commands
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
