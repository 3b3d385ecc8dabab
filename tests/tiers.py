"""Chooses tests by the marker that says where they run. `pyproject.toml` describes the markers.

A test without such a marker is in the first tier. If its module, function and parameters have
different ones, the latest tier counts. A marker with `only=[PATTERN, ...]` applies to the cases
whose IDs match, and leaves the others to the release check.
"""

import re
from fnmatch import fnmatchcase
from functools import cache

import pytest

TIERS = ("first_tier", "ci", "ci_root", "release")
SKIPPED = "podling/skipped-in-{}"
"""The key in pytest's cache of the tests that the last run of a tier has skipped."""
LONG_TEST_SECONDS = 900
"""When a later tier's test counts as hung. On a busy machine, it can take five times as long."""


def parse(text):
    """Return the tiers of the option `--tiers`."""
    if unknown := set(text.split(",")) - set(TIERS):
        raise pytest.UsageError(f"{min(unknown)!r} is no tier; choose from {', '.join(TIERS)}")
    return set(text.split(","))


def tier_of(item):
    marks = (mark for mark in item.iter_markers() if mark.name in TIERS)
    tiers = (mark.name if _applies(mark, item) else "release" for mark in marks)
    return max(tiers, key=TIERS.index, default="first_tier")


def _applies(mark, item):
    return any(_matches(item, pattern) for pattern in mark.kwargs.get("only", ["*"]))


def _matches(item, pattern):
    return fnmatchcase(item.name.partition("[")[2].removesuffix("]"), pattern)


@cache
def _markers_in(path):
    """Return the markers that a file's tests may have, without importing it."""
    text = path.read_text(encoding="utf-8")
    markers = set(re.findall(r"\bmark\.(\w+)", text))
    later = r"pytest\.mark\.(?:ci|ci_root|release)\b"
    marks_module = re.search(rf"(?m)^pytestmark = \[?\s*{later}", text)
    marks_each_test = 0 < len(re.findall(rf"(?m)^@{later}", text)) == text.count("def test_")
    if not marks_module and (not marks_each_test or "class Test" in text):
        markers.add("first_tier")
    return markers


class Tiers:
    """A pytest plugin that keeps the tests of some tiers.

    `ci_root` also takes the tests that are marked `also_as_root`, and those that the last runs of
    `first_tier` and `ci` have skipped, so that no test drops out of CI for lack of privileges.
    """

    def __init__(self, config, chosen):
        self._chosen = chosen
        self._markers = set(chosen)
        self._skipped = set()
        if "ci_root" in chosen and "first_tier" not in chosen:
            self._markers.add("also_as_root")
            for tier in ("first_tier", "ci"):
                self._skipped.update(config.cache.get(SKIPPED.format(tier), ()))
        self._with_skips = {config.rootpath / each.partition("::")[0] for each in self._skipped}

    def pytest_ignore_collect(self, config, collection_path):
        """Collecting takes long, so `--tiers` passes over the files that have no such test."""
        if not config.getoption("--tiers") or "release" in self._chosen:
            return None
        if not collection_path.match("test_*.py"):
            return None
        if self._with_skips.intersection((collection_path, *collection_path.parents)):
            return None
        return self._markers.isdisjoint(_markers_in(collection_path)) or None

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_modifyitems(self, config, items):
        # Whoever names one case of a test does not collect the others.
        if not any("[" in argument for argument in config.args):
            _check_markers(items)
        kept = []
        deselected = []
        for item in items:
            (kept if self._is_chosen(item) else deselected).append(item)
        config.hook.pytest_deselected(items=deselected)
        items[:] = _longest_files_first(kept) if config.getoption("--tiers") else kept
        for item in items:
            if tier_of(item) in ("ci_root", "release") and not item.get_closest_marker("timeout"):
                item.add_marker(pytest.mark.timeout(LONG_TEST_SECONDS))

    def _is_chosen(self, item):
        foreign = item.get_closest_marker("foreign")
        wanted = item.config.getoption("--foreign")
        if foreign or wanted:
            return bool(foreign) and foreign.args[0] == wanted
        tier = tier_of(item)
        if tier in self._chosen:
            return True
        if tier == "release" or "also_as_root" not in self._markers:
            return False
        was_skipped = any(node.nodeid in self._skipped for node in item.listchain())
        return was_skipped or any(_applies(m, item) for m in item.iter_markers("also_as_root"))

    def pytest_terminal_summary(self, terminalreporter, config):
        deselected = terminalreporter.stats.get("deselected", ())
        if "release" not in self._chosen and "release" in map(tier_of, deselected):
            terminalreporter.line("The tests of the release check were left out; --slow adds them.")
        is_whole_run = not (config.option.file_or_dir or hasattr(config, "workerinput"))
        if is_whole_run and len(self._chosen) == 1:
            skipped = sorted(each.nodeid for each in terminalreporter.stats.get("skipped", ()))
            config.cache.set(SKIPPED.format(*self._chosen), skipped)


def _check_markers(items):
    """Refuse the markers with which a test would drop out of CI unnoticed."""
    matched = {}
    for item in items:
        if tier_of(item) == "first_tier" and "first_tier" not in _markers_in(item.path):
            raise pytest.UsageError(f"{item.nodeid}: mark it, like the other tests of its file")
        for mark in item.iter_markers():
            if mark.name not in ("ci", "ci_root", "also_as_root"):
                continue
            _check_marker(mark, item)
            for pattern in mark.kwargs.get("only", ()):
                key = (item.nodeid.partition("[")[0], pattern)
                matched[key] = matched.get(key) or _matches(item, pattern)
    for (test, pattern), has_case in matched.items():
        if not has_case:
            raise pytest.UsageError(f"{test} has no case that matches {pattern!r}")


def _check_marker(mark, item):
    if mark.name not in _markers_in(item.path):
        raise pytest.UsageError(f"{item.nodeid}: write mark.{mark.name} in its own file")
    if mark.args or set(mark.kwargs) - {"only"} or isinstance(mark.kwargs.get("only"), str):
        problem = f"the one argument of mark.{mark.name} is only=[PATTERN, ...]"
        raise pytest.UsageError(f"{item.nodeid}: {problem}")


def _longest_files_first(items):
    """Sort the files by their timeouts, so that no worker begins a long test at the end.

    Among equals, `e2e` comes last: its clusters have the shortest deadlines, and the first minutes
    are the busiest. A file's tests keep their order, because the last may use up a shared cluster.
    """
    longest = {}
    for item in items:
        timeout = item.get_closest_marker("timeout")
        longest[item.path] = max(longest.get(item.path, 0), timeout.args[0] if timeout else 0)
    e2e = {item.path for item in items if item.get_closest_marker("e2e")}
    return sorted(items, key=lambda item: (-longest[item.path], item.path in e2e))
