"""No part of a finished report has the value of a Secret."""

from pathlib import Path

import pytest

from podling.tools.explore.comparing.problems import Problem
from podling.tools.explore.observing.fields import Key
from podling.tools.explore.observing.states import Difference, Place
from podling.tools.explore.planning.schedules import Fault, Schedule
from podling.tools.explore.reporting.hiding import INCOMPLETE, hide_secrets
from podling.tools.explore.reporting.results import Finding, Report
from podling.tools.explore.scenario import Scenario

RESTART = Schedule(1, Fault.RESTART)
TELLING = Difference(
    Place(Key("ConfigMap", "", "default", "a"), ("data", "sesame")), "different", "sesame", "sesame"
)


def knowing(value):
    report = Report(Scenario())
    report.scenario.secrecy.add([value])
    return report


def finding(repeat=""):
    schedules = {RESTART: Problem(1, [TELLING])}
    return Finding(Problem(1, [TELLING]), schedules, "", Path("a.log"), Path("a.html"), repeat)


def test_errors_notes_races_and_all_problems_are_filtered():
    report = knowing(b"sesame")
    report.error = "it says sesame"
    report.notes = ["it says sesame"]
    report.races = [(1, TELLING)]
    report.unconfirmed = {RESTART: Problem(1, [TELLING])}
    report.findings = [finding()]
    count = repr(report).count("sesame")
    hide_secrets(report)
    assert "sesame" not in repr(report)
    assert repr(report).count("(hidden)") == count


def test_a_command_that_has_lost_a_value_is_noted_once():
    report = knowing(b"sesame")
    report.findings = [finding("explore --env A=sesame"), finding("explore --env A=sesame")]
    hide_secrets(report)
    assert [each.repeat for each in report.findings] == ["explore --env 'A=(hidden)'"] * 2
    assert report.notes == [INCOMPLETE]


@pytest.mark.parametrize("value", [b"sesame", b"restart"])
def test_the_id_of_a_schedule_stays_usable(value):
    report = knowing(value)
    report.findings = [finding("explore --only=1:restart:step")]
    hide_secrets(report)
    assert (report.findings[0].repeat, report.notes) == ("explore --only=1:restart:step", [])
