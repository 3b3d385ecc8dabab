"""What a run came to: a table by SIG and level, and the tests that failed under upstream's names."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

import pytest

LEVELS: Final = "ACSPWRN"
"""What a test needs of a cluster, from the least: docs/reference/conformance.md."""
TOTAL: Final = "total"


def traits(item: pytest.Item) -> dict[str, str]:
    """The upstream test that `item` answers to, its SIG and its level."""
    mark = item.get_closest_marker("upstream")
    if mark is None:
        raise pytest.UsageError(f"{item.nodeid} names no upstream test")
    name: str = mark.args[0]
    sig = re.match(r"\[sig-([\w-]+)\]", name)
    return {"upstream": name, "sig": sig[1] if sig else "", "needs": mark.kwargs["needs"]}


def summary(reports: Mapping[str, Sequence[pytest.TestReport]]) -> Iterator[str]:
    """The lines for reports by their outcome; a test whose set-up or end fails has failed."""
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
    """Of each SIG and level how many passed: `38/41`."""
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
    """The first line of what went wrong."""
    crash = getattr(report.longrepr, "reprcrash", None)
    text = crash.message if crash else report.longreprtext
    return text.strip().partition("\n")[0][:300]
