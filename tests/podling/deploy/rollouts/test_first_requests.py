"""The old pods' status for `GET /` decides which statuses the new pods may answer with."""

import pytest

from podling.deploy.rollouts.failure import DeployFailed
from podling.kube.objects.first_request import FirstRequest
from tests.podling.deploy.rollouts.running_services import running, served_shop
from tests.podling.deploy.simulated_projects import service
from tests.virtual_time import in_virtual_time


@pytest.mark.parametrize(
    ("status", "is_ready", "expected"),
    [
        (404, True, (True, ())),
        (503, True, (True, (503,))),
        (0, True, (False, ())),
        (503, False, (False, ())),
    ],
)
@in_virtual_time
async def test_the_http_startup_check_adapts_to_an_old_pod_s_status_only_if_that_pod_is_ready(
    status, is_ready, expected
):
    async with served_shop(running(ready=is_ready), status=status) as shop:
        with pytest.raises(DeployFailed, match="did not become ready"):
            await shop.deploy(service("web", port=8000), timeout=0.1)
        tried = (await shop.history()).releases[-1].workloads["web"]
    request = FirstRequest.of(tried["spec"]["template"])
    assert (request.is_http, request.statuses) == expected
