"""A running fork server, with its directory and its shared listener."""

import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from podling.cluster.layout import Layout
from tests.podling.launcher.forking.rig import OWN, fork_server, kill


@pytest.fixture
def layout(tmp_path: Path) -> Layout:
    layout = Layout.at(tmp_path)
    layout.create()
    return layout


@pytest.fixture
def listener() -> Iterator[socket.socket]:
    """What the fork server and those whom it forks inherit."""
    with socket.create_server((OWN, 0)) as free:
        address = free.getsockname()
    with socket.create_server(address) as listener:
        yield listener


@pytest.fixture
def address(layout: Layout, listener: socket.socket) -> Iterator[tuple[str, int]]:
    """The shared listener's address, with a fork server that serves it."""
    with fork_server(layout, listener):
        yield listener.getsockname()
    for path in (layout.root / "run").glob("*.lock"):
        kill(layout, path.stem)
