"""`scripts/environment` recovers from a first run that did not finish."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.release

SCRIPT = Path(__file__).parents[2] / "scripts/environment"


def fail_to_install(folder):
    """Run the script where there is neither a project nor an index."""
    given = {"PATH": os.defpath, "PYTHON": sys.executable, "PIP_NO_INDEX": "1"}
    command = ["bash", "-c", 'source "$0" kubectl', SCRIPT]
    assert subprocess.run(command, cwd=folder, env=given, capture_output=True).returncode
    assert not list(folder.glob(".venv/installed-*"))


def test_an_environment_without_pip_gets_one_and_keeps_its_files(tmp_path):
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", tmp_path / ".venv"], check=True)
    (tmp_path / ".venv/mine").touch()
    fail_to_install(tmp_path)
    assert (tmp_path / ".venv/bin/pip").exists()
    assert (tmp_path / ".venv/mine").exists()


def test_an_environment_that_was_never_finished_is_made_again(tmp_path):
    fail_to_install(tmp_path)
    (tmp_path / ".venv/half-installed").touch()
    fail_to_install(tmp_path)
    assert not (tmp_path / ".venv/half-installed").exists()
