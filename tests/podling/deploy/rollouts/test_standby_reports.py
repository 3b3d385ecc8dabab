"""A project's user asks for a standby and hears of it, on a simulated cluster."""

import pytest

from podling.deploy.live import CLAIM
from podling.deploy.model import Claim
from podling.deploy.rollouts.failure import DeployFailed
from podling.deploy.users import accounts
from podling.deploy.users.rights import Terms
from podling.kube.objects import database_roles, meta, project_labels
from podling.kube.objects.errors import Invalid
from tests.controlplane.controllers.simulated import simulated
from tests.podling.deploy.simulated_projects import Shop, broken, service
from tests.podling.deploy.users.granted import CI, NAME, signed_in

pytestmark = pytest.mark.ci
DATA = Claim("data", "/var/lib/postgresql/data", is_written=True)


def database(*more, **settings):
    return service("db", image="postgres", claims=[DATA, *more], **settings)


async def shop_of(user):
    token, _ = await accounts.grant(user.client, CI, Terms(86400))
    return Shop(user, await signed_in(user.client.transport, token), NAME)


async def is_wanted(shop):
    return database_roles.is_wanted((await shop.listed(CLAIM))["data"])


@simulated(has_disks=True)
async def test_only_a_release_that_declines_the_standby_removes_it(user):
    shop = await shop_of(user)

    def without_the_annotation(drafts):
        made = drafts.rollback(1, ())
        for each in made.release.objects:
            meta.annotations(each).pop(database_roles.WANTED, None)
        return made

    await shop.deploy(database())
    pods = shop.pods("db")
    older = await shop.releaser().release(without_the_annotation)
    assert await is_wanted(shop)
    declined = await shop.deploy(database(declines_standby=True))
    assert not await is_wanted(shop)
    await shop.deploy(database())
    with pytest.raises(DeployFailed):
        await shop.deploy(database(declines_standby=True), broken("web"))
    assert await is_wanted(shop)
    await shop.rollback(older.number)
    assert await is_wanted(shop)
    await shop.rollback(declined)
    assert (await is_wanted(shop), shop.pods("db")) == (False, pods)
    assert not [each for each in shop.said if "standby" in each]


@simulated(has_disks=True)
async def test_a_deploy_on_three_machines_ends_with_the_state_of_the_standby(user):
    shop = await shop_of(user)
    shop.machine_count = 3
    await shop.deploy(database())
    assert shop.said[-1] == "db: it has no standby yet"
    for status, line in [
        ("building on node-b", "db: its standby is being built on node-b"),
        ("current on node-b", "db: its standby on node-b has every commit"),
        ("none: it has slots", "instead of a standby: it has slots"),
    ]:
        noted = {"metadata": {"annotations": {project_labels.STANDBY_STATUS: status}}}
        with pytest.raises(Invalid, match="may not set the annotation"):
            await shop.client.patch(CLAIM, "data", noted, "shop")
        await user.client.patch(CLAIM, "data", noted, "shop")
        await shop.deploy(database())
        assert shop.said[-1].endswith(line)
    await shop.deploy(database(Claim("more", "/backups", is_written=True)))
    assert shop.said[-2].endswith("another volume at /backups, which a standby would lack")
    assert "these volumes wait for you: data, more" in shop.said[-1]
    assert not await is_wanted(shop)
