"""Fixtures on real processes. Every test ends with nothing of it left running."""

import tempfile
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from tests.node.runtime.launched import ShimProcess, Watcher
from tests.node.runtime.served import Node


@pytest.fixture
def folder() -> Iterator[Path]:
    """A folder whose path is short enough for a Unix socket."""
    with tempfile.TemporaryDirectory(prefix="pr-") as path:
        yield Path(path)


@pytest.fixture(scope="package")
def shared_shim() -> Iterator[ShimProcess]:
    with tempfile.TemporaryDirectory(prefix="pr-") as path:
        launched = ShimProcess(Path(path))
        assert launched.start("no-cgroups"), launched.errors()
        yield launched
        launched.close()


@pytest.fixture
def shim(request: pytest.FixtureRequest, folder: Path) -> Iterator[ShimProcess]:
    if "shared_shim" in request.fixturenames:
        shared = request.getfixturevalue("shared_shim")
        yield shared
        shared.clear()
        return
    launched = ShimProcess(folder)
    assert launched.start(), launched.errors()
    yield launched
    launched.close()


@pytest.fixture
async def watcher(shim: ShimProcess) -> AsyncIterator[Watcher]:
    watching = Watcher(shim.socket)
    await watching.client.start(30)
    yield watching
    await watching.stop()


@pytest.fixture
async def node(folder: Path, shim: ShimProcess) -> AsyncIterator[Node]:
    served = Node(folder, shim)
    await served.start()
    yield served
    await served.stop()
