"""What the feed of the view Workloads tells a page."""

import pytest

from podling.kube.client import kubeconfig
from podling.kube.client.transport import TransportError
from podling.ui import session
from podling.ui.views import workloads

pytestmark = [pytest.mark.e2e, pytest.mark.slow]


async def test_a_page_that_tries_again_gets_no_old_picture_of_a_cluster_that_is_down(podling_api):
    async with session.opened(kubeconfig.load(podling_api.kubeconfig), None) as opened:
        feed = workloads.endpoints(opened).feeds["workloads"]
        pictures = feed({})
        await anext(pictures)
        identifier = podling_api.directory.name.removeprefix("fork-")
        podling_api._parent.api.control("DELETE", f"forks/{identifier}")
        with pytest.raises(TransportError):
            async for _ in pictures:
                pass
        with pytest.raises(TransportError, match="cannot be read"):
            await anext(feed({}))
