"""A drill says when an outage ended only because it revived the node."""

import pytest

from podling.cluster.config.timings import PROFILES
from podling.tools.drill import findings
from podling.tools.drill.drills import Drill
from podling.tools.drill.record import REFUSED
from podling.tools.drill.report import Outcome
from podling.tools.drill.scenario import Scenario
from podling.tools.drill.tally import Tally
from podling.tools.preview.secrecy import Secrecy
from tests.podling.tools.drill.records import life, request, round_of

DB = "statefulset/db"
HELD = "the outage ended only because the drill revived node-1, which has the volume data of db-0"


def lost_database(kind="kill-node", *, failures=(12, 41), claim_node="node-1", others=()):
    """The node is away from 10 to 42, and requests may fail until 40."""
    old = life("db-0", workload=DB, deleted=19.0, claims=frozenset({"data"}))
    new = life("db-0 again", 44.0, workload=DB, claims=frozenset({"data"}))
    record = round_of(kind, old, new, *others, node="node-1", ended=42.0)
    record.drill = Drill("id", kind, DB)
    record.claim_nodes = {"data": claim_node} if claim_node else {}
    for time in failures:
        request(record, time, REFUSED)
    return record


def reported(*records, ignore=("one-replica",)):
    tally = Tally(Scenario(check="true", ignore=ignore), Secrecy(), str, ["kubectl"])
    (outcome,) = tally.report.drills = [Outcome("kill")]
    for record in records:
        tally.count(outcome, record, list(findings.of_failures(record)), PROFILES["local"])
    tally.end_drill(outcome, "")
    return tally.report


@pytest.mark.parametrize("kind", ["kill-node", "cut-node"])
def test_an_accepted_outage_still_passes_but_names_the_volume_and_the_remedy(kind):
    report = reported(lost_database(kind), lost_database(kind), lost_database(failures=[12]))
    assert report.drills[0].result == "passed"
    assert report.drills[0].details().endswith(HELD)
    assert report.to_json()["drills"][0]["revival"] == HELD
    (note,) = report.notes
    assert note.startswith("statefulset/db stays down") and "`podling-shared`" in note


def test_the_finding_s_remedy_names_the_claim_and_the_class_that_can_move():
    (finding,) = reported(lost_database(), ignore=()).findings
    assert finding.remedy.startswith("Its claim data is tied to node-1.")
    assert "`podling-shared`" in finding.remedy and "--ignore one-replica" in finding.remedy


def test_a_database_with_a_standby_is_not_told_to_recover_or_to_replicate():
    record = lost_database()
    record.guarded_claims = {"data"}
    (finding,) = reported(record, ignore=()).findings
    assert "Its standby has not taken over in time" in finding.remedy
    record.claim_nodes = {}
    (finding,) = reported(record, ignore=()).findings
    assert "reconnect and retry" in finding.remedy


def test_the_remedy_for_a_volume_with_a_copy_is_its_recovery():
    record = lost_database()
    record.copied_claims = {"data"}
    (note,) = reported(record).notes
    assert "`podling volume recover`" in note and "podling-shared" not in note


@pytest.mark.parametrize(
    "record",
    [
        lost_database(claim_node=""),
        lost_database(claim_node="node-2"),
        lost_database(others=[life("db-1", workload=DB, node="node-2")]),
    ],
    ids=["a shared volume", "another node's volume", "another replica was Ready"],
)
def test_a_volume_is_blamed_only_if_it_held_the_last_pod(record):
    report = reported(record)
    assert report.drills[0].revival == "requests still failed when the drill revived node-1"
    assert not report.notes


@pytest.mark.parametrize(
    "record",
    [lost_database(failures=[12, 21]), lost_database(failures=[12, 43]), lost_database("crash")],
    ids=["it recovered in time", "the node's return failed a request", "no node was lost"],
)
def test_an_outage_that_ended_by_itself_gets_no_caveat(record):
    report = reported(record)
    assert report.to_json()["drills"][0]["revival"] is None
    assert not report.notes
