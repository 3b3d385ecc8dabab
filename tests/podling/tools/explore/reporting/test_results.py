"""Which findings are reported as one, and the verdict."""

from pathlib import Path

from podling.tools.explore.comparing.problems import Problem, find_divergence
from podling.tools.explore.observing.fields import Key
from podling.tools.explore.observing.states import CLAIM, IDENTITY, Difference, Place
from podling.tools.explore.planning.schedules import Fault, Schedule, Write
from podling.tools.explore.reporting.results import Finding, Report
from podling.tools.explore.scenario import Scenario

DATA = Key(CLAIM, "", "default", "data")
LEFT_OVER = Difference(Place(DATA, ()), "left over")
LOST = Difference(Place(DATA, IDENTITY), "replaced")
DELETION = Write("delete", "persistentvolumeclaims", "default", "data", 1)


def finding(schedule, *differences):
    problem = Problem(2, list(differences), is_unrepeated=schedule.fault is Fault.ERROR)
    return Finding(problem, {schedule: problem}, "", Path("a.log"), Path("a.html"))


def test_faults_that_interrupt_the_same_step_with_the_same_result_share_a_finding():
    failed = finding(Schedule(2, Fault.ERROR, DELETION), LEFT_OVER)
    assert failed.is_like(finding(Schedule(2, Fault.CRASH, DELETION), LEFT_OVER))


def test_a_missed_step_is_another_cause_than_an_ignored_error():
    failed = finding(Schedule(2, Fault.ERROR, DELETION), LEFT_OVER)
    assert not failed.is_like(finding(Schedule(2, Fault.OUTAGE), LEFT_OVER))


def test_a_claim_that_is_lost_on_an_old_view_and_after_a_crash_is_reported_for_each():
    crashed = finding(Schedule(2, Fault.CRASH, DELETION), LOST)
    assert not crashed.is_like(finding(Schedule(2, Fault.OLD_VIEW, DELETION), LOST))


def test_an_outage_has_one_cause_whether_it_begins_before_a_step_or_at_one_of_its_writes():
    whole = finding(Schedule(1, Fault.OUTAGE, later_steps=1), LEFT_OVER)
    status = Difference(Place(DATA._replace(kind="Site"), ("status", "size")), "different", 1, 2)
    partial = finding(Schedule(1, Fault.OUTAGE, DELETION, later_steps=1), LEFT_OVER, status)
    assert whole.is_like(partial)


def test_findings_outweigh_an_error_in_the_status():
    found = [finding(Schedule(1, Fault.RESTART), LOST)]
    assert Report(Scenario()).status == 0
    assert Report(Scenario(), findings=found, error="too late").status == 1
    assert Report(Scenario(), error="too late").status == 2


def test_a_schedule_is_untried_unless_it_has_passed_failed_or_been_dismissed():
    schedules = [Schedule(step, Fault.RESTART) for step in range(4)]
    passed, failed, dismissed, untried = schedules
    report = Report(Scenario(), schedules, [passed], findings=[finding(failed, LOST)])
    report.dismiss(dismissed, Problem(2))
    assert report.failed == [failed]
    assert report.untried == [untried]
    assert list(report.unconfirmed) == [dismissed]


def test_the_same_occasion_is_not_enough_without_the_same_headline():
    failed = finding(Schedule(2, Fault.ERROR, DELETION), LEFT_OVER)
    assert not failed.is_like(finding(Schedule(2, Fault.CRASH, DELETION), LOST))
    assert not failed.is_like(finding(Schedule(1, Fault.CRASH, DELETION), LEFT_OVER))
    assert failed.is_like(finding(Schedule(1, Fault.ERROR, DELETION), LEFT_OVER))


def test_a_claim_that_is_missing_and_one_that_is_new_again_are_the_same_loss():
    missing = Problem(2, [Difference(Place(DATA, ()), "missing")])
    assert missing.title == Problem(2, [LOST]).title != Problem(2, [LEFT_OVER]).title


def test_faults_of_whole_steps_share_a_finding_only_with_their_own_kind():
    other = Difference(Place(DATA, ("status", "phase")), "different")
    restart = finding(Schedule(1, Fault.RESTART), LEFT_OVER)
    assert restart.is_like(finding(Schedule(2, Fault.RESTART), LEFT_OVER, other))
    assert not restart.is_like(finding(Schedule(2, Fault.STALE_WATCH), LEFT_OVER, other))


STEP = [Write("create", each, "default", "a", 1) for each in ("secrets", "services", "pods")]


def parted(fault, at, actual, kind):
    schedule = Schedule(1, fault, STEP[at])
    found = finding(schedule, Difference(Place(DATA._replace(kind=kind), ()), "missing"))
    found.problem.reaction, found.problem.origins = find_divergence(schedule, STEP, actual)
    return found


def test_an_operator_that_gives_up_gets_one_finding_whatever_is_then_missing():
    early = parted(Fault.CRASH, 0, STEP[:1], "Service")
    assert early.is_like(parted(Fault.ERROR, 2, STEP[:2], "Pod"))
    assert early.is_like(parted(Fault.OUTAGE, 0, [], "Job"))


def test_runs_that_end_alike_have_two_findings_if_they_part_in_different_ways():
    gives_up = parted(Fault.CRASH, 0, STEP[:1], "Service")
    assert not gives_up.is_like(parted(Fault.ERROR, 1, STEP[::2], "Service"))
    assert not gives_up.is_like(parted(Fault.CRASH, 1, [*STEP[:2], DELETION], "Service"))


def test_a_run_that_the_budget_has_cut_short_is_not_called_untried():
    begun, waiting = (Schedule(step, Fault.RESTART) for step in range(2))
    report = Report(Scenario(), [begun, waiting], cut_short={begun}, is_out_of_time=True)
    assert [each.result for each in report.cases()] == ["inconclusive", "untried"]
