"""How the results of attempts, repeats and controls become a report."""

from pathlib import Path

import pytest

from podling.tools.explore.comparing.problems import Problem
from podling.tools.explore.errors import ExploreError, Skipped, Stuck
from podling.tools.explore.observing.fields import Key
from podling.tools.explore.observing.states import CLAIM, IDENTITY, Difference, Place
from podling.tools.explore.planning.patience import Patience
from podling.tools.explore.planning.schedules import Fault, Schedule, Write
from podling.tools.explore.reporting.results import Finding, Report
from podling.tools.explore.reporting.verdicts import FINDINGS_MAX, Verdicts, first_of
from podling.tools.explore.scenario import Scenario
from tests.podling.tools.explore.observations import created, learned

A, B, C = (Schedule(1, Fault.CRASH, Write("create", "secrets", "", name, 1)) for name in "abc")
CHANGE = Schedule(1, Fault.CHANGE, change="spec.size=2")
LOST = Difference(Place(Key(CLAIM, "", "default", "data"), IDENTITY), "replaced")
BY_CHANCE = Skipped("the run differs before the fault", is_chance=True)


def missing(kind):
    return Difference(Place(Key(kind, "", "default", "shop"), ()), "missing")


def problem(*kinds, **rest):
    return Problem(1, [missing(kind) for kind in kinds], **rest)


def finding(problem):
    return Finding(problem, {}, "", Path("a.log"), Path("a.html"))


@pytest.fixture
def baseline():
    return learned(*[created()] * 3)


@pytest.fixture
def patience():
    return Patience(Scenario())


@pytest.fixture
def report():
    return Report(Scenario(), [A, B, C, CHANGE])


@pytest.fixture
def verdicts(report, baseline, patience):
    return Verdicts(report, baseline, patience)


def confirm_all(verdicts):
    for group in verdicts.groups():
        verdicts.note_repeat(group, finding(first_of(group)[1]))


def test_an_attempt_passes_is_skipped_or_becomes_a_suspect(verdicts, report):
    verdicts.note_attempt(A, None)
    verdicts.note_skip(B, Skipped("no such write"))
    verdicts.note_attempt(C, problem("Service"))
    assert report.passed == [A]
    assert report.skipped == {B: "no such write"}
    assert verdicts.suspects == {C: problem("Service")}
    assert verdicts.tried == {A, B, C}


def test_a_suspect_is_cleared_by_an_attempt_that_passes_but_not_by_one_that_is_skipped(
    verdicts, report
):
    for each in A, B:
        verdicts.note_attempt(each, problem("Service"))
    verdicts.note_attempt(A, None)
    verdicts.note_skip(B, BY_CHANCE)
    assert list(verdicts.suspects) == [B]
    assert (report.passed, report.skipped) == ([A], {})


def test_suspects_are_grouped_by_cause_in_the_order_of_the_plan_but_lost_data_comes_first(verdicts):
    verdicts.note_attempt(C, Problem(1, [LOST]))
    verdicts.note_attempt(B, problem("Service"))
    verdicts.note_attempt(A, problem("Service"))
    assert [list(group) for group in verdicts.groups()] == [[C], [A, B]]


def test_no_more_groups_are_repeated_than_the_report_has_room_for(verdicts, report):
    verdicts.note_attempt(A, problem("Service"))
    verdicts.note_attempt(B, problem("Job"))
    report.findings = [finding(problem("Pod"))] * (FINDINGS_MAX - 1)
    assert [list(group) for group in verdicts.groups()] == [[A]]


def test_the_step_that_has_differed_is_controlled_once_unless_the_spec_was_changed(verdicts):
    verdicts.note_attempt(A, problem("Service"))
    verdicts.note_attempt(B, Problem(2, [missing("Job")]))
    verdicts.note_attempt(CHANGE, Problem(3, [missing("Job")]))
    assert verdicts.steps_to_control(verdicts.groups()) == {1, 2}
    verdicts.controls[1] = None
    assert verdicts.steps_to_control(verdicts.groups()) == {2}


def test_a_repeat_confirms_its_whole_group_but_only_after_a_control(verdicts, report):
    for each in A, B:
        verdicts.note_attempt(each, problem("Service"))
    confirm_all(verdicts)
    assert (report.findings, list(verdicts.suspects)) == ([], [A, B])
    verdicts.controls[1] = None
    confirm_all(verdicts)
    assert [list(each.schedules) for each in report.findings] == [[A, B]]
    assert not verdicts.suspects


def test_a_change_of_the_spec_is_confirmed_whatever_the_races_are(verdicts, report, baseline):
    baseline.add_races(1, [missing("Service")])
    verdicts.note_attempt(CHANGE, problem("Service"))
    confirm_all(verdicts)
    assert report.failed == [CHANGE]


def test_a_repeat_that_ends_in_a_third_way_leaves_a_suspect_with_that_problem(verdicts):
    verdicts.note_attempt(A, problem("Service"))
    verdicts.note_repeat(*verdicts.groups(), problem("Job"))
    assert verdicts.suspects == {A: problem("Job")}


def test_a_repeat_that_passes_leaves_its_schedule_unconfirmed_and_the_others_suspect(
    verdicts, report
):
    for each in A, B:
        verdicts.note_attempt(each, problem("Service"))
    verdicts.note_repeat(*verdicts.groups(), None)
    assert (report.passed, report.unconfirmed) == ([], {A: problem("Service")})
    assert list(verdicts.suspects) == [B]


