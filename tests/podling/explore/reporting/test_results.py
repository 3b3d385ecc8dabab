"""Which findings are reported as one, and the verdict."""

from pathlib import Path

from podling.explore.comparing.problems import Problem
from podling.explore.observing.fields import Key
from podling.explore.observing.states import CLAIM, IDENTITY, Difference, Place
from podling.explore.planning.schedules import Fault, Schedule, Write
from podling.explore.reporting.results import Finding, Report
from podling.explore.scenario import Scenario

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


def test_the_fields_of_one_section_that_do_not_reach_one_object_share_a_finding():
    def ignored(field, kind="Service"):
        difference = Difference(Place(DATA._replace(kind=kind), (field,)), "different", 1, 2)
        return finding(Schedule(2, Fault.CHANGE, change=f"spec.{field}=1.5"), difference)

    assert ignored("service.port").is_like(ignored("service.type"))
    assert not ignored("service.port").is_like(ignored("service.type", "ConfigMap"))
    assert not ignored("port").is_like(ignored("type"))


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
