import pytest

from podling.aiokit.system.ids import random_uuid
from podling.aiokit.timing.clock import system_wall_clock
from podling.kube.client.client import Client
from tests.lean_api import LeanApiServer


@pytest.fixture
async def api():
    async with LeanApiServer(system_wall_clock, random_uuid) as server:
        yield server


@pytest.fixture
def client(api):
    return Client(api, user_agent="test")
