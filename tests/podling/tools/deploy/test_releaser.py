"""What is checked before a release changes anything."""

import pytest

from podling.kube import kinds
from podling.kube.objects import meta
from podling.tools.deploy import own_objects
from podling.tools.deploy.live import CLAIM
from podling.tools.deploy.model import ProjectError
from tests.podling.tools.deploy import made_projects
from tests.podling.tools.deploy.rollouts.running_services import served_shop
from tests.podling.tools.deploy.simulated_projects import DATA, service
from tests.virtual_time import in_virtual_time


@in_virtual_time
async def test_a_take_down_that_its_check_refuses_removes_nothing():
    def refuse(history):
        raise ProjectError(f"{history.project} is another folder's")

    made = made_projects.objects(service("db", port=0, claims=DATA))
    async with served_shop(*({own_objects.kind_of(each): [each]} for each in made)) as shop:
        with pytest.raises(ProjectError, match="shop is another folder's"):
            await shop.releaser().take_down(refuse, with_volumes=True)
        for kind in kinds.DEPLOYMENT, CLAIM:
            [kept] = (await shop.listed(kind)).values()
            assert not meta.is_deleting(kept)
