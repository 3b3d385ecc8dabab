"""Restored volumes go where their pods can run together."""

import pytest

from podling.kube.objects.errors import BadRequest
from podling.operate.project_backups.placement import nodes_for


def node(name, ready="True", **spec):
    status = {"conditions": [{"type": "Ready", "status": ready}]}
    return {"metadata": {"name": name, "labels": {"name": name}}, "spec": spec, "status": status}


def workload(*claims, **spec):
    volumes = [{"name": each, "persistentVolumeClaim": {"claimName": each}} for each in claims]
    return {"spec": {"template": {"spec": {"volumes": volumes, **spec}}}}


TAINT = {"key": "a", "effect": "NoSchedule"}
NODES = [node("a", "Unknown"), node("b", unschedulable=True), node("c", taints=[TAINT])]
NODES += [node("d"), node("e")]


def test_a_volume_stays_on_its_node_and_an_unused_claim_joins_its_partner():
    found = nodes_for(["x", "z"], {"x": "e"}, [workload("x", "y"), workload("y", "z")], NODES)
    assert found == {"x": "e", "z": "e"}


def test_the_volumes_of_a_lost_node_go_together_to_one_that_their_pods_accept():
    present = {"x": "a", "y": "a"}
    assert nodes_for(["x", "y"], present, [workload("x", "y")], NODES) == {"x": "d", "y": "d"}
    assert nodes_for(["x"], present, [workload("x", nodeSelector={"name": "e"})], NODES)["x"] == "e"
    with pytest.raises(BadRequest, match="x is used together with y, whose node a is down"):
        nodes_for(["x"], present, [workload("x", "y")], NODES)
    with pytest.raises(BadRequest, match="no node is ready"):
        nodes_for(["x"], present, [workload("x")], NODES[:3])
