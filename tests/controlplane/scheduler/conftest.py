"""An in-memory API server and its client. Stalls of the machine do not count here."""

from collections.abc import AsyncIterator, Iterator

import pytest

from podling.kube.client.client import Client
from tests.controlplane.scheduler.binding import BinderBench
from tests.controlplane.scheduler.rig import Server
from tests.steady_loop import pytest_asyncio_loop_factories

__all__ = ["pytest_asyncio_loop_factories"]


@pytest.fixture
async def server() -> AsyncIterator[Server]:
    async with Server() as made:
        yield made


@pytest.fixture
def client(server: Server) -> Client:
    return Client(server, user_agent="test")


@pytest.fixture
def binding() -> Iterator[BinderBench]:
    with BinderBench().running() as bench:
        yield bench
