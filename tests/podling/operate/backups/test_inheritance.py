"""A restored cluster has the former settings, but for those that are given."""

from dataclasses import replace
from typing import Any

import pytest

from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.errors import LauncherError
from podling.cluster.state.cluster_file import Cluster, MachineEntry, NodeEntry
from podling.operate.backups import inheritance

NEW = Cluster(1, 2, "127.9.0.0/16", "127.9.0.1", 6443, "127.9.0.10", "local", (), ())
MACHINE = MachineEntry("vm1", "192.0.2.1", "uid", joined=False)
SETTINGS: dict[str, Any] = {
    "max_nodes": 5,
    "max_pods": 200,
    "scheduler_config": "profiles: []",
    "controllers": "*,-deployment",
    "shared_volumes": "/nfs",
    "load_balancer_pool": "192.0.2.240/28",
}
FORMER = replace(NEW, cluster_id=1, machine=MACHINE, established=True, **SETTINGS)


def test_settings_are_inherited_and_the_identity_is_not() -> None:
    assert inheritance.settings(NEW, FORMER, set()) == replace(NEW, **SETTINGS)


def test_what_is_given_counts_even_if_it_is_the_default() -> None:
    assert inheritance.settings(NEW, FORMER, {"max_pods"}).max_pods == NEW.max_pods


def test_a_machine_among_others_starts_no_more_nodes() -> None:
    assert not inheritance.settings(replace(NEW, machine=MACHINE), FORMER, set()).max_nodes


def test_pod_ranges_of_another_size_are_refused() -> None:
    with pytest.raises(LauncherError, match="the backup have /24"):
        inheritance.settings(replace(NEW, max_pods=500), FORMER, {"max_pods"})


ON_A_MACHINE = ClusterSpec(replicas=1, nodes=1, timings="machines", advertise="192.0.2.1")
NODES = (NodeEntry("node-1", "", 1, 1), NodeEntry("node-2", "", 1, 1, autoscaled=True))


@pytest.mark.parametrize(
    ("spec", "former", "given", "expected"),
    [
        (ClusterSpec(), {"nodes": NODES, "timings": "upstream"}, {"replicas"}, (3, 1, "upstream")),
        (ClusterSpec(), {"timings": "upstream"}, {"timings"}, (0, 0, "local")),
        (ClusterSpec(), {"machine": MACHINE, "timings": "machines"}, set(), (3, 3, "local")),
        (ON_A_MACHINE, {}, set(), (1, 1, "machines")),
        (ON_A_MACHINE, {"machine": MACHINE, "timings": "local"}, set(), (1, 1, "local")),
    ],
)
def test_the_shape_is_inherited_where_it_fits(
    spec: ClusterSpec, former: dict[str, Any], given: set[str], expected: tuple[int, int, str]
) -> None:
    found = inheritance.shape(spec, replace(NEW, **former), given)
    assert (found.replicas, found.nodes, found.timings) == expected


KIND = replace(NEW, nodes=(NodeEntry("a-worker", "", 1, 1),), publish="8080=a-worker:80")


@pytest.mark.parametrize(
    ("given", "names"), [(set(), "a-worker"), ({"nodes"}, ""), ({"max_nodes"}, "")]
)
def test_chosen_names_are_inherited_unless_the_number_of_nodes_changes(given, names) -> None:
    assert inheritance.shape(ClusterSpec(), KIND, given).node_names == names


def test_a_published_port_needs_its_node() -> None:
    assert inheritance.settings(replace(KIND, publish=""), KIND, set()).publish == KIND.publish
    renamed = replace(NEW, nodes=NODES)
    with pytest.raises(LauncherError, match=r"8080=a-worker:80.*--publish ''"):
        inheritance.settings(renamed, KIND, set())
    assert not inheritance.settings(renamed, KIND, {"publish"}).publish


@pytest.mark.parametrize(
    ("former", "nodes_with_data", "expected"),
    [
        (FORMER, set(), "new"),
        (FORMER, {"node-vm2"}, "vm2"),
        (FORMER, {"node-vm0", "node-vm1"}, "vm1"),
        (FORMER, {"node-vm1", "node-new"}, "new"),
        (NEW, {"node-1"}, "new"),
    ],
)
def test_a_machine_is_named_after_the_volumes_on_its_disk(
    former: Cluster, nodes_with_data: set[str], expected: str
) -> None:
    assert inheritance.machine_name("new", former, nodes_with_data) == expected


def test_the_algorithm_of_tokens_comes_with_the_key_of_the_backup():
    former = replace(NEW, service_account_algorithm="RS256")
    assert inheritance.settings(NEW, former, set()) == former
    with pytest.raises(LauncherError, match="signs tokens with RS256"):
        inheritance.settings(NEW, former, {"service_account_algorithm"})
