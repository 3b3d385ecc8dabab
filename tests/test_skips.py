import subprocess
import sys
from pathlib import Path

import pytest

from tests.skips import ALLOWED

TESTS = """
import pytest

def test_passes(): pass
def test_is_known_to_fail(): pytest.xfail("a bug")
def test_skips(): pytest.skip({!r})
"""


@pytest.mark.ci_root
@pytest.mark.parametrize(
    ("reason", "options", "status"),
    [("no etcd", [], 0), ("no etcd", ["--no-skips", "-n1"], 1), (min(ALLOWED), ["--no-skips"], 0)],
)
def test_a_skip_is_summed_up_and_fails_ci_unless_it_is_listed(tmp_path, reason, options, status):
    (tmp_path / "test_inner.py").write_text(TESTS.format(reason))
    command = [sys.executable, "-m", "pytest", "-p", "tests.conftest", "-c", "/dev/null"]
    command += ["--rootdir", tmp_path, tmp_path, *options]
    root = Path(__file__).parents[1]
    ran = subprocess.run(command, cwd=root, capture_output=True, text=True, check=False)
    assert ran.returncode == status, ran.stdout + ran.stderr
    assert ("test_skips - CI may not skip it" in ran.stdout) == bool(status)
    summary = (tmp_path / ".pytest_cache/d/podling/left-out").read_text()
    assert summary == f" 1 tests were skipped: {reason} (1)."
