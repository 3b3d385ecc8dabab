"""A report as text, as JSON and as JUnit XML. Pure."""

import json
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import zip_longest
from typing import Any

from podling.explore.fields import Path, dotted
from podling.explore.journal import DIGEST
from podling.explore.results import Finding, Report
from podling.explore.scenario import Scenario
from podling.explore.states import Difference, Place
from podling.explore.trials import Problem
from podling.judging import junit, report_text
from podling.judging.report_text import listed
from podling.kube.objects.meta import Object

VALUE_MAX = 160
LINE_MAX = 300


def as_text(report: Report) -> str:
    parts = [
        f"Finding {number}: {_describe(each, report.scenario)}"
        for number, each in enumerate(report.findings, 1)
    ]
    if report.races:
        first: dict[Place, str] = {}
        for step, each in sorted(report.races, key=lambda race: race[0]):
            first.setdefault(each.place, f"after step {step}: {_difference(each)}")
        title = "Races, which are differences between runs without faults, and were not compared:"
        parts.append(f"{title}\n{listed(list(first.values()))}")
    if report.unconfirmed:
        lines = [f"{each.id} ({_headline(it)})" for each, it in report.unconfirmed.items()]
        parts.append(f"Differences that no repeat has confirmed:\n{listed(lines)}")
    if skipped := Counter(report.skipped.values()):
        parts.append(
            "\n".join(f"Skipped {count}, because {why}." for why, count in skipped.items())
        )
    parts += report.notes
    if report.error:
        parts.append(f"Could not judge: {report.error}")
    if report.schedules:
        parts.append(_summary(report))
    return report_text.printable("\n\n".join(parts))


def as_json(report: Report) -> Object:
    return {
        "status": report.status,
        "error": report.error or None,
        "seconds": round(report.seconds, 1),
        "writes": report.writes,
        "findings": [
            {
                "step": each.problem.step,
                "schedules": [schedule.id for schedule in each.schedules],
                "failure": each.problem.stuck and str(each.problem.stuck),
                "differences": list(map(_difference_as_json, each.problem.differences)),
                "log": each.log,
                "logFile": str(each.log_file),
                "extraWrites": each.extra_writes,
                "omittedWrites": each.omitted_writes,
                "repeat": each.repeat or None,
                "timeline": str(each.timeline),
            }
            for each in report.findings
        ],
        "races": [{"step": step, **_difference_as_json(each)} for step, each in report.races],
        "notes": report.notes,
        "schedules": [
            {"id": name, "description": description, "result": result, "reason": reason or None}
            for name, description, result, reason in _results(report)
        ],
    }


def as_junit(report: Report) -> bytes:
    """Each schedule is a test case, and so are the runs without faults."""
    failures = {
        name: _describe(each, report.scenario)
        for each in report.findings
        for name in [schedule.id for schedule in each.schedules] or ["without faults"]
    }
    plain = "error" if report.error else "failed" if "without faults" in failures else "passed"
    results = [("without faults", "", plain, report.error), *_results(report)]
    cases = [junit.Case(name, result, failures.get(name, why)) for name, _, result, why in results]
    return junit.document("podling explore", cases, report.seconds)


def _results(report: Report) -> Iterator[tuple[str, str, str, str]]:
    """Yield the ID, description and result of each schedule, and why it was skipped."""
    results = dict.fromkeys(report.passed, "passed") | dict.fromkeys(report.skipped, "skipped")
    results |= dict.fromkeys(report.failed, "failed")
    for each in report.schedules:
        yield each.id, str(each), results.get(each, "untried"), report.skipped.get(each, "")


def _summary(report: Report) -> str:
    counts = Counter(result for _, _, result, _ in _results(report))
    results = ", ".join(f"{counts[each]} {each}" for each in sorted(counts))
    findings = {0: "No findings", 1: "1 finding"}.get(len(report.findings))
    text = f"{findings or f'{len(report.findings)} findings'}. " * (report.status != 2)
    text += f"The operator makes {report.writes} writes. "
    text += f"Schedules: {results}, in {report.seconds:.0f} s."
    text += " Some differences were not confirmed: see above." * bool(report.unconfirmed)
    return text + " The time budget ran out." * report.is_out_of_time


