"""Who may read users and roles, and which password lets a user in."""

import pytest

from podling.controlplane.store import auth_requests as rq
from podling.controlplane.store import errors
from podling.controlplane.store.etcd.caller import Caller
from tests.controlplane.store.etcd.direct import DirectClient


@pytest.fixture
async def auth(members):
    (server,) = await members.start(1)
    await members.upgraded()
    auth = server.store.auth
    for name in ("root", "anna"):
        await auth.user_add(name, "old")
        await auth.change(rq.RoleAddRequest(name))
        await auth.change(rq.UserGrantRoleRequest(name, name))
    await auth.change(rq.AuthEnableRequest())
    return auth


async def test_users_read_only_themselves_and_their_own_roles(auth):
    anna = await auth.identify(certificate_name="anna")
    for read, missing in (auth.user_get, errors.UserNotFound), (auth.role_get, errors.RoleNotFound):
        assert await read("anna", user=anna) == await read("anna", user=auth.root())
        with pytest.raises(errors.PermissionDenied):
            await read("root", user=anna)
        with pytest.raises(errors.UserEmpty):
            await read("anna")
        with pytest.raises(missing):
            await read("other", user=auth.root())
    for read in (auth.user_list, auth.role_list):
        assert (await read(user=auth.root())).names == ["anna", "root"]
        with pytest.raises(errors.PermissionDenied):
            await read(user=anna)


async def test_only_the_current_password_works_and_an_empty_one_locks_the_user_out(auth):
    await auth.user_change_password("anna", "new", hashed_password="AAAA", user=auth.root())
    assert (await auth.authenticate("anna", "new")).token
    await auth.user_change_password("anna", user=auth.root())
    for name, password in ("anna", "old"), ("anna", "new"), ("anna", ""), ("other", "old"):
        with pytest.raises(errors.AuthFailed):
            await auth.authenticate(name, password)


async def test_a_user_without_a_password_cannot_be_given_one(auth):
    await auth.user_add("robot", no_password=True, user=auth.root())
    await auth.user_change_password("robot", "new", user=auth.root())
    with pytest.raises(errors.NoPasswordUser):
        await auth.authenticate("robot", "new")


async def test_a_token_from_before_the_start_names_nobody(auth):
    token = (await auth.authenticate("anna", "old")).token
    auth.check_authenticated(await auth.identify(token))
    auth.forget_old_tokens(int(token.partition(".")[2]))
    with pytest.raises(errors.InvalidAuthToken):
        await auth.identify(token, certificate_name="root")
    with pytest.raises(errors.UserEmpty):
        auth.check_authenticated(await auth.identify())


async def test_nothing_is_hashed_for_a_caller_who_may_not_set_passwords(auth):
    anna = await auth.identify(certificate_name="anna")
    for change in (auth.user_add, auth.user_change_password):
        with pytest.raises(errors.PermissionDenied):
            await change("anna", "x" * 73, user=anna)
        with pytest.raises(errors.NoPasswordUser):
            await change("anna", hashed_password="AA!AA", user=auth.root())


async def test_a_new_user_may_have_an_empty_password_or_none(auth, members):
    await auth.user_add("empty", user=auth.root())
    assert (await auth.authenticate("empty", "")).token
    await auth.user_change_password("empty", user=auth.root())
    assert members.servers[0].machine.auth.user("empty").password_hash == b""
    client = DirectClient(members.servers[0].store)
    fields = {"name": "robot", "password": "x" * 73, "options": {"no_password": True}}
    await client.ask("UserAdd", Caller(certificate_name="root"), **fields)
    with pytest.raises(errors.NoPasswordUser):
        await auth.authenticate("robot", "")
