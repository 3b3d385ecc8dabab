import pytest

from tests.podling.operate.volumes.replication.pair import Pair


@pytest.fixture
def pair(tmp_path):
    return Pair(tmp_path / "a", tmp_path / "b")
