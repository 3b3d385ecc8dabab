"""Which volumes this machine must have, and which are another one's."""

from dataclasses import replace

import pytest

from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import MachineEntry
from podling.kube.objects import own_volumes
from podling.kube.objects.volume_state import State
from podling.launcher.checks import missing_volumes
from tests.podling.cluster.state.sample import CLUSTER
from tests.podling.diagnosis import placed_volumes

MACHINE = MachineEntry("a", "192.0.2.1", "uid", joined=False)


def volume(phase="Bound", **spec):
    spec |= {"claimRef": {"namespace": "shop", "name": "data"}}
    return {"metadata": {"name": "pv"}, "spec": spec, "status": {"phase": phase}}


def local(key="kubernetes.io/hostname", operator="In", node="node-1"):
    expression = {"key": key, "operator": operator, "values": [node]}
    affinity = {"required": {"nodeSelectorTerms": [{}, {"matchExpressions": [expression]}]}}
    return volume(local={"path": "/missing disk"}, nodeAffinity=affinity)


def own(node, phase="Bound"):
    return volume(phase, csi=own_volumes.source(own_volumes.LOCAL, "pvc-1", node))


@pytest.mark.parametrize(
    ("given", "settings", "is_missing"),
    [
        (local(), {}, True),
        (local(node="node-b"), {}, False),
        (local(operator="NotIn"), {}, False),
        (local(key="zone"), {}, False),
        (volume(local={"path": "/missing disk"}), {}, False),
        (own("node-1"), {"machine": MACHINE}, True),
        (own("node-b"), {"machine": MACHINE}, False),
        (own("node-b"), {}, True),
        (own("node-1", "Released"), {}, False),
        (own("node-1"), {"nodes": ()}, False),
        (own("node-1"), {"in_memory": True}, False),
    ],
)
def test_only_a_bound_volume_of_this_machine_can_be_missing(tmp_path, given, settings, is_missing):
    found = missing_volumes.problems(Layout(tmp_path), replace(CLUSTER, **settings), [given])
    assert len(list(found)) == is_missing


def test_the_remedies_name_the_path_for_a_shell_and_the_machine_without_its_prefix(tmp_path):
    (missing,) = missing_volumes.problems(Layout(tmp_path), CLUSTER, [local()])
    assert missing.endswith(" '/missing disk'")
    joined = replace(CLUSTER, machine=MACHINE)
    (far,) = missing_volumes.elsewhere(Layout(tmp_path), joined, [own("node-b")])
    assert "the machine b has" in far


def test_an_empty_directory_is_not_advised_in_place_of_a_copy(tmp_path):
    stored = [
        placed_volumes.volume(node="node-1", state=each) for each in (State.OPEN, State.UNFIT)
    ]
    (missing,) = missing_volumes.problems(Layout(tmp_path), CLUSTER, stored)
    assert missing.endswith("podling volume recover shop/data") and "mkdir" not in missing
