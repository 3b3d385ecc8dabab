"""A stopped cluster whose store has objects."""

import pytest

from tests.podling.operate.backups.stores import fill


@pytest.fixture
def stopped(served, tmp_path):
    served.front.close()
    fill(served, tmp_path)
    return served
