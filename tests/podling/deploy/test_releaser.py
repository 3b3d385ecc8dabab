"""What `podling deploy --down` removes, and what it keeps."""

import pytest

from podling.deploy import own_objects
from podling.deploy.live import CLAIM
from podling.deploy.model import ProjectError
from podling.deploy.rollouts.failure import DeployFailed
from podling.kube import kinds
from podling.kube.objects import meta
from tests.controlplane.controllers.simulated import simulated
from tests.podling.deploy import made_projects
from tests.podling.deploy.rollouts.running_services import served_shop
from tests.podling.deploy.simulated_projects import DATA, Shop, broken, service
from tests.virtual_time import in_virtual_time


@in_virtual_time
async def test_deploy_down_removes_nothing_if_the_project_came_from_another_folder():
    def refuse(history):
        raise ProjectError(f"{history.project} is another folder's")

    made = made_projects.objects(service("db", port=0, claims=DATA))
    async with served_shop(*({own_objects.kind_of(each): [each]} for each in made)) as shop:
        with pytest.raises(ProjectError, match="shop is another folder's"):
            await shop.releaser().take_down(refuse, with_volumes=True)
        for kind in kinds.DEPLOYMENT, CLAIM:
            [kept] = (await shop.listed(kind)).values()
            assert not meta.is_deleting(kept)


@pytest.mark.release
@simulated()
async def test_deploy_down_deletes_a_failed_first_deploy_s_volume_only_with_the_option_volumes(
    user,
):
    shop = Shop(user)
    with pytest.raises(DeployFailed):
        await shop.deploy(broken("db", claims=DATA))
    assert await shop.down()
    assert not await shop.listed(kinds.DEPLOYMENT) and await shop.listed(CLAIM)
    assert await shop.down(with_volumes=True)
    assert not await shop.listed(CLAIM)
