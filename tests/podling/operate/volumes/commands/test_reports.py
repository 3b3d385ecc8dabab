"""Commands take the age of a copy from its holder, and the size of a volume from its owner."""

import json

import pytest

from podling.cluster.machines.machine_messages import Report
from podling.diagnosis import volume_safety
from podling.operate.machines.diagnosis import MachineState
from podling.operate.volumes.commands import survey
from tests.podling.cluster.served import machines
from tests.podling.diagnosis.placed_volumes import NOW, volume

IDLE = volume(moment=1000, size=5, version=(1, 4))


def report(stage, machine, **disk):
    stage.served.agent(machines()["abc".index(machine)]).answers["POST /v1/disk"] = 200, disk


def copy(identity="id", version=(1, 6), age=2.5):
    replica = {"cluster": 7, "identity": identity, "version": version}
    return {"copies": {"pv-data": replica}, "ages": {} if age is None else {"pv-data": age}}


def test_volume_list_shows_the_reported_age_and_size(stage):
    stage.add(IDLE, volume("failing", holder="", problem="too busy"))
    report(stage, "a", **copy())
    report(stage, "b", sizes={f"local.podling.io/node-b/pv-{e}": 77 for e in ("data", "failing")})
    data, failing = json.loads(stage.run("volume list -o json"))["volumes"]
    assert (data["copy_age_seconds"], data["size"], failing["size"]) == (2.5, 77, 77)


def test_a_recovery_says_what_it_would_lose_by_the_reported_age(stage):
    stage.keep_machines("ac")
    stage.add(IDLE)
    report(stage, "a", **copy(age=3600))
    assert "shop/data loses up to 1h" in stage.run("volume recover shop/data", 1)


@pytest.mark.parametrize(
    ("disk", "concerns"),
    [
        (copy(), []),
        (None, [("holder-down", False)]),
        (copy(age=600), [("late-copy", True)]),
        (copy(age=None), [("late-copy", True)]),
        (copy(identity="other"), [("late-copy", True)]),
        (copy(version=(1, 3)), [("late-copy", True)]),
    ],
)
def test_status_judges_a_volume_with_an_old_record_by_its_holder_s_report(stage, disk, concerns):
    stage.add(IDLE)
    if disk:
        report(stage, "a", **disk)
    states = [MachineState(each, Report("1")) for each in machines()]
    situation = survey.situation(stage.served.layout, stage.served.cluster, states, NOW)
    assert [(each.cause, each.is_problem) for each in volume_safety.concerns(situation)] == concerns
