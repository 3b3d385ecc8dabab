from collections.abc import AsyncIterator

import pytest

from podling.aiokit.clock import system_wall_clock
from podling.aiokit.ids import random_uuid
from podling.tools.simulate.api_server import MemoryApiServer
from tests.proxy.mesh.world import World
from tests.steady_loop import pytest_asyncio_loop_factories

__all__ = ["pytest_asyncio_loop_factories"]


@pytest.fixture
async def api() -> AsyncIterator[MemoryApiServer]:
    async with MemoryApiServer(system_wall_clock, random_uuid) as server:
        yield server


@pytest.fixture
async def world(api, tmp_path) -> AsyncIterator[World]:
    """One machine."""
    async with World(api, tmp_path, ["a"]) as made:
        yield made


@pytest.fixture
async def two(api, tmp_path) -> AsyncIterator[World]:
    """Two machines, of which `a` gets the calls."""
    async with World(api, tmp_path, ["a", "b"]) as made:
        yield made
