"""A simulated API server, a client of it, and rng."""

import itertools
from collections.abc import AsyncIterator
from random import Random

import pytest

from podling.kube.client.client import Client
from podling.tools.simulate.api_server import MemoryApiServer
from tests.lean_api import LeanApiServer
from tests.steady_loop import pytest_asyncio_loop_factories

__all__ = ["pytest_asyncio_loop_factories"]


@pytest.fixture
async def server(request: pytest.FixtureRequest) -> AsyncIterator[MemoryApiServer]:
    numbers = itertools.count()
    kind = MemoryApiServer if request.node.get_closest_marker("whole_api") else LeanApiServer
    async with kind(lambda: 1_000_000.5, lambda: f"id-{next(numbers):05}") as made:
        yield made


@pytest.fixture
def client(server: MemoryApiServer) -> Client:
    return Client(server, user_agent="test")


@pytest.fixture
def rng() -> Random:
    return Random(7)
