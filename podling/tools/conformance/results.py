"""The report of a conformance run: a table by SIG and level, and failures by their upstream
name.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

import pytest

LEVELS: Final = "ACSPWRN"
"""The levels of what a test needs from a cluster, lowest first. See
docs/reference/conformance.md.
"""
TOTAL: Final = "total"


def traits(item: pytest.Item) -> dict[str, str]:
    """Return the upstream test name, the SIG and the level of a test."""
    mark = item.get_closest_marker("upstream")
    if mark is None:
        raise pytest.UsageError(f"{item.nodeid} names no upstream test")
    name: str = mark.args[0]
    sig = re.match(r"\[sig-([\w-]+)\]", name)
    return {"upstream": name, "sig": sig[1] if sig else "", "needs": mark.kwargs["needs"]}


def summary(reports: Mapping[str, Sequence[pytest.TestReport]]) -> Iterator[str]:
    """Yield the summary lines for pytest's reports. A setup or teardown error counts as a
    failure.
    """
    failed = {report.nodeid: report for report in [*reports["failed"], *reports["error"]]}
    passed = {report.nodeid: report for report in reports["passed"]}
    if not failed and not passed:
        return
    for report in failed.values():
        yield f"FAILED {_traits(report)['upstream']}"
        yield f"       {report.nodeid}: {_reason(report)}"
    yield from table(
        (_traits(report)["sig"], _traits(report)["needs"], nodeid not in failed)
        for nodeid, report in {**passed, **failed}.items()
    )


def table(outcomes: Iterable[tuple[str, str, bool]]) -> list[str]:
    """Return the lines of a table of passed and total tests (`38/41`) by SIG and level."""
    run: Counter[tuple[str, str]] = Counter()
    passed: Counter[tuple[str, str]] = Counter()
    for sig, level, success in outcomes:
        for cell in ((sig, level), (sig, TOTAL), (TOTAL, level), (TOTAL, TOTAL)):
            run[cell] += 1
            passed[cell] += success
    levels = [level for level in (*LEVELS, TOTAL) if run[TOTAL, level]]
    sigs = [*sorted({sig for sig, _ in run} - {TOTAL}), TOTAL]
    rows = [["SIG", *levels]] + [
        [
            sig,
            *(
                f"{passed[sig, level]}/{run[sig, level]}" if run[sig, level] else "-"
                for level in levels
            ),
        ]
        for sig in sigs
    ]
    return [row[0].ljust(18) + "".join(cell.rjust(9) for cell in row[1:]) for row in rows]


def _traits(report: pytest.TestReport) -> dict[str, Any]:
    return dict(report.user_properties)


def _reason(report: pytest.TestReport) -> str:
    """Return the first line of a failed test's error message."""
    crash = getattr(report.longrepr, "reprcrash", None)
    text = crash.message if crash else report.longreprtext
    return text.strip().partition("\n")[0][:300]
