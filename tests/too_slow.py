"""A pytest plugin that lists the tests that are too slow for the first tier.

It fails none of them, because their times depend on the machine and its load.
"""

import os

import pytest

from tests.tiers import tier_of

CPU_SECONDS = 1.5
SECONDS = 6
"""These limits are three times what a test should take, which allows for a busy machine."""
BEGAN = pytest.StashKey[os.times_result]()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    item.stash[BEGAN] = os.times()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    report = yield
    if call.when == "call":
        began = item.stash[BEGAN]
        now = os.times()
        seconds = now.elapsed - began.elapsed
        cpu_seconds = _cpu_seconds(now) - _cpu_seconds(began)
        if (seconds > SECONDS or cpu_seconds > CPU_SECONDS) and _is_unmarked(item):
            report.too_slow = (seconds, cpu_seconds)  # xdist sends a report's attributes along.
    return report


def pytest_terminal_summary(terminalreporter):
    reports = [each for each in terminalreporter.getreports("passed") if hasattr(each, "too_slow")]
    if reports:
        terminalreporter.section("too slow for the first tier: make them cheaper, or mark them ci")
    for report in sorted(reports, key=lambda each: each.too_slow, reverse=True):
        seconds, cpu_seconds = report.too_slow
        terminalreporter.line(f"{seconds:5.1f} s, {cpu_seconds:4.1f} s of CPU  {report.nodeid}")


def _cpu_seconds(times):
    return times.user + times.system + times.children_user + times.children_system


def _is_unmarked(item):
    is_exempt = item.get_closest_marker("first_tier") or item.get_closest_marker("foreign")
    return tier_of(item) == "first_tier" and not is_exempt
