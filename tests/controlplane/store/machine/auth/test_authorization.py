"""A request that touches no key still needs a user, and an outdated identity gets nothing."""

from contextlib import nullcontext

import pytest

from podling.controlplane.store import auth_requests, errors
from podling.controlplane.store import requests as rq
from podling.controlplane.store.auth_requests import Identity, Permission, PermissionType
from podling.controlplane.store.machine.auth import authorization
from podling.controlplane.store.machine.auth.auth_store import AuthStore, Role, User
from podling.controlplane.store.machine.leases import Leases


@pytest.fixture
def auth():
    store = AuthStore()
    store.load(True, 5, [User("root", roles=("root",)), User("anna")], [])
    return store


@pytest.mark.parametrize(
    ("check", "subject"),
    [
        (authorization.check, rq.TxnRequest((), ())),
        (authorization.check, rq.LeaseGrantRequest(60)),
        (authorization.check, rq.CompactionRequest(1)),
        (authorization.check, rq.LeaseRevokeRequest(7)),
        (authorization.check, rq.LeaseKeepAliveRequest(7)),
        (authorization.check_lease_readable, 7),
    ],
)
def test_a_request_without_keys_needs_only_a_user(auth, check, subject):
    check(auth, Leases(), Identity("anna", 5), subject)
    for nobody in (None, Identity("", 5)):
        check(AuthStore(), Leases(), nobody, subject)
        with pytest.raises(errors.UserEmpty):
            check(auth, Leases(), nobody, subject)


def test_even_root_must_be_up_to_date_to_end_a_lease_with_keys(auth):
    leases = Leases()
    leases.grant(7, 60, 0).keys.add(b"a")
    with pytest.raises(errors.AuthOldRevision):
        authorization.check_lease_writable(auth, leases, Identity("root", 4), 7)


def test_a_snapshot_takes_away_the_permissions_that_it_lacks(auth):
    auth.check_write(Identity("root", 5), b"a")
    auth.load(True, 6, [User("root")], [])
    with pytest.raises(errors.PermissionDenied):
        auth.check_write(Identity("root", 6), b"a")


def test_users_and_roles_need_names_and_a_user_without_a_password_never_gets_one():
    store = AuthStore()
    with pytest.raises(errors.UserEmpty):
        store.change(auth_requests.UserAddRequest("", b"hash"))
    with pytest.raises(errors.RoleEmpty):
        store.change(auth_requests.RoleAddRequest(""))
    for change in (
        auth_requests.UserAddRequest("anna", b"hash", no_password=True),
        auth_requests.UserChangePasswordRequest("anna", b"hash"),
    ):
        store.change(change)
        assert store.user("anna").password_hash == b""


@pytest.mark.parametrize(
    ("request_", "needs"),
    [
        (rq.RangeRequest(b"a", b"b"), "READ"),
        (rq.PutRequest(b"a"), "WRITE"),
        (rq.PutRequest(b"a", prev_kv=True), "READWRITE"),
        (rq.PutRequest(b"own", lease=7), "WRITE"),
        (rq.DeleteRangeRequest(b"a", b"b"), "WRITE"),
        (rq.DeleteRangeRequest(b"a", b"b", prev_kv=True), "READWRITE"),
        (rq.DeleteRangeRequest(b"a", b"c"), "more"),
        (rq.TxnRequest([rq.Compare(b"a", 0, 0, 0)]), "READ"),
        (rq.TxnRequest([rq.Compare(b"a", 0, 0, 0, b"c")]), "more"),
        (rq.TxnRequest((), [rq.RangeRequest(b"a")], [rq.PutRequest(b"a")]), "READWRITE"),
        (rq.LeaseRevokeRequest(7), "WRITE"),
        (rq.LeaseKeepAliveRequest(7), "WRITE"),
        (rq.LeaseExpireRequest(7, 0), "more"),
    ],
)
def test_a_request_needs_permission_for_all_that_it_reads_and_writes(auth, request_, needs):
    leases = Leases()
    leases.grant(7, 60, 0).keys.update([b"own", b"a"])
    for kind in PermissionType:
        granted = Permission(kind, b"a", b"b"), Permission(PermissionType.WRITE, b"own")
        auth.load(True, 5, [User("anna", roles=("gone", "r"))], [Role("r", granted)])
        with nullcontext() if needs in kind.name else pytest.raises(errors.PermissionDenied):
            authorization.check(auth, leases, Identity("anna", 5), request_)


def test_an_outdated_identity_may_end_a_lease_without_keys(auth):
    leases = Leases()
    leases.grant(7, 60, 0)
    authorization.check_lease_writable(auth, leases, Identity("anna", 4), 7)