def _describe(finding: Finding, scenario: Scenario) -> str:
    problem, schedules = finding.problem, list(finding.schedules)
    headline = _headline(problem)
    fault = f"In {scenario.title(schedules[0].step)}, {schedules[0]}." if schedules else ""
    fault += " The operator never makes it again." * problem.is_unrepeated
    rest = f", and {problem.seconds_idle:.0f} s without a change" * (problem.seconds_idle >= 1)
    details = problem.stuck.details.splitlines() if problem.stuck else []
    outcome = [*details, *_explained(problem.differences)]
    writes = [f"extra: {each}" for each in finding.extra_writes]
    writes += [f"omitted: {each}" for each in finding.omitted_writes]
    others = [
        schedule.id + f" ({_headline(each)})" * (_headline(each) != headline)
        for schedule, each in finding.schedules.items()
    ]
    sections = {
        "Fault": fault or "None is needed.",
        "Result": f"After {scenario.title(problem.step)}{rest}:\n{listed(outcome or [headline])}",
        "Writes": listed(writes, indent=""),
        "Also by": listed(others[1:], indent=""),
        "Log": "\n".join(line[:LINE_MAX] for line in finding.log.splitlines()),
        report_text.REPEAT: finding.repeat,
        "Full log": str(finding.log_file) if finding.log else "",
        "Timeline": str(finding.timeline),
    }
    return report_text.finding(headline, sections)


def _headline(problem: Problem) -> str:
    if problem.stuck:
        return problem.stuck.summary
    return _explained(problem.differences)[0].partition(" instead of ")[0]


def _explained(differences: Sequence[Difference]) -> list[str]:
    """Return a line for each difference but those of owned objects, the most telling first."""
    whole = {(key.kind, key.name, change) for (key, path), change, *_ in differences if not path}
    owned, shown = Counter[tuple[str, ...]](), []
    for each in differences:
        owners = whole & {(*owner, each.change) for owner in each.owners}
        owned.update(owners)
        if not owners:
            shown.append(each)
    lines = []
    for each in sorted(shown or differences, key=lambda each: _rank(each.place.path)):
        key = each.place.key
        count = owned[key.kind, key.name, each.change]
        lines.append(_difference(each) + f", with {count} of its objects" * bool(count))
    return lines


def _rank(path: Path) -> tuple[bool, ...]:
    return bool(path), path[:1] == ("metadata",), path[:2] == ("metadata", "annotations")


def _difference(difference: Difference) -> str:
    key, path = difference.place
    if not path:
        return f"{key} is {difference.change}"
    verb = "is still" if difference.is_old else "is"
    if str(difference.actual).startswith(DIGEST) and str(difference.expected).startswith(DIGEST):
        return f"{key}: {dotted(path)} {verb} {'the old' if difference.is_old else 'another'} value"
    actual, expected = map(_value, (difference.actual, difference.expected))
    # Of long values, show the part in which they begin to differ.
    pairs = enumerate(zip_longest(actual, expected))
    start = max(0, next((at for at, (a, b) in pairs if a != b), 0) - VALUE_MAX // 2)
    actual, expected = (
        text if len(text) <= VALUE_MAX else f"{'...' * bool(start)}{text[start:][:VALUE_MAX]}..."
        for text in (actual, expected)
    )
    return f"{key}: {dotted(path)} {verb} {actual} instead of {expected}"


def _value(value: Any) -> str:
    return "absent" if value is None else json.dumps(value, ensure_ascii=False)


def _difference_as_json(difference: Difference) -> Object:
    key, path = difference.place
    values = {"field": dotted(path), "expected": difference.expected, "actual": difference.actual}
    return key._asdict() | {"change": difference.change} | (values if path else {})
