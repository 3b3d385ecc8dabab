"""A project's user scales and restarts services, on a simulated cluster."""

import pytest

from podling.deploy.model import ProjectError
from podling.deploy.rollouts import adjustments
from tests.controlplane.controllers.simulated import simulated
from tests.podling.deploy.simulated_projects import DATA, Shop, job, service


async def scale(shop, **counts):
    return await shop.releaser().adjust(lambda live, _: adjustments.scale(live, counts))


async def restart(shop, *names):
    return await shop.releaser().adjust(lambda live, time: adjustments.restart(live, names, time))


@simulated()
async def test_scaling_and_restarting_make_no_release_and_outlast_the_next_deploy(user):
    shop = Shop(user)
    await shop.deploy(service("web"), service("worker"))
    assert await scale(shop, web=3) == {"web": 3}
    web, worker = shop.pods("web"), shop.pods("worker")
    assert len(web) == 3
    assert await restart(shop, "web") == {"web": 3}
    restarted = shop.pods("web")
    assert len(restarted) == 3 and not restarted & web and shop.pods("worker") == worker
    assert [*await shop.outcomes()] == [1]
    await shop.deploy(service("web"), service("worker"))
    assert shop.pods("web") == restarted


@simulated()
async def test_a_refused_change_leaves_all_services_alone(user):
    shop = Shop(user)
    await shop.deploy(service("web"), service("db", claims=DATA), job(schedule="0 0 1 1 *"))
    await scale(shop, web=0)
    pods = shop.pods()
    for change, cause in [
        (scale(shop, web=1, db=2), "db writes to the volume data"),
        (scale(shop, web=1, wbe=1), "no service wbe; choose from: db, web"),
        (restart(shop, "migrate"), "migrate is a job"),
        (scale(shop, web=10**6), "at most"),
        (restart(shop, "db", "web"), "scale shop web=1"),
    ]:
        with pytest.raises(ProjectError, match=cause):
            await change
    assert shop.pods() == pods
