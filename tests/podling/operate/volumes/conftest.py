import pytest

from tests.podling.operate.volumes.replication.pair import Pair


@pytest.fixture
def pair(tmp_path):
    with Pair(tmp_path / "a", tmp_path / "b") as made:
        yield made
