"""When a machine renews its certificates."""

import pytest

from podling.admin.agent.lifecycle import is_due
from podling.cluster.machines.roster import Machine

FIRST, SECOND, NODE = (Machine(name, "", name) for name in "abc")
REPLICAS = FIRST, SECOND


@pytest.mark.parametrize(
    ("age", "serving", "due"),
    [
        (0.69, REPLICAS, ""),
        (0.7, REPLICAS, "ac"),
        (0.79, REPLICAS, "ac"),
        (0.81, REPLICAS, "abc"),
        (0.89, (FIRST,), "c"),
        (0.9, (), "abc"),
    ],
)
def test_replicas_take_turns_and_wait_for_each_other_until_time_runs_out(age, serving, due):
    found = [me.name for me in (*REPLICAS, NODE) if is_due(age, me, REPLICAS, set(serving))]
    assert found == list(due)
