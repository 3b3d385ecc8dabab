"""Nothing that an exploration has found is lost on the way to its reader."""

from pathlib import Path
from xml.etree import ElementTree

import pytest

from podling.tools.explore.comparing.problems import Problem
from podling.tools.explore.errors import Stuck
from podling.tools.explore.observing.fields import Key
from podling.tools.explore.observing.states import IDENTITY, Difference, Place
from podling.tools.explore.planning.schedules import Fault, Schedule
from podling.tools.explore.reporting import formats
from podling.tools.explore.reporting.results import Finding, Report
from podling.tools.explore.scenario import Scenario

KEY = Key("Service", "", "web", "a")
PORT = Difference(Place(KEY, ("spec", "port")), "different", 1, 2)
RESTART = Schedule(1, Fault.RESTART)
OUTAGE = Schedule(1, Fault.OUTAGE)
UNCONFIRMED = "it differed, but no repeat confirmed that"


@pytest.fixture
def report():
    problem = Problem(1, [PORT], Stuck("it hangs", "for ever"), commands=["by hand"])
    finding = Finding(problem, {RESTART: problem}, "last words", Path("a.log"), Path("a.html"))
    finding.repeat = "once more"
    finding.extra_writes = ["delete a"]
    finding.omitted_writes = ["create b"]
    report = Report(Scenario(steps=["true"]), [RESTART, OUTAGE], findings=[finding], writes=3)
    report.dismiss(OUTAGE, Problem(1, [Difference(Place(KEY, IDENTITY), "replaced")]))
    report.races = [(1, Difference(Place(KEY, ()), "missing"))]
    report.remarks = {"Unused": {"spec.color"}}
    report.notes = ["A note."]
    return report


def test_the_json_keeps_its_keys(report):
    document = formats.as_json(report)
    assert document["findings"][0].pop("commands")[0] == "by hand"
    port = {"change": "different", "field": "spec.port", "expected": 1, "actual": 2}
    assert document.pop("findings") == [
        {
            "step": 1,
            "schedules": [RESTART.id],
            "failure": "it hangs\nfor ever",
            "differences": [KEY._asdict() | port],
            "log": "last words",
            "logFile": "a.log",
            "extraWrites": ["delete a"],
            "omittedWrites": ["create b"],
            "repeat": "once more",
            "scenario": None,
            "timeline": "a.html",
            "summary": "it hangs",
        }
    ]
    skipped = {"id": OUTAGE.id, "reason": UNCONFIRMED}
    assert document == {
        "status": 1,
        "error": None,
        "seconds": 0,
        "writes": 3,
        "races": [KEY._asdict() | {"step": 1, "change": "missing"}],
        "remarks": [
            {"title": "Unused", "items": ["spec.color"]},
            {"title": formats.UNSTEADY, "items": ["after step 1: Service web/a is missing"]},
        ],
        "notes": ["A note."],
        "continuation": {"version": 1, "tried": (RESTART.id,), "failed": (RESTART.id,)},
        "notJudged": [skipped],
        "schedules": [
            {"id": RESTART.id, "description": str(RESTART), "result": "failed", "reason": None},
            skipped | {"description": str(OUTAGE), "result": "skipped"},
        ],
    }


def test_the_text_has_every_part(report):
    parts = (
        "Finding 1: it hangs|for ever|spec.port is 2 instead of 1|by hand|-o yaml|extra: delete a|"
        "omitted: create b|last words|once more|a.log|a.html|spec.color|web/a is missing|A note.|"
        f"was deleted and created again|Not judged: {OUTAGE.id},|1 finding.|were not confirmed"
    )
    text = formats.as_text(report)
    assert [each for each in parts.split("|") if each not in text] == []


def verdicts(report):
    cases = ElementTree.fromstring(formats.as_junit(report)).iter("testcase")
    return ["".join(each.tag for each in case) for case in cases]


def test_a_finding_fails_its_schedule_or_else_the_runs_without_faults(report):
    assert verdicts(report) == ["", "failure", "skipped"]
    report.findings[0].schedules.clear()
    assert verdicts(report)[0] == "failure"


@pytest.mark.parametrize("error", ["", "error"])
def test_an_operator_that_was_not_judged_is_not_said_to_have_no_findings(error):
    report = Report(Scenario(), [RESTART], [RESTART], error=error)
    text = formats.as_text(report)
    assert ("Could not judge" in text) == ("No findings" not in text) == bool(error)
    assert "Not judged" not in text
    assert verdicts(report) == [error, ""]
