"""Which pods are offered a TLS handshake."""

import asyncio
import socket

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


async def test_a_server_that_answers_the_handshake_in_plain_text_gets_no_event():
    async def dial(_endpoint):
        return near

    near, far = socket.socketpair()
    with near, far:
        far.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")
        tasks = TaskSet("test")
        pods = HttpsPods(None, lambda _: {HOST: {"metadata": {"uid": "1"}}}, dial, tasks)
        answered = 400, 0, 0, 0, ServicePort("shop/web", 80), (HOST, 1), 1, ""
        for _ in range(3):
            pods.observe(Finished(None, None, "ingress/shop/site", *answered))
        (task,) = (each for each in asyncio.all_tasks() if each.get_name() == "test/tls")
        await task  # An Event would raise, since there is no recorder.
