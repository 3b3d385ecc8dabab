"""The node autoscaler judges room and taints as the scheduler does."""

import pytest

from podling.controlplane.controllers.nodes.node_fit import Host, is_unneeded
from tests.manifests import an_owner
from tests.twin import objects as a

THREE = {"cpu": "3"}
HELPER = {"name": "helper", "resources": {"requests": THREE}}


def host(*pods, **spec):
    """Return a node of which pods may have four of nine CPUs."""
    node = a.node("a", **spec)
    node["status"]["capacity"] = {"cpu": "9", "pods": "500"}
    return Host(node, pods)


@pytest.mark.parametrize(
    ("fields", "fits"),
    [
        ({"requests": THREE}, False),
        ({"container": {"resources": {"requests": {"cpu": "1"}, "limits": THREE}}}, True),
        ({"initContainers": [HELPER]}, False),
        ({"overhead": THREE}, False),
    ],
)
def test_all_that_a_pod_requests_must_fit_beside_a_daemon_and_a_stopping_pod(fields, fits):
    daemon = a.pod(requests={"cpu": "1"}, owner=an_owner("DaemonSet"))
    stopping = a.pod(requests={"cpu": "1"}, deleting=True)
    assert host(daemon, stopping).takes(a.pod(**fields)) is fits


@pytest.mark.parametrize(("effect", "fits"), [("NoExecute", False), ("PreferNoSchedule", True)])
def test_only_a_hard_taint_needs_a_toleration(effect, fits):
    tainted = host(taints=[a.taint(effect)])
    assert tainted.takes(a.pod()) is fits
    assert tainted.takes(a.pod(tolerations=[a.taint(effect)]))


def test_a_node_is_needed_at_half_of_what_is_allocatable():
    busy = host(a.pod(requests={"cpu": "2"}, owner=an_owner("ReplicaSet")))
    assert not is_unneeded(busy, [host()])
