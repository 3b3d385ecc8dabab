"""Which pods are offered a TLS handshake."""

import pytest

from podling.aiokit.concurrency.tasks import TaskSet
from podling.proxy.http_core.forwarding import Finished
from podling.proxy.http_core.table import ServicePort
from podling.proxy.routes.https_pods import HttpsPods
from tests.proxy.http_core.rig import HOST
from tests.waiting import until


@pytest.mark.parametrize(
    ("statuses", "is_tls", "is_offered"),
    [
        ([400] * 3, False, True),
        ([400] * 9, False, True),
        ([400] * 2, False, False),
        ([400] * 3, True, False),
        ([200, 400, 400, 400], False, False),
        ([502] * 3, False, False),
    ],
)
async def test_only_a_pod_that_has_rejected_everything_gets_one(statuses, is_tls, is_offered):
    async def dial(endpoint):
        dialed.append(endpoint[1])
        raise ConnectionRefusedError

    def observe(status, port, is_tls):
        answered = status, 0, 0, 0, ServicePort("shop/web", 80), (HOST, port), 1, ""
        pods.observe(Finished(None, None, "ingress/shop/site", *answered, is_tls=is_tls))

    dialed, tasks = [], TaskSet("test")
    pods = HttpsPods(None, lambda _: {HOST: {"metadata": {"uid": "1"}}}, dial, tasks)
    for status in statuses:
        observe(status, 1, is_tls)
    for _ in range(3):
        observe(400, 2, False)
    await until(lambda: 2 in dialed)
    await tasks.close()
    assert dialed == [1] * is_offered + [2]
