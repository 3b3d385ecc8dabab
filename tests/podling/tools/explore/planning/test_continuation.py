"""An earlier report changes the order of the schedules, and lets none of them pass."""

from pathlib import Path

import pytest

from podling.tools.explore.errors import ExploreError
from podling.tools.explore.planning import continuation, schedules
from podling.tools.explore.planning.patience import Patience
from podling.tools.explore.planning.schedules import Fault, Schedule
from podling.tools.explore.reporting.results import Report
from podling.tools.explore.reporting.verdicts import Verdicts
from podling.tools.explore.scenario import Scenario
from tests.podling.tools.explore.observations import created, learned

FIRST_FORMAT = Path(__file__).parents[4] / "releases/formats/explore-report-1.json"
PASSED, FAILED, NEW = (Schedule(step, Fault.RESTART) for step in (1, 2, 3))


@pytest.fixture
def report():
    return Report(Scenario(), [PASSED, FAILED, NEW], [NEW], earlier=continuation.load(FIRST_FORMAT))


def test_new_schedules_come_first_and_then_those_that_were_tried_longest_ago(report):
    assert schedules.prioritize(report.schedules, report.earlier.tried) == [NEW, FAILED, PASSED]
    report.passed.append(FAILED)
    tried = report.continuation().tried
    assert schedules.prioritize(report.schedules, tried) == [PASSED, NEW, FAILED]


def test_an_earlier_pass_is_not_a_pass(report):
    assert report.cases()[0] == (PASSED.id, "untried", "only an earlier run has tried it")


def test_an_earlier_failure_stands_until_its_schedule_passes(report):
    verdicts = Verdicts(report, learned(created()), Patience(Scenario()))
    with pytest.raises(ExploreError, match=f"{FAILED.id} failed in an earlier run"):
        verdicts.check(is_out_of_time=True)
    verdicts.note_attempt(FAILED, None)
    verdicts.check(is_out_of_time=True)


@pytest.mark.parametrize("text", ["", "No findings.", "{}", '{"continuation": {"version": 2}}'])
def test_another_file_is_refused(tmp_path, text):
    (tmp_path / "report").write_text(text)
    with pytest.raises(ExploreError, match="report is not a JSON report"):
        continuation.load(tmp_path / "report")
