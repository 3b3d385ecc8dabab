"""What the feeds tell a page when the cluster is down."""

import pytest

from podling.kube.client import kubeconfig
from podling.kube.client.transport import TransportError
from podling.ui import session
from podling.ui.views import all_endpoints

pytestmark = [pytest.mark.e2e, pytest.mark.slow]


@pytest.mark.parametrize("name", ["nodes", "workloads", "traffic"])
async def test_a_page_that_tries_again_gets_no_old_picture(podling_api, name):
    async with session.opened(kubeconfig.load(podling_api.kubeconfig), None) as opened:
        [feed] = [each.feeds[name] for each in all_endpoints(opened) if name in each.feeds]
        pictures = feed({})
        await anext(pictures)
        identifier = podling_api.directory.name.removeprefix("fork-")
        podling_api._parent.api.control("DELETE", f"forks/{identifier}")
        with pytest.raises(TransportError):
            async for _ in pictures:
                pass
        with pytest.raises(TransportError, match="cannot be read"):
            await anext(feed({}))
