"""A project's user deploys on a simulated cluster, also after an administrator."""

import copy
import dataclasses

import pytest

from podling.deploy import overview
from podling.deploy.model import HostPort, ProjectError
from podling.deploy.releases import release as records
from podling.deploy.rollouts.failure import DeployFailed
from podling.deploy.users import accounts
from podling.deploy.users.rights import Terms
from podling.kube import kinds
from podling.kube.objects import meta
from podling.kube.objects.project_users import CONFINED
from tests.controlplane.controllers.simulated import simulated
from tests.podling.deploy.simulated_projects import DATA, Shop, broken, service
from tests.podling.deploy.users.granted import CI, NAME, signed_in

pytestmark = pytest.mark.ci
MORE = {
    "security": {"capabilities": {"add": ["NET_ADMIN"]}},
    "host_ports": [HostPort("0.0.0.0", 80, 80)],
}


async def limited(user):
    token, _ = await accounts.grant(user.client, CI, Terms(86400))
    return Shop(user, await signed_in(user.client.transport, token), NAME)


def marks(user):
    pods = user.state.of(kinds.POD, "web-")
    return {meta.annotations(each).get(CONFINED) for each in pods if not meta.is_deleting(each)}


@simulated()
async def test_a_project_user_can_deploy_roll_back_and_take_down_their_project(user):
    shop = await limited(user)
    db = service("db", claims=DATA)
    web = service("web", replicas=2, host_ports=[HostPort("127.0.0.1", 8080, 80)])
    await shop.deploy(web, db)
    pods = shop.pods()
    assert await shop.deploy(web, db) == 1
    assert shop.pods() == pods
    await shop.deploy(service("web", "2"), db)
    assert marks(user) == {"always"}
    await shop.rollback()
    assert marks(user) == {"always"}
    assert len(await overview.releases(shop.client, "shop")) == 3

    await Shop(user).deploy(service("web", "3"), db)
    assert marks(user) == {None}
    assert await shop.down(with_volumes=True)


@simulated()
async def test_a_project_user_cannot_deploy_privileged_pods_but_can_fall_back_to_an_admin_s_release(
    user,
):
    shop = await limited(user)
    await Shop(user).deploy(service("web", **MORE))
    before = await shop.running(), meta.annotations((await shop.listed(kinds.SERVICE))["web"])
    with pytest.raises(ProjectError, match=r"may not use non-default capabilities.*NET_ADMIN"):
        await shop.deploy(service("web", "2", **MORE))
    assert await shop.outcomes() == {1: "succeeded"}
    with pytest.raises(DeployFailed, match="web does not start") as failure:
        await shop.deploy(broken("web", port=81))
    assert failure.value.outcome == "the previous version is serving"
    after = await shop.running(), meta.annotations((await shop.listed(kinds.SERVICE))["web"])
    assert after == before


async def forge(shop, change):
    """Store a forged release record as the project user: a copy of the current one with `change`
    applied.
    """
    history = await shop.history()
    objects = copy.deepcopy(history.current.objects)
    change({each["kind"]: each["spec"] for each in objects})
    forged = dataclasses.replace(history.current, number=history.next_number, objects=objects)
    for kind, each in zip(
        (kinds.SECRET, kinds.CONFIG_MAP), records.encode("shop", forged), strict=True
    ):
        await shop.client.create(kind, each)


@simulated()
async def test_a_forged_release_record_gets_no_privileges_when_an_administrator_applies_it(user):
    shop, admin = await limited(user), Shop(user)
    await shop.deploy(service("web"))
    await forge(shop, lambda specs: specs["Deployment"]["template"]["spec"].update(hostPID=True))
    for command in (lambda: admin.env(A="1"), lambda: admin.rollback(2)):
        with pytest.raises(ProjectError, match="may not use host namespaces"):
            await command()

    await shop.deploy(service("web", "2"))
    await forge(shop, lambda specs: specs["Service"].update(externalIPs=["192.0.2.1"]))
    with pytest.raises(DeployFailed):
        await admin.deploy(broken("web"))
    assert "externalIPs" not in (await admin.listed(kinds.SERVICE))["web"]["spec"]


@simulated()
async def test_a_revoked_user_s_release_keeps_its_restrictions_when_an_administrator_restores_it(
    user,
):
    shop, admin = await limited(user), Shop(user)
    await shop.deploy(service("web"))
    await accounts.revoke(user.client, CI)
    await admin.deploy(service("web", "2"))
    await admin.rollback()
    await admin.env(A="1")
    assert marks(user) == {"always"}
    assert [each.writer for each in (await admin.history()).releases] == [NAME, "", NAME, NAME]

    assert (await admin.history()).releases[0].summary.author.startswith("ci@")

    await admin.rollback(2)
    assert marks(user) == {None}


@simulated()
async def test_a_release_is_attributed_to_a_project_user_who_has_replaced_its_secret(user):
    shop, admin = await limited(user), Shop(user)
    await admin.deploy(service("web"))
    secret, _ = records.encode("shop", (await shop.history()).current)
    await shop.client.delete(kinds.SECRET, meta.name(secret), "shop")
    await shop.client.create(kinds.SECRET, secret)
    assert (await admin.history()).current.writer == NAME
