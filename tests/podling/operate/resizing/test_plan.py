"""The order of the steps of a change of size."""

from dataclasses import replace

import pytest

from podling.cluster.state.sizes import Size
from podling.operate.resizing.plan import Action, Step, next_step, strangers
from tests.podling.cluster.state.sample import CLUSTER

ONE, TWO, THREE = "replica-1", "replica-2", "replica-3"
VOTERS = {ONE: True, TWO: True}
PAIR = replace(
    CLUSTER,
    replicas=tuple(replace(CLUSTER.replicas[0], name=name) for name in VOTERS),
    nodes=tuple(replace(CLUSTER.nodes[0], name=f"node-{n}", autoscaled=n == 2) for n in (1, 2, 3)),
)


@pytest.mark.parametrize(
    ("votes", "wanted", "step"),
    [
        (VOTERS, Size(2, 2), None),
        (VOTERS, Size(5, 3), Step(Action.ADD_REPLICA)),
        (VOTERS, Size(2, 3), Step(Action.ADD_NODES)),
        (VOTERS, Size(1, 2), Step(Action.REMOVE_REPLICA, (TWO,))),
        (VOTERS, Size(1, 1), Step(Action.REMOVE_NODES, ("node-3",))),
        (VOTERS, Size(3, 0), Step(Action.REMOVE_NODES, ("node-1", "node-3"))),
        ({ONE: True, TWO: False}, Size(3, 2), Step(Action.AWAIT_VOTE, (TWO,))),
        ({ONE: True}, Size(2, 2), Step(Action.REMOVE_REPLICA, (TWO,))),
        (VOTERS | {THREE: False}, Size(3, 2), Step(Action.REMOVE_REPLICA, (THREE,))),
    ],
)
def test_the_next_step(votes, wanted, step):
    assert next_step(PAIR, votes, wanted) == step


def test_only_a_learner_with_the_name_of_a_replica_may_be_missing_from_the_settings():
    assert strangers(PAIR, VOTERS | {"replica-4": False}) == []
    assert strangers(PAIR, VOTERS | {THREE: True, "": False}) == [THREE, ""]
