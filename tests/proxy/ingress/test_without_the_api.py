"""Ingresses from a node's record, which has no Secrets."""

import pytest

from podling.kube import kinds
from podling.proxy.recorded_view import view_record
from tests.proxy.api_line import Line
from tests.proxy.certificates import secret, self_signed, trusting
from tests.proxy.ingress.objects import ingress
from tests.proxy.ingress.world import World


@pytest.mark.ci
async def test_a_host_with_tls_is_not_served_in_plain_text(world):
    own, tls = self_signed("shop"), [{"secretName": "tls", "hosts": ["shop"]}]
    await world.backends("web")
    await world.create(
        secret("tls", own), ingress("blog", "blog/ web"), ingress("shop", "shop/ web", tls=tls)
    )
    await world.expect("shop/", "web", ssl=trusting(own))

    async with World(line := Line(None)) as restarted:
        restarted.ports = world.ports
        for kind in (kinds.SERVICE, kinds.ENDPOINT_SLICE, kinds.INGRESS, kinds.INGRESS_CLASS):
            objects = world.informers.informer(kind).objects()
            restarted.informers.informer(kind).recall(view_record.trim(kind, o) for o in objects)
        await restarted.expect("blog/", "web")
        assert await restarted.outcome("shop/") == 503
        line.server = world.api
        await restarted.expect("shop/", "web", ssl=trusting(own))
