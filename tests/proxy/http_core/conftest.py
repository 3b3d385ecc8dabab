"""The HTTP proxy runs on the event loop of the product."""

import pytest
import uvloop

from tests.proxy.http_core.rig import Rig


def pytest_asyncio_loop_factories():
    return {"uvloop": uvloop.new_event_loop}


@pytest.fixture
async def rig(caplog):
    async with Rig() as made:
        yield made
    assert not [record for record in caplog.get_records("call") if record.levelname == "ERROR"]
    assert made.forwarding.in_progress == 0
