from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.node.kubelet.volumes.mounting import private_directory


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Path]:
    """A private mount, as the root of a machine without systemd is."""
    with private_directory(tmp_path / "my machine") as directory:
        yield directory
