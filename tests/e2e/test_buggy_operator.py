"""The tests of examples/buggy-operator find its three bugs, and nothing in the fixed variant."""

import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest

pytestmark = pytest.mark.e2e

EXAMPLE = Path(__file__).parents[2] / "examples" / "buggy-operator"
FOUND = {
    "test_it_comes_to_rest[buggy]": "fields: status.lastReconciled; managers: site-operator",
    "test_a_lost_response_creates_nothing_twice[buggy]": "the Secret was created twice",
    "test_a_restart_after_any_write_leaks_nothing[buggy-1]": "the route was leaked",
}


def outcomes(folder: Path, *arguments: str) -> dict[str, str]:
    """Run pytest on the example, and map each test to its failure, or to "" if it passed."""
    report = folder / "report.xml"
    command = [sys.executable, "-m", "pytest", *arguments, f"--junitxml={report}"]
    command += ["-p", "no:cacheprovider", f"--basetemp={folder / 'inner'}"]
    subprocess.run(command, cwd=EXAMPLE, check=False)
    cases = ElementTree.parse(report).iter("testcase")
    return {case.attrib["name"]: "".join(each.attrib["message"] for each in case) for case in cases}


@pytest.mark.ci_root
def test_each_planted_bug_is_found(tmp_path: Path) -> None:
    found = outcomes(tmp_path, *(f"test_faults.py::{name}" for name in FOUND))
    for name, text in FOUND.items():
        assert text in found[name]


@pytest.mark.release
def test_the_ordinary_tests_miss_the_bugs_and_the_fixed_variant_has_none(tmp_path: Path) -> None:
    found = outcomes(tmp_path, ".", "-k", "fixed or ordinary")
    assert list(found.values()) == [""] * 9, found
