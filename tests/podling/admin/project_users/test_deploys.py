"""A project's user deploys on a simulated cluster, also after an administrator."""

import pytest

from podling.admin.project_users import accounts
from podling.kube import kinds
from podling.kube.objects import meta
from podling.kube.objects.project_users import CONFINED
from podling.tools.deploy import overview
from podling.tools.deploy.model import HostPort, ProjectError
from podling.tools.deploy.rollouts.watch import DeployFailed
from tests.controlplane.controllers.simulated import simulated
from tests.podling.admin.project_users.granted import CI, signed_in
from tests.podling.tools.deploy.simulated_projects import DATA, Shop, broken, service

pytestmark = pytest.mark.ci
MORE = {
    "security": {"capabilities": {"add": ["NET_ADMIN"]}},
    "host_ports": [HostPort("0.0.0.0", 80, 80)],
}


async def limited(user):
    token, _ = await accounts.grant(user.client, CI, 86400)
    return Shop(user, await signed_in(user.client.transport, token))


def marks(user):
    pods = user.state.of(kinds.POD, "web-")
    return {meta.annotations(each).get(CONFINED) for each in pods if not meta.is_deleting(each)}


@simulated()
async def test_a_user_deploys_rolls_back_and_takes_down(user):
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
async def test_a_refusal_changes_nothing_and_a_failure_goes_back_to_an_administrator_s(user):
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
