"""A project's user sets how a volume is copied, on a simulated cluster."""

import pytest

from podling.deploy.live import CLAIM
from podling.deploy.model import ProjectError
from podling.deploy.rollouts.failure import DeployFailed
from podling.deploy.users import accounts
from podling.deploy.users.rights import Terms
from podling.kube.objects import meta
from podling.kube.objects.own_volumes import MAX_PAUSE
from podling.kube.objects.volume_state import INTERVAL
from tests.controlplane.controllers.simulated import simulated
from tests.podling.deploy.simulated_projects import DATA, Shop, broken, service
from tests.podling.deploy.users.granted import CI, NAME, signed_in

pytestmark = pytest.mark.ci


def database(settings, version="1"):
    return service("db", version, claims=[DATA[0]._replace(settings=tuple(settings.items()))])


async def deployed(user, settings):
    token, _ = await accounts.grant(user.client, CI, Terms(86400))
    shop = Shop(user, await signed_in(user.client.transport, token), NAME)
    await shop.deploy(database(settings))
    return shop


async def stored(shop):
    notes = meta.annotations((await shop.listed(CLAIM))["data"])
    return {key: notes[key] for key in (INTERVAL, MAX_PAUSE) if key in notes}


@simulated(has_disks=True)
async def test_a_deploy_updates_and_removes_its_settings_but_keeps_those_made_by_hand(user):
    shop = await deployed(user, {INTERVAL: "1m", MAX_PAUSE: "0"})
    pods = shop.pods("db")
    assert await stored(shop) == {INTERVAL: "1m", MAX_PAUSE: "0"}
    await shop.deploy(database({INTERVAL: "2s"}))
    assert await stored(shop) == {INTERVAL: "2s"}

    await user.client.patch(CLAIM, "data", {"metadata": {"annotations": {MAX_PAUSE: "1m"}}}, "shop")
    await shop.deploy(database({}))
    assert (await stored(shop), shop.pods("db")) == ({MAX_PAUSE: "1m"}, pods)


@simulated(has_disks=True)
async def test_a_refused_or_failed_deploy_leaves_the_settings_as_they_were(user):
    shop = await deployed(user, {INTERVAL: "1m"})
    pods = shop.pods("db")
    with pytest.raises(ProjectError, match="a duration from 0 to 10s"):
        await shop.deploy(database({MAX_PAUSE: "1m"}, "2"))
    assert (await stored(shop), shop.pods("db")) == ({INTERVAL: "1m"}, pods)

    with pytest.raises(DeployFailed):
        await shop.deploy(database({MAX_PAUSE: "0"}), broken("web"))
    assert await stored(shop) == {INTERVAL: "1m"}
