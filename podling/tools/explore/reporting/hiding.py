"""Redacts the values of Secrets from a finished report. Pure.

Program output is redacted when it is read, before any truncation. Objects must be compared
unredacted, so their differences are redacted here.
"""

import shlex

from podling.tools.explore.observing.states import Difference
from podling.tools.explore.reporting.results import Report
from podling.tools.preview.secrecy import Secrecy

INCOMPLETE = "Before you repeat a finding, put the values of Secrets back in place of (hidden)."


def hide_secrets(report: Report) -> None:
    secrecy = report.scenario.secrecy
    report.error = secrecy.hide(report.error)
    report.notes = secrecy.hide(report.notes)
    report.skipped = {each: secrecy.hide(reason) for each, reason in report.skipped.items()}
    report.remarks = {title: set(map(secrecy.hide, e)) for title, e in report.remarks.items()}
    report.races = [(step, _redact(each, secrecy)) for step, each in report.races]
    problems = list(report.unconfirmed.values())
    for finding in report.findings:
        problems += finding.problem, *finding.schedules.values()
        names = tuple(each.id for each in finding.schedules)
        words = shlex.split(finding.repeat)
        shown = [word if word.endswith(names) else secrecy.command(word) for word in words]
        finding.repeat = shlex.join(shown)
        if shown != words and INCOMPLETE not in report.notes:
            report.notes.append(INCOMPLETE)
    for problem in problems:
        problem.commands = list(map(secrecy.command, problem.commands))
        problem.differences = [_redact(each, secrecy) for each in problem.differences]


def _redact(difference: Difference, secrecy: Secrecy) -> Difference:
    place = difference.place
    return difference._replace(
        place=place._replace(path=tuple(map(secrecy.hide, place.path))),
        expected=secrecy.hide(difference.expected),
        actual=secrecy.hide(difference.actual),
    )