@pytest.mark.parametrize(("schedule", "waited"), [(A, 1), (CHANGE, 90)])
def test_a_repeat_that_passes_clears_a_hasty_attempt_or_a_change(
    verdicts, report, schedule, waited
):
    verdicts.note_attempt(schedule, problem("Service", patience=waited))
    verdicts.note_repeat(*verdicts.groups(), None)
    assert (report.passed, report.unconfirmed) == ([schedule], {})


def test_what_a_control_shows_too_is_taken_out_of_the_findings(verdicts, report, baseline):
    verdicts.note_attempt(A, problem("Service", "Job"))
    verdicts.note_attempt(B, problem("Service"))
    verdicts.controls[1] = problem("Service")
    baseline.add_races(1, [missing("Service")])
    confirm_all(verdicts)
    verdicts.close()
    assert [each.problem for each in report.findings] == [problem("Job")]
    assert report.skipped == {B: "a run without the fault has the same difference"}
    assert report.races == [(1, missing("Service"))]


@pytest.mark.parametrize(
    ("control", "failed"),
    [(None, [A]), (problem("Job"), [A]), (problem(stuck=Stuck("the step fails")), [])],
)
def test_being_stuck_is_a_finding_unless_the_control_is_stuck_too(
    verdicts, report, control, failed
):
    verdicts.note_attempt(A, problem(stuck=Stuck("the step fails")))
    verdicts.controls[1] = control
    confirm_all(verdicts)
    assert report.failed == failed


def test_earlier_skips_stay_when_a_control_explains_a_suspect(verdicts, report, baseline):
    verdicts.note_skip(A, BY_CHANCE)
    verdicts.note_attempt(B, problem("Service"))
    verdicts.controls[1] = None
    baseline.add_races(1, [missing("Service")])
    confirm_all(verdicts)
    assert list(report.skipped) == [A, B]


def test_groups_whose_repeats_end_alike_share_a_finding(verdicts, report):
    verdicts.note_attempt(A, problem("Service", "Job"))
    verdicts.note_attempt(B, problem("Service", "Pod"))
    verdicts.controls[1] = None
    for group in verdicts.groups():
        verdicts.note_repeat(group, finding(problem("Service")))
    assert [list(each.schedules) for each in report.findings] == [[A, B]]


def test_lost_data_is_reported_first_even_if_it_is_confirmed_last(verdicts, report):
    verdicts.controls[1] = None
    for schedule, seen in (A, problem("Service")), (B, Problem(1, [LOST])):
        verdicts.note_attempt(schedule, seen)
        confirm_all(verdicts)
    assert report.failed == [B, A]


def test_a_suspect_that_never_had_enough_patience_ends_as_untried(verdicts, report, patience):
    verdicts.note_attempt(A, problem("Service", patience=10))
    verdicts.note_attempt(B, problem("Service", patience=30))
    assert verdicts.premature_suspects() == []
    patience.back_offs.append(20)
    assert verdicts.premature_suspects() == [A]
    verdicts.forget_premature()
    verdicts.close()
    assert (list(report.unconfirmed), report.untried) == ([B], [A, C, CHANGE])
    assert not verdicts.suspects


@pytest.mark.parametrize(
    ("options", "seconds"), [({}, 180), ({"patience": 10}, 60), ({"budget": 100}, 50)]
)
def test_time_is_kept_for_repeats_once_there_is_a_suspect(
    verdicts, report, patience, options, seconds
):
    report.scenario = Scenario(**options)
    patience.takeover = 10
    assert verdicts.reserved_seconds(20) == 0
    verdicts.note_attempt(A, problem("Service"))
    assert verdicts.reserved_seconds(20) == seconds


def objection(verdicts, is_out_of_time=False):
    verdicts.close()
    try:
        verdicts.check(is_out_of_time=is_out_of_time)
    except ExploreError as error:
        return str(error)
    return ""


@pytest.mark.parametrize(
    ("outcomes", "is_judged"),
    [
        ([None], True),
        ([None, Skipped("no such write")], True),
        ([None, None, BY_CHANCE], True),
        ([None, None, problem("Job")], True),
        ([Skipped("no such write")], False),
        ([None, BY_CHANCE], False),
        ([None, problem("Job")], False),
    ],
)
def test_an_operator_passes_only_if_most_schedules_ran_as_planned(verdicts, outcomes, is_judged):
    for schedule, outcome in zip((A, B, C), outcomes, strict=False):
        note = verdicts.note_skip if isinstance(outcome, Skipped) else verdicts.note_attempt
        note(schedule, outcome)
    assert objection(verdicts) == ("" if is_judged else "too few of the schedules ran as planned")


def test_a_budget_that_ends_before_a_repeat_leaves_no_verdict_unless_there_is_a_finding(
    verdicts, report
):
    verdicts.note_attempt(A, None)
    verdicts.note_attempt(B, None)
    assert not objection(verdicts, is_out_of_time=True)
    verdicts.note_attempt(C, problem("Job"))
    assert "the budget ended" in objection(verdicts, is_out_of_time=True)
    report.findings.append(finding(problem("Pod")))
    assert not objection(verdicts, is_out_of_time=True)
