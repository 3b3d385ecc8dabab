import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.node.kubelet.volumes.mounting import descriptors, private_directory
from tests.waiting import eventually


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Path]:
    """A private mount, as the root of a machine without systemd is."""
    with private_directory(tmp_path / "my machine") as directory:
        yield directory


@pytest.fixture(autouse=True)
def known_umask() -> Iterator[None]:
    """Files get the same modes whoever runs the tests, and a forgotten mode shows."""
    before = os.umask(0o002)
    yield
    os.umask(before)


@pytest.fixture(autouse=True)
def no_descriptor_is_left(tmp_path: Path) -> Iterator[None]:
    yield
    eventually(lambda: not descriptors(str(tmp_path)), 30, lambda: "a descriptor is still open")
