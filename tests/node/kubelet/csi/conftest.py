import asyncio

import pytest

from tests.node.kubelet.csi.bench import Bench
from tests.node.kubelet.csi.storage_node import QUICK, StorageNode
from tests.node.kubelet.volumes.conftest import known_umask
from tests.node.kubelet.volumes.mounting import descriptors

__all__ = ["known_umask"]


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


@pytest.fixture
async def bench(tmp_path, caplog):
    """Whatever a test does, no task may fail or stay, and no descriptor may stay open."""
    async with Bench(tmp_path) as made:
        yield made
    names = [task.get_name() for task in asyncio.all_tasks()]
    assert not [name for name in names if name.startswith(("csi", "volumes-in-use"))]
    assert not [r for r in caplog.get_records("call") if r.exc_info and "podling" in r.name]
    assert not descriptors(f"{tmp_path}/plugins")
