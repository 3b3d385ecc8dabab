"""What commands do to tokens and alarms."""

import pytest

from podling.controlplane.store import auth_requests as auth
from podling.controlplane.store import errors
from podling.controlplane.store import requests as rq
from podling.controlplane.store.auth_requests import Identity
from podling.controlplane.store.machine import commands
from podling.controlplane.store.machine.auth.auth_store import User
from podling.controlplane.store.machine.auth.tokens import hash_of
from podling.controlplane.store.machine.state_machine import StoreStateMachine


@pytest.fixture
def machine():
    return StoreStateMachine(lambda: 0.0, max_pending_bytes=1000)


def do(machine, request):
    who = Identity("root", machine.auth.revision)
    return machine.apply(9, 1, commands.encode(commands.OnBehalf(who, request)))


def log_in(machine, name):
    return do(machine, auth.AuthenticateRequest(name, hash_of(name)))


USERS = [User("root", roles=("root",)), User("anna"), User("robot", no_password=True)]


def test_a_login_is_checked_again_when_it_is_applied(machine):
    assert isinstance(log_in(machine, "anna"), errors.AuthNotEnabled)
    machine.auth.load(True, 5, USERS, [])
    for name in ("robot", "unknown"):
        assert isinstance(log_in(machine, name), errors.AuthFailed)


@pytest.mark.parametrize(
    ("change", "left"),
    [
        (auth.UserGrantRoleRequest("anna", "root"), ["root", "anna"]),
        (auth.UserDeleteRequest("anna"), ["root", None]),
        (auth.UserChangePasswordRequest("anna", b""), ["root", None]),
        (auth.AuthDisableRequest(), [None, None]),
        ("a snapshot", [None, None]),
    ],
)
def test_a_token_ends_with_whatever_may_have_ended_its_password(machine, change, left):
    machine.auth.load(True, 5, USERS, [])
    assert log_in(machine, "root") == log_in(machine, "anna") == 9
    if change == "a snapshot":
        machine.take(machine.load(machine.snapshot()))
    else:
        assert do(machine, change) == (1,)
    assert [machine.tokens.user_of(name, 0) for name in ("root", "anna")] == left


def test_alarms_are_listed_by_type_and_member_and_disarmed_once(machine):
    alarms = [rq.Alarm(member, rq.AlarmType(kind)) for kind in (1, 2) for member in (7, 8)]
    for alarm in alarms[::-1] * 2:
        assert do(machine, rq.AlarmRequest(rq.AlarmAction.ACTIVATE, *alarm)) == (1, [alarm])
    assert do(machine, rq.AlarmRequest(rq.AlarmAction.ACTIVATE, 7, rq.AlarmType.NONE)) == (1, [])
    assert list(map(machine.alarms.listed, rq.AlarmType)) == [alarms, alarms[:2], alarms[2:]]
    for affected in (alarms[:1], []):
        assert do(machine, rq.AlarmRequest(rq.AlarmAction.DEACTIVATE, *alarms[0])) == (1, affected)
    assert [each in machine.alarms for each in alarms] == [False, True, True, True]
