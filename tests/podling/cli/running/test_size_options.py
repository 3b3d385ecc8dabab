"""Which numbers `podling up` follows in a cluster that exists, without a terminal."""

from dataclasses import replace

import pytest

from podling.cli.running.size_options import agreed
from podling.cluster import reconfiguration
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file, sizes
from podling.cluster.state.cluster_file import MachineEntry
from podling.cluster.state.sizes import Size
from tests.podling.cluster.state.sample import CLUSTER


@pytest.fixture
def layout(tmp_path):
    layout = Layout(tmp_path / "c")
    layout.create()
    cluster_file.save(CLUSTER, layout.cluster_file)
    return layout


def test_only_numbers_that_differ_count_and_growing_needs_no_consent(layout):
    assert agreed(layout, {}, yes=True) == {}
    assert agreed(layout, {"replicas": 3, "nodes": 1}, yes=False) == {"replicas": 3}
    assert agreed(layout, {"nodes": 3, "node_names": "a-worker"}, yes=True) == {}
    assert not list(reconfiguration.ignored(layout, CLUSTER, {"replicas": 3}))


def test_shrinking_needs_consent(layout, capsys):
    wanted = {"replicas": 3, "nodes": 0}
    assert agreed(layout, wanted, yes=False) == {}
    said = "the cluster keeps its 1 replica and 1 node; to remove node-1, repeat this with --yes\n"
    assert capsys.readouterr().err == said
    assert agreed(layout, wanted, yes=True) == wanted


def test_an_unfinished_change_can_be_repeated_or_called_off(layout, capsys):
    sizes.begin(layout, Size(3, 0))
    assert agreed(layout, {"replicas": 3, "nodes": 0}, yes=False) == {}
    assert agreed(layout, {"replicas": 1, "nodes": 1}, yes=False) == {"replicas": 1, "nodes": 1}
    assert not capsys.readouterr().err


@pytest.mark.parametrize(
    ("change", "remedy"),
    [
        ({"in_memory": True}, "make another one"),
        ({"machine": MachineEntry("vm1", "192.0.2.1", "u", joined=False)}, "podling join"),
    ],
)
def test_other_clusters_say_how_they_get_another_size(layout, change, remedy):
    cluster = replace(CLUSTER, **change)
    cluster_file.save(cluster, layout.cluster_file)
    assert agreed(layout, {"replicas": 3}, yes=True) == {}
    assert remedy in list(reconfiguration.ignored(layout, cluster, {"replicas": 3}))[1]
