"""What `podling machine remove` does about volumes."""

import pytest

from podling.kube import kinds
from podling.kube.objects.volume_state import Request, State
from tests.machines.claims import CLAIM
from tests.podling.cluster.served import machines, node
from tests.podling.diagnosis.placed_volumes import volume

REMOVAL = "DELETE /v1/machines/b"


@pytest.fixture
def remover(stage):
    agent = stage.served.agent(machines()[0])
    agent.answers[REMOVAL] = 200, {}
    return agent


def is_cordoned(stage):
    return bool(stage.served.api.get(kinds.NODE, "node-b")["spec"].get("unschedulable"))


def test_removing_a_running_machine_first_moves_its_volumes_away(stage, remover):
    stage.start_b()
    stage.add(volume(together=("pv-logs",)), volume("logs"), volume("more"), nodes=["node-b"])
    stage.add(volume("elsewhere", "node-c"))
    said = stage.run("machine remove b")
    assert said.index("moved shop/more to node-a") < said.index("removing b")
    assert stage.requests == [(name, Request.EVACUATE, "") for name in ("pv-data", "pv-more")]
    assert is_cordoned(stage) and remover.asked("DELETE") and "no volumes stay" in said


@pytest.mark.parametrize("was_cordoned", [False, True])
def test_a_machine_is_not_removed_if_one_of_its_volumes_cannot_move(stage, remover, was_cordoned):
    stage.start_b()
    stage.served.api.add(kinds.NODE, node("node-b", unschedulable=was_cordoned))
    stage.add(volume())
    stage.failure = "no node fits"
    said = stage.run("machine remove b", 1)
    assert "no node fits" in said and "podling machine remove b --leave-volumes" in said
    assert is_cordoned(stage) == was_cordoned and not remover.requests
    assert "podling volume recover shop/data" in stage.run("machine remove b --leave-volumes")
    assert len(stage.requests) == 1


def test_an_ephemeral_volume_does_not_block_the_removal_of_its_machine(stage, remover):
    stage.start_b()
    stage.add(volume(recorded=False), nodes=["node-b"])
    owner = {"apiVersion": "v1", "kind": "Pod", "name": "job", "uid": "1", "controller": True}
    metadata = {"name": "data", "namespace": "shop", "ownerReferences": [owner]}
    stage.served.api.add(kinds.NAMESPACE, {"metadata": {"name": "shop"}})
    stage.served.api.add(kinds.PERSISTENT_VOLUME_CLAIM, CLAIM | {"metadata": metadata})
    assert "ends with its pod" in stage.run("volume move shop/data a", 1)
    assert "no volumes stay" in stage.run("machine remove b") and remover.asked("DELETE")


def test_removing_the_only_control_plane_machine_is_refused_before_any_volume_moves(stage):
    stage.start_b()
    stage.keep_machines("bc")
    stage.add(volume())
    assert "the only replica" in stage.run("machine remove b", 1) and not stage.requests


def test_a_strict_cluster_removes_a_machine_without_moving_its_volumes(stage, remover):
    stage.start_b()
    stage.served.change(strict=True)
    stage.add(volume(recorded=False))
    assert "join again as b" in stage.run("machine remove b") and remover.asked("DELETE")


def test_removing_a_lost_machine_says_where_each_volume_is_or_how_to_recover_it(stage, remover):
    def remove(_):
        stage.replace(volume("complete", "node-a"))
        return 200, {}

    stage.start_b(cluster_id=8)  # What answers there is a restored cluster.
    remover.answers[REMOVAL] = remove
    stage.add(volume("complete", state=State.COMPLETE), volume(), volume("lone", holder=""))
    said = stage.run("machine remove b")
    assert "shop/complete is now on a" in said and "podling volume recover shop/data" in said
    assert "shop/lone: It has no copy" in said and not stage.requests
