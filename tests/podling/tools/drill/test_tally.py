"""How the rounds of the drills add up to a verdict."""

import dataclasses

import pytest

from podling.cluster.config.timings import PROFILES
from podling.tools.drill import causes
from podling.tools.drill.drills import Drill
from podling.tools.drill.findings import Finding
from podling.tools.drill.record import REFUSED
from podling.tools.drill.report import Outcome
from podling.tools.drill.scenario import Scenario
from podling.tools.drill.tally import Tally
from podling.tools.preview.secrecy import Secrecy
from tests.podling.tools.drill.records import WEB, leaving, life, request, round_of

PASSWORD = "correct-horse"


def tally_of(*kinds, **options):
    secrecy = Secrecy()
    secrecy.add([PASSWORD.encode()])
    scenario = Scenario(check="true", **options)
    tally = Tally(
        scenario, secrecy, lambda drill: f"again --only {drill} --check {PASSWORD}", ["kubectl"]
    )
    tally.report.drills = [Outcome(kind) for kind in kinds]
    return tally


def play(tally, kind, *found, failures=(), pods=()):
    """Count a round with one request that succeeds, and those that fail at the given times."""
    record = round_of(kind, *pods or [life("a")])
    record.drill = Drill(kind, kind, WEB)
    record.fault = f"a {kind}"
    request(record, 9, "", "a")
    for time in failures:
        request(record, time, REFUSED)
    (outcome,) = (each for each in tally.report.drills if each.id == kind)
    tally.count(outcome, record, list(found), PROFILES["local"])
    return outcome


def flaw(cause=causes.NO_PRE_STOP, workload=WEB):
    return Finding(cause, workload, "Requests failed.")


def loss(*values):
    return Finding(causes.LOST_DATA, WEB, "Values are gone.", ["first", "last"], lost=list(values))


def test_a_drill_passes_with_requests_is_skipped_without_and_fails_by_any_round():
    tally = tally_of("rollout", "evict", "drain")
    passed, failed, skipped = tally.report.drills
    passed.reason = failed.reason = "it was repeated"
    play(tally, "rollout")
    play(tally, "evict", flaw())
    play(tally, "evict")
    for outcome, left_out in (passed, ""), (failed, ""), (skipped, "it needs two nodes"):
        tally.end_drill(outcome, left_out)
    tally.close()
    assert [(each.result, each.reason) for each in tally.report.drills] == [
        ("passed", "it was repeated"),
        ("failed", ""),
        ("skipped", "it needs two nodes"),
    ]
    assert (tally.report.status, len(tally.charts)) == (1, 3)


def test_a_finding_gets_its_fault_remedy_and_command_and_shows_no_secret():
    tally = tally_of("rollout", lag=4)
    play(tally, "rollout", Finding(causes.NO_PRE_STOP, WEB, f"Bad {PASSWORD}.", [f"{PASSWORD}!"]))
    (only,) = tally.report.findings
    assert (only.drills, only.fault) == (["rollout"], "a rollout")
    assert "sleep of at least 7 seconds" in only.remedy
    assert only.repeat.startswith("again --only rollout")
    assert only.summary.startswith("Bad ")
    assert only.seen[0].endswith("!")
    assert PASSWORD not in repr(only)


def test_one_cause_in_one_workload_is_one_finding():
    tally = tally_of("rollout", "evict")
    play(tally, "rollout", flaw())
    play(tally, "rollout", flaw())
    assert tally.report.findings[0].seen == []
    play(tally, "evict", flaw(), flaw(causes.CUT_OFF), flaw(workload="deployment/db"))
    assert [(each.cause, each.workload, each.drills) for each in tally.report.findings] == [
        (causes.NO_PRE_STOP, WEB, ["rollout", "evict"]),
        (causes.CUT_OFF, WEB, ["evict"]),
        (causes.NO_PRE_STOP, "deployment/db", ["evict"]),
    ]


def test_each_drill_s_loss_of_data_is_its_own_finding_and_comes_first():
    tally = tally_of("rollout", "crash", write="echo {n}", read="cat")
    play(tally, "rollout", flaw(), loss(1))
    play(tally, "crash", loss(2))
    play(tally, "crash", loss(3, 4))
    tally.count_values(kept=10)
    first, second, third = tally.report.findings
    assert (first.lost, second.lost, third.cause) == ([1], [2, 3, 4], causes.NO_PRE_STOP)
    assert second.seen == ["first", "it lost 2 more in a crash", "last"]
    assert tally.report.values == 14


def test_values_are_counted_only_if_some_are_written():
    tally = tally_of("crash")
    tally.count_values(kept=0)
    assert tally.report.values is None


def test_an_ignored_cause_is_named_but_fails_nothing_and_hides_no_other():
    tally = tally_of("rollout", ignore=[causes.NO_PRE_STOP, causes.ONE_REPLICA, causes.RECREATE])
    play(tally, "rollout", flaw(causes.ONE_REPLICA))
    outcome = play(tally, "rollout", flaw())
    assert outcome.ignored == sorted([causes.NO_PRE_STOP, causes.ONE_REPLICA])
    assert (outcome.result, tally.report.findings) == ("untried", [])
    assert play(tally, "rollout", flaw(), flaw(causes.CUT_OFF)).result == "failed"


