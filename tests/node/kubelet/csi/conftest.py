import asyncio

import pytest

from tests.node.kubelet.csi.storage_node import QUICK, StorageNode


@pytest.fixture
def kubelet_changes():
    return {"csi": QUICK}


@pytest.fixture
async def node(ready_node):
    """A node without a driver yet. Whatever a test does, the specification must be kept."""
    made = StorageNode(ready_node)
    yield made
    await ready_node.stop_kubelet()
    names = [task.get_name() for task in asyncio.all_tasks()]
    for driver in made.drivers:
        await driver.stop()
        assert driver.violations == []
    assert not [name for name in names if name.startswith(("csi", "volumes-in-use"))]
