"""How `podling down` waits for complete copies."""

import json
import os

import pytest

from podling.cluster.machines import roster
from podling.cluster.state.cluster_file import AGENT
from podling.launcher import final_sync
from podling.launcher.forking import process_lock
from tests.podling.cluster.served import in_turn, machines

FINAL_SYNC = "POST /v1/rest"
PENDING = 200, {"asked": ["pv-data"], "pending": ["shop/data"]}


@pytest.fixture
def own(served):
    served.join()
    agent = served.agent(machines()[0])
    agent.answers["GET /v1/report"] = 200, {"version": "1", "serving": ["a", "b"]}
    return agent


def warnings(served, seconds=60):
    said = []
    final_sync.leave_copies(served.layout, said.append, seconds)
    return [each for each in said if not each.startswith("waiting")]


def test_only_a_running_cluster_member_with_local_volumes_copies_them_at_shutdown(served):
    layout = served.layout
    served.join()
    with os.fdopen(process_lock.hold(layout.lock(AGENT))):
        assert not final_sync.is_needed(layout)
        (layout.volumes / "local.podling.io/node-a/pv-data").mkdir(parents=True)
        assert final_sync.is_needed(layout)
        served.change(strict=True)
        assert not final_sync.is_needed(layout)
        served.change(strict=False)
        roster.save((known := roster.load(layout)).revoking("uid-a"), layout)
        assert not final_sync.is_needed(layout)
        roster.save(known, layout)
    assert not final_sync.is_needed(layout)


def test_the_copy_at_shutdown_is_requested_through_another_machine_when_one_fails(served, own):
    own.answers[FINAL_SYNC] = in_turn(PENDING, (503, {"message": "no leader"}))
    (other := served.agent(machines()[1])).answers[FINAL_SYNC] = 200, {}
    assert warnings(served) == []
    assert json.loads(other.requests[0].body)["asked"] == ["pv-data"]


def test_no_copy_at_shutdown_is_requested_without_a_quorum(served, own):
    own.answers["GET /v1/report"] = 200, {"version": "1"}
    (warning,) = warnings(served)
    assert warning.endswith("no API server has a quorum") and not own.asked("POST")


def test_a_copy_at_shutdown_that_times_out_gives_a_warning_that_names_the_volume(served, own):
    own.answers[FINAL_SYNC] = PENDING
    (warning,) = warnings(served, 0)
    assert "timed out" in warning and "shop/data" in warning


def test_the_user_sees_the_warning_about_uncopied_volumes_when_systemd_stops_the_machine(
    served, own, monkeypatch
):
    own.answers[FINAL_SYNC] = 200, {"failed": {"shop/data": "b is\nfull"}}
    monkeypatch.setenv("SERVICE_RESULT", "success")
    said = []
    with final_sync.relayed(served.layout, said.append):
        (warning,) = warnings(served)
    with final_sync.relayed(served.layout, said.append):
        pass
    assert said == [warning] and warning.endswith("shop/data (b is full)")
