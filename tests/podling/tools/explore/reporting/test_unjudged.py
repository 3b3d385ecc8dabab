"""What a report makes of the schedules that could not be judged."""

import contextlib

import pytest

from podling.tools.explore.comparing.problems import Problem
from podling.tools.explore.errors import ExploreError, Inconclusive, Skipped
from podling.tools.explore.planning.patience import Patience
from podling.tools.explore.planning.schedules import Fault, Schedule
from podling.tools.explore.reporting.hiding import hide_secrets
from podling.tools.explore.reporting.results import Report
from podling.tools.explore.reporting.verdicts import Verdicts
from podling.tools.explore.scenario import Scenario
from tests.podling.tools.explore.observations import created, learned

RESTART = Schedule(1, Fault.RESTART)


@pytest.mark.parametrize(
    ("trial", "ending", "passes"),
    [
        ("create", Inconclusive, False),
        ("upgrade", Inconclusive, False),
        ("upgrade", Skipped, True),
        ("delete", Inconclusive, True),
    ],
)
def test_an_operator_does_not_pass_if_the_user_s_own_input_was_not_judged(trial, ending, passes):
    verdicts = Verdicts(Report(Scenario()), learned(created()), Patience(Scenario()))
    verdicts.note_attempt(RESTART, None)
    verdicts.note_skip(Schedule(1, Fault.TRIAL, trial=trial), ending("it is refused"))
    with contextlib.nullcontext() if passes else pytest.raises(ExploreError, match="it is refused"):
        verdicts.check(is_out_of_time=False)


def test_no_reason_remark_or_command_shows_a_secret():
    text = "echo correct-horse"
    report = Report(Scenario(), skipped={RESTART: text}, remarks={"title": {text}})
    report.unconfirmed[RESTART] = Problem(1, commands=[text])
    report.scenario.secrecy.add([b"correct-horse"])
    assert repr(report).count(text) == 3
    hide_secrets(report)
    assert "correct-horse" not in repr(report)


@pytest.mark.parametrize(
    ("options", "trial", "idle"),
    [
        ({"upgrade_from": "old", "trials": True}, "create", ["--upgrade-from"]),
        ({"upgrade_from": "old", "trials": True}, "upgrade", ["--trials"]),
        ({"upgrade_from": "old", "skip": ["*:upgrade"]}, "upgrade", ["--upgrade-from"]),
        ({"skip": ["create"]}, "create", ["--skip"]),
        ({"parallel": 2, "webhook_port": 9443}, "create", ["--parallel"]),
        ({"parallel": 2, "webhook_port": "{port}"}, "create", []),
    ],
)
def test_an_option_without_effect_is_named(options, trial, idle):
    report = Report(Scenario(**options), [RESTART, Schedule(1, Fault.TRIAL, trial=trial)])
    assert [each.split()[0] for each in report.idle_options(report.scenario)] == idle
