"""`podling status` advises a restore or a removal only if nothing milder can help."""

from dataclasses import replace

import pytest

from podling.cluster.machines.machine_messages import Link, Report
from podling.cluster.machines.roster import Machine
from podling.operate.machines import diagnosis
from podling.operate.machines.diagnosis import MachineState

NOW = 1e9


def silent(name, *role):
    return MachineState(Machine(name, "", name, *role), None)


def answering(name, **fields):
    paths = {"node-a": "", "node-b": ""}
    well = Report("1", serving=("a", "b"), certificates_expire=2 * NOW, pod_paths=paths)
    return MachineState(Machine(name, "", name), replace(well, **fields), "True")


@pytest.mark.parametrize(("lost", "quorum", "restore"), [("c", 2, False), ("cd", 3, True)])
def test_a_restore_is_advised_only_if_the_replicas_left_are_no_majority(lost, quorum, restore):
    states = [*(answering(n, serving=()) for n in "ab"), *map(silent, lost), silent("n", "node")]
    found = list(diagnosis.problems(states, NOW, here="a"))
    assert f"{quorum} of {2 + len(lost)} replicas" in found[0]
    assert any(diagnosis.RESTORE in each for each in found) == restore


@pytest.mark.parametrize(("time", "advice"), [(None, "machine remove"), (NOW, "podling status")])
def test_a_machine_that_still_tells_the_time_is_not_lost(time, advice):
    states = [answering("a"), replace(silent("n", "node"), time=time)]
    (found,) = diagnosis.problems(states, NOW, here="a")
    assert advice in found


@pytest.mark.parametrize(
    "cause",
    [
        {"stopped": ("node-a",)},
        {"links": {"b": Link(error="timed out")}},
        {"links": {"b": Link(closed_ports=(1,))}},
        {"links": {"b": Link(loses_large_packets=True)}},
    ],
)
def test_the_pod_network_is_not_blamed_for_a_known_cause(cause):
    (found,) = diagnosis.problems([answering("a", pod_paths={}, **cause), answering("b")], NOW)
    assert "pods" not in found


def test_a_working_machine_reports_another_s_unready_node():
    states = [answering("a"), replace(answering("b"), ready="False")]
    (found,) = diagnosis.problems(states, NOW, here="a")
    assert found.startswith("node-b is not Ready")
