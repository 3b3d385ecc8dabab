"""A strict cluster keeps no convenience, and runs no real pod on the loopback network."""

from dataclasses import replace

import pytest

from podling.cluster import reconfiguration
from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.config import settings
from podling.cluster.config.setting_rows import Section
from podling.cluster.errors import LauncherError
from podling.launcher import strict_isolation
from tests.podling.cluster.state.sample import CLUSTER


@pytest.mark.parametrize("nodes", [{}, {"nodes": (), "max_nodes": 1}])
def test_an_existing_loopback_cluster_cannot_become_strict(nodes):
    strict_isolation.check(replace(CLUSTER, **nodes))
    with pytest.raises(LauncherError, match="has the loopback network"):
        strict_isolation.check(replace(CLUSTER, strict=True, **nodes))


@pytest.mark.parametrize(
    "nodes",
    [
        {"nodes": 1},
        {"nodes": 0, "max_nodes": 1},
        {"nodes": 0, "node_names": "a-worker"},
        {"nodes": 0, "advertise": "192.0.2.1"},
    ],
)
def test_a_new_strict_cluster_cannot_have_the_loopback_network(nodes):
    with pytest.raises(LauncherError, match="leave out --network loopback"):
        strict_isolation.for_new(ClusterSpec(strict=True, network="loopback", **nodes))


def test_without_real_nodes_any_network_will_do():
    strict_isolation.check(replace(CLUSTER, strict=True, nodes=()))
    spec = ClusterSpec(strict=True, network="loopback", nodes=0)
    assert strict_isolation.for_new(spec) == spec


def test_every_convenience_is_switched():
    strict, _ = reconfiguration.plan(CLUSTER, {"strict": True})
    names = [name for name, row in settings.ALL.items() if row.section is Section.CONVENIENCES]
    assert names
    assert [name for name in names if getattr(strict, name) == getattr(CLUSTER, name)] == []