def test_requests_are_added_up_and_the_longest_outage_counts():
    tally = tally_of("kill-node")
    play(tally, "kill-node", failures=[10.5, 11])
    outcome = play(tally, "kill-node", failures=[10.5])
    assert (outcome.requests, outcome.failed) == (5, 3)
    assert (outcome.outage, outcome.upstream_outage) == (1, 1)


@pytest.mark.parametrize(("last_failure", "is_cut_short"), [(40, False), (41, True)])
def test_an_outage_that_outlasts_the_time_to_recover_is_cut_short(last_failure, is_cut_short):
    outcome = play(tally_of("crash"), "crash", failures=[last_failure])
    assert (outcome.is_cut_short, outcome.upstream_outage) == (is_cut_short, None)


@pytest.mark.parametrize(
    ("kind", "found", "reason"),
    [("crash", [], f"{WEB} has only one replica"), ("crash", [flaw()], ""), ("rollout", [], "")],
)
def test_an_abrupt_drill_that_passes_says_why_its_outage_was_total(kind, found, reason):
    tally = tally_of(kind)
    only = life("a")
    only.readiness.append((10.1, False))
    play(tally, kind, *found, failures=[11], pods=[only])
    assert play(tally, kind).reason == reason


def test_the_drills_that_are_left_say_why_and_one_that_passed_is_enough():
    tally = tally_of("rollout", "evict")
    tally.end_drill(play(tally, "rollout"), "")
    tally.give_up("the time budget ran out")
    tally.close()
    assert [each.reason for each in tally.report.drills] == ["", "the time budget ran out"]
    assert tally.report.status == 0


def test_an_application_does_not_pass_if_no_drill_was_completed():
    tally = tally_of("rollout")
    tally.give_up("the time budget ran out")
    tally.close()
    assert tally.report.error == "no drill was judged: the time budget ran out"


def test_an_earlier_error_is_kept():
    tally = tally_of("rollout")
    tally.report.error = "the cluster is down"
    tally.close()
    assert tally.report.error == "the cluster is down"


@pytest.mark.parametrize(("require_all", "status"), [(False, 0), (True, 2)])
def test_a_drill_that_proves_nothing_is_not_judged(require_all, status):
    tally = tally_of("rollout", "command", require_all=require_all)
    tally.end_drill(play(tally, "rollout"), "")
    tally.end_drill(play(tally, "command"), "", "it has changed nothing")
    tally.close()
    assert tally.report.status == status
    assert repr(tally.report).endswith("Not judged: 1 because it has changed nothing.")
    assert tally.report.to_json()["notJudged"] == [
        {"id": "command", "reason": "it has changed nothing"}
    ]
    assert b'<skipped message="it has changed nothing"' in tally.report.to_junit()


def test_unknown_causes_of_different_faults_stay_apart():
    tally = tally_of("rollout", "command")
    for kind in ("rollout", "command"):
        play(tally, kind, flaw(causes.UNKNOWN))
    assert ["Undo the command" in each.first for each in tally.report.findings] == [False, True]


def test_an_ignored_cause_includes_its_special_cases():
    tally = tally_of("rollout", ignore=causes.IGNORES_SIGTERM)
    assert play(tally, "rollout", flaw(causes.SWALLOWED)).ignored == [causes.SWALLOWED]


@pytest.mark.parametrize(
    ("requests", "options", "is_judged"),
    [
        ([(14.0, "a")], {}, False),
        ([(14.9, "a"), (16.0, "a")], {}, True),
        ([(14.705, "a")], {}, False),
        ([(15.1, "a")], {}, False),
        ([(13.0, "a"), (14.0, "a")], {}, False),
        ([(13.0, "a"), (14.0, "b")], {}, True),
        ([(13.0, "a"), (14.0, "b")], {"sender": 0}, False),
        ([(13.0, "a"), (14.9, "b")], {}, False),
        ([(13.0, "b"), (14.0, "a")], {}, False),
        ([(14.0, "a")], {"seconds": 0.01}, True),
    ],
)
@pytest.mark.parametrize(("kind", "rate"), [("evict", "1/s"), ("evict", ""), ("crash", "1/s")])
def test_at_a_given_rate_a_stop_that_met_no_request_is_not_judged(
    kind, rate, requests, options, is_judged
):
    tally = tally_of(kind, url="http://web", rate=rate)
    record = round_of(kind, leaving("a", deleted=10.5, pre_stop=4.5), life("b"))
    for start, pod in requests:
        request(record, start, "", pod, **{"seconds": 0.3, "sender": 1, **options})
    record.requests = [each._replace(source="http://web") for each in record.requests]
    tally.count(tally.report.drills[0], record, [], PROFILES["local"])
    tally.end_drill(tally.report.drills[0], "")
    listed = [each["id"] for each in tally.report.to_json()["notJudged"]]
    assert listed == ([] if is_judged or kind == "crash" or not rate else [f"{WEB}:in-flight"])


def test_a_finding_names_the_rounds_of_its_drill_that_passed():
    tally = tally_of("crash", "evict")
    outcome = play(tally, "crash", flaw())
    play(tally, "evict", loss(1))
    other = round_of("crash")
    other.fault = "a crash of b"
    tally.add_passed(outcome, [other, dataclasses.replace(other, quiet=5, fault="a quiet one")])
    assert [each.passed for each in tally.report.findings] == [[], ["a crash of b, under traffic"]]
    assert "Passed:   a crash of b" in str(tally.report)
