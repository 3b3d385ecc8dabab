"""Podling's version: the release series, then the number of commits in its history.

Every commit therefore has a higher version than its parent, without tags, and `pip install -U`
sees that there is something to install. The build backend runs this file, so it imports only the
standard library.
"""

import functools
import re
import subprocess
from pathlib import Path

SERIES = "0.2"
PREVIOUS_RELEASE = "0.2.3451"
"""The oldest version whose running processes work together with those of this one."""
BUILT = Path(__file__).with_name("VERSION")
"""The file that holds the version in an sdist or a wheel, which have no git history."""
GIT_DIRECTORY = Path(__file__).resolve().parents[1] / ".git"


@functools.cache
def current() -> str:
    """Return the version of this installation. Its last part is 0 if the git history is unknown."""
    if BUILT.exists():
        return BUILT.read_text().strip()
    try:
        shallow, commit = revision().split()
        if shallow == "true":
            # The commits cannot be counted, but two of them must not get the same version.
            return f"{SERIES}.0+g{commit}"
        return f"{SERIES}.{int(_git('rev-list', '--count', commit))}"
    except (OSError, ValueError, subprocess.CalledProcessError):
        return f"{SERIES}.0"


@functools.cache
def revision() -> str:
    """Return a text that changes when the version does, but is quicker to find."""
    if BUILT.exists():
        return BUILT.read_text()
    try:
        return _git("rev-parse", "--is-shallow-repository", "--short", "HEAD")
    except (OSError, subprocess.CalledProcessError):
        return ""


def numbers(version: str) -> list[int]:
    """Return the numbers by which versions are ordered."""
    return [int(part) for part in re.findall(r"\d+", version.partition("+")[0])]


def is_numbered(version: str) -> bool:
    """Return whether the version tells its age, which it does not without the git history."""
    return numbers(version) not in ([], [*numbers(SERIES), 0])


def is_too_old(version: str, oldest: str = PREVIOUS_RELEASE) -> bool:
    """Return whether the version is known to be older than `oldest`."""
    return is_numbered(version) and numbers(version) < numbers(oldest)


def _git(*arguments: str) -> str:
    command = ["git", "--git-dir", str(GIT_DIRECTORY), *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout
