"""The source of a release, from this checkout's history."""

import re
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
FOLDERS = ("podling", "aiokit", "kube", "controlplane", "node", "proxy")


def commit_of(version: str) -> str:
    """Return the commit that the changelog names for a release."""
    heading = rf"(?m)^## {re.escape(version)} .*\n+This release is commit `(\w+)`"
    (commit,) = re.findall(heading, (ROOT / "CHANGELOG.md").read_text(encoding="utf-8"))
    return commit


def unpack(version: str, folder: Path) -> None:
    """Write the source of a release to `folder`."""
    commit = commit_of(version)
    lookup = subprocess.run(["git", "cat-file", "-e", commit], cwd=ROOT, check=False)
    if lookup.returncode:
        pytest.skip("this checkout lacks the history of earlier releases")
    archive = subprocess.check_output(["git", "archive", commit, *FOLDERS], cwd=ROOT)
    subprocess.run(["tar", "x", "-C", folder], input=archive, check=True)
    (folder / "podling/VERSION").write_text(version)
