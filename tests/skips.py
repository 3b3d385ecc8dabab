"""Keeps a skipped test from passing unnoticed."""

from collections import Counter

import pytest

ALLOWED = {
    "a shim with fewer privileges lacks this feature by design": "It runs with root's shim.",
    "this checkout lacks the history of earlier releases": "Only a shallow clone skips it.",
    "grpcio is too old": "Only the check of the lowest versions skips it.",
}
"""The reasons for which CI may skip a test, each with why that is acceptable."""
NAMED_REASONS = 3


class Skips:
    """A pytest plugin that sums up the skips for the last line of `scripts/test`.

    If it is `strict`, a skip that is not `ALLOWED` fails the run.
    """

    def __init__(self, *, strict):
        self._strict = strict
        self._reasons = {}

    def pytest_runtest_logreport(self, report):
        if report.skipped and not hasattr(report, "wasxfail"):
            self._reasons[report.nodeid] = report.longrepr[2].removeprefix("Skipped: ")

    pytest_collectreport = pytest_runtest_logreport

    def pytest_sessionfinish(self, session):
        config = session.config
        if hasattr(config, "workerinput"):
            return
        if self._refused() and not session.exitstatus:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED
        if hasattr(config, "cache"):
            (config.cache.mkdir("podling") / "left-out").write_text(self._summary())

    def pytest_terminal_summary(self, terminalreporter):
        if allowed := sum(why in ALLOWED for why in self._reasons.values()):
            terminalreporter.line(f"{allowed} of the skips are by design")  # For the release check.
        for test in self._refused():
            terminalreporter.line(f"FAILED {test} - CI may not skip it: {self._reasons[test]}")

    def _refused(self):
        return [test for test, why in self._reasons.items() if self._strict and why not in ALLOWED]

    def _summary(self):
        counts = Counter(self._reasons.values()).most_common()
        parts = [f"{reason} ({count})" for reason, count in counts[:NAMED_REASONS]]
        if len(counts) > NAMED_REASONS:
            parts.append("the other reasons are listed above")
        return f" {len(self._reasons)} tests were skipped: {'; '.join(parts)}." if counts else ""
