import re
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.ci

ROOT = Path(__file__).parents[1]
MARKED = """
def test_plain(): pass
@pytest.mark.also_as_root
def test_twice(): pass
@pytest.mark.ci
@pytest.mark.parametrize("size", ["small", pytest.param("large", marks=pytest.mark.release)])
def test_user(size): pass
@pytest.mark.ci_root(only=["a*"])
@pytest.mark.parametrize("mode", ["auto", "private"])
def test_root(mode): pass
"""
SKIPPING = """
@pytest.mark.parametrize("tier", ["first", pytest.param("ci", marks=pytest.mark.ci)])
def test_mounts(request, tier):
    if request.config.option.tiers != "ci_root":
        pytest.skip("needs root")
"""


@pytest.fixture
def run(tmp_path):
    (tmp_path / "tests").mkdir()
    configuration = (ROOT / "pyproject.toml").read_text()
    (tmp_path / "pyproject.toml").write_text(configuration.replace('["."]', f'["{ROOT}"]'))

    def run(*options, status=0, **files):
        for name, text in files.items():
            (tmp_path / f"tests/{name}.py").write_text(f"import pytest\n{text}")
        command = [sys.executable, "-Pm", "pytest", "-p", "tests.conftest", "-rp", *options]
        ran = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert ran.returncode == status, ran.stdout + ran.stderr
        return ran.stdout + ran.stderr

    return run


def passed(output):
    return sorted(re.findall(r"PASSED \S+::test_(\S+)", output))


def test_the_tiers_of_ci_together_run_all_but_the_release_tests(run):
    first = run("--tiers=first_tier", test_marked=MARKED, test_skipping=SKIPPING)
    assert passed(first) == ["plain", "twice"]
    assert passed(run("--tiers=ci")) == ["user[small]"]
    as_root = run("--tiers=ci_root", test_without_markers="raise Exception('collected in vain')")
    assert passed(as_root) == ["mounts[ci]", "mounts[first]", "root[auto]", "twice"]


def test_only_slow_adds_the_release_tests(run):
    said = run(test_marked=MARKED)
    assert "--slow adds them" in said
    usual = passed(said)
    assert usual == ["plain", "root[auto]", "twice", "user[small]"]
    assert passed(run("--slow")) == sorted([*usual, "root[private]", "user[large]"])


def test_a_pattern_that_matches_no_case_is_refused(run):
    said = run(test_marked=MARKED.replace("auto", "renamed"), status=4)
    assert "test_root has no case that matches 'a*'" in said


def test_a_marker_that_ci_would_not_find_is_refused(run):
    said = run(test_hidden="@getattr(pytest.mark, 'ci')\ndef test_it(): pass", status=4)
    assert "test_it: write mark.ci in its own file" in said


def test_a_test_that_the_first_tier_would_pass_over_is_refused(run):
    text = "@pytest.mark.ci\ndef test_marked(): pass\ntest_made = lambda: None"
    assert "test_made: mark it" in run(test_hidden=text, status=4)
    assert passed(run("--tiers=first_tier", test_marked=MARKED)) == ["plain", "twice"]


@pytest.mark.parametrize("arguments", ['only="a*"', '["a*"]', "also_as_root=True"])
def test_a_marker_with_other_arguments_is_refused(run, arguments):
    said = run(test_marked=MARKED.replace('only=["a*"]', arguments), status=4)
    assert "the one argument of mark.ci_root is only=[PATTERN, ...]" in said


def test_an_unknown_tier_is_refused(run):
    assert "'slow' is no tier" in run("--tiers=slow", status=4)


def test_slow_tests_of_the_first_tier_are_listed_and_still_pass(run):
    kept = "@pytest.mark.first_tier\ndef test_main_job(): pass"
    strict = "import sys; sys.modules['tests.too_slow'].SECONDS = -1"
    said = run("-n1", test_marked=MARKED + kept, test_limit=strict)
    assert sorted(re.findall(r"of CPU  \S+::test_(\S+)", said)) == ["plain", "twice"]
