"""The Ingress controller and one node's proxy, on an API server in memory."""

import pytest

from tests.proxy.http_core.conftest import pytest_asyncio_loop_factories
from tests.proxy.ingress.world import World

__all__ = ["pytest_asyncio_loop_factories"]


@pytest.fixture
async def world(api, caplog):
    async with World(api) as made:
        yield made
    assert not [record for record in caplog.get_records("call") if record.levelname == "ERROR"]
