"""Which changes of users and roles are refused, and which raise the auth revision."""

from contextlib import nullcontext
from functools import partial

import pytest

from podling.controlplane.store import auth_requests as auth
from podling.controlplane.store import errors
from podling.controlplane.store.auth_requests import Identity, Permission, PermissionType
from podling.controlplane.store.machine.auth.auth_store import AuthStore, Role, User

READ = PermissionType.READ
WRITE = PermissionType.WRITE


def filled(enabled):
    store = AuthStore()
    users = [User("root", roles=("r", "root")), User("anna", roles=("r", "root")), User("ben")]
    store.load(enabled, 5, users, [Role("root"), Role("r", (Permission(READ, b"a", b"c"),))])
    return store


# Each change has its error or its number of revisions, while disabled and while enabled.
CHANGES = [
    (auth.AuthEnableRequest(), 0, 0),
    (auth.AuthDisableRequest(), 0, 1),
    (auth.UserAddRequest("new", b""), 1, 1),
    (auth.UserAddRequest("anna", b""), errors.UserExists, errors.UserExists),
    (auth.UserDeleteRequest("anna"), 1, 1),
    (auth.UserDeleteRequest("new"), errors.UserNotFound, errors.UserNotFound),
    (auth.UserDeleteRequest("root"), 1, errors.InvalidAuthManagement),
    (auth.UserChangePasswordRequest("root", b"new"), 1, 1),
    (auth.UserGrantRoleRequest("anna", "r"), 0, 0),
    (auth.UserGrantRoleRequest("ben", "r"), 1, 1),
    (auth.UserGrantRoleRequest("ben", "new"), errors.RoleNotFound, errors.RoleNotFound),
    (auth.UserRevokeRoleRequest("root", "r"), 1, 1),
    (auth.UserRevokeRoleRequest("anna", "root"), 1, 1),
    (auth.UserRevokeRoleRequest("root", "root"), 1, errors.InvalidAuthManagement),
    (auth.UserRevokeRoleRequest("ben", "r"), errors.RoleNotGranted, errors.RoleNotGranted),
    (auth.RoleAddRequest("new"), 1, 1),
    (auth.RoleAddRequest("r"), errors.RoleExists, errors.RoleExists),
    (auth.RoleDeleteRequest("r"), 1, 1),
    (auth.RoleDeleteRequest("new"), errors.RoleNotFound, errors.RoleNotFound),
    (auth.RoleDeleteRequest("root"), 1, errors.InvalidAuthManagement),
    (auth.RoleGrantPermissionRequest("r", READ, b"a", b"c"), 1, 1),
    (auth.RoleGrantPermissionRequest("new", READ, b"a"), errors.RoleNotFound, errors.RoleNotFound),
    (auth.RoleRevokePermissionRequest("r", b"a", b"c"), 1, 1),
    (
        auth.RoleRevokePermissionRequest("r", b"a"),
        errors.PermissionNotGranted,
        errors.PermissionNotGranted,
    ),
]


@pytest.mark.parametrize("enabled", [False, True])
def test_a_change_takes_one_revision_or_leaves_users_and_roles_as_they_are(enabled):
    before = filled(enabled)
    for change, *outcomes in CHANGES:
        store = filled(enabled)
        try:
            store.change(change)
            outcome = store.revision - 5
        except errors.StoreError as error:
            outcome = type(error)
        assert outcome == outcomes[enabled], change
        if outcome != 1:
            assert (store.revision, store.users, store.roles) == (5, before.users, before.roles)


def test_a_role_has_one_permission_for_each_range_in_the_order_of_keys():
    store = filled(True)
    granted = [(READ, b"b", b"c"), (WRITE, b"a", b"c"), (WRITE, b"a", b"")]
    for each in granted:
        store.change(auth.RoleGrantPermissionRequest("r", *each))
    assert list(store.permissions("r")) == granted[::-1]
    assert store.permissions("root") == ((PermissionType.READWRITE, b"", b"\0"),)
    store.change(auth.RoleDeleteRequest("r"))
    assert [each.roles for each in store.users.values()] == [("root",), ("root",), ()]
    with pytest.raises(errors.RoleNotFound):
        store.permissions("r")


@pytest.mark.parametrize(
    ("who", "admin", "keys", "current"),
    [
        (None, errors.UserEmpty, errors.UserEmpty, None),
        (Identity("", 5), errors.UserEmpty, errors.UserEmpty, None),
        (Identity("new", 5), errors.UserNotFound, errors.PermissionDenied, None),
        (Identity("ben", 5), errors.PermissionDenied, errors.PermissionDenied, None),
        (Identity("anna", 4), None, errors.AuthOldRevision, errors.AuthOldRevision),
        (Identity("anna", 5), None, None, None),
        (Identity("anna", 6), None, None, None),
    ],
)
def test_a_caller_is_checked_only_while_authentication_is_enabled(who, admin, keys, current):
    for store in (filled(False), filled(True)):
        for check, error in [
            (store.check_admin, admin),
            (partial(store.check_read, key=b"\0", range_end=b"\0"), keys),
            (partial(store.check_write, key=b"\0", range_end=b"\0"), keys),
            (store.check_current, current),
            (store.check_authenticated, admin if admin is errors.UserEmpty else None),
        ]:
            with pytest.raises(error) if error and store.enabled else nullcontext():
                check(who)
        assert store.has_role(who, "r") == (admin is None)
