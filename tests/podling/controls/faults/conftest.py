import pytest

from tests.podling.controls.controlled import running_replicas


@pytest.fixture
async def cluster():
    async with running_replicas() as replicas:
        yield replicas
