"""The announcer, wired to an API server in memory."""

import asyncio
import errno
from ipaddress import IPv4Network
from random import Random

import pytest

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.control.event_recorder import EventRecorder
from podling.kube.control.informer import InformerFactory
from podling.proxy.services.announcer import Announcer
from podling.simulate.api_server import MemoryApiServer
from tests.proxy.objects import service

ADDRESS = "192.0.2.241"


class BusyMachine:
    """`VirtualAddresses` whose first `add` fails."""

    def __init__(self) -> None:
        self._busy = True
        self.added: asyncio.Queue[str] = asyncio.Queue()

    def add(self, address: str) -> None:
        busy, self._busy = self._busy, False
        if busy:
            raise OSError(errno.ENOBUFS, "No buffer space available")
        self.added.put_nowait(address)

    def remove(self, address: str) -> None:
        pytest.fail(f"{address} was removed")

    def close(self) -> None:
        pass


@pytest.mark.slow
async def test_an_address_that_cannot_be_taken_is_reported_and_tried_again(
    api: MemoryApiServer,
) -> None:
    client, machine = Client(api, user_agent="test"), BusyMachine()
    informers = InformerFactory(client, Random(0))
    events = EventRecorder(client, "test", lambda: 0.0)
    announcer = Announcer("a", IPv4Network("192.0.2.240/28"), informers, machine, events)
    ready = {"conditions": [{"type": "Ready", "status": "True"}]}
    await api.store(kinds.NODE, {"metadata": {"name": "a"}, "status": ready})
    status = {"loadBalancer": {"ingress": [{"ip": ADDRESS}]}}
    await api.store(kinds.SERVICE, service(type="LoadBalancer") | {"status": status})
    for component in (informers, events, announcer):
        await component.start()
    try:
        async with asyncio.timeout(30):
            assert await machine.added.get() == ADDRESS
            while not (found := (await client.list(kinds.EVENT, "default")).items):
                pass
    finally:
        for component in (announcer, events, informers):
            await component.stop()
    assert [event["reason"] for event in found] == ["AnnounceFailed"]
