import pytest

from tests.podling.operate.leases.rig import Rig


@pytest.fixture
async def rig(tmp_path):
    async with Rig(tmp_path) as made:
        yield made
