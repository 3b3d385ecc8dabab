"""Whatever the generator does to a simulated cluster, it soon stops writing."""

import os

import pytest

from tests.twin import generator, sides
from tests.twin.simulation import play

BATCH = 20


@pytest.mark.ci
def test_a_few_clusters_come_to_rest():
    play(*map(generator.scenario, range(5)))


@pytest.mark.ci_root(only=["1"])
@pytest.mark.parametrize("batch", range(50 if sides.EVERYTHING else 5))
def test_every_cluster_comes_to_rest(batch):
    first = int.from_bytes(os.urandom(4)) if sides.EVERYTHING else BATCH * batch
    play(*map(generator.scenario, range(first, first + BATCH)))
