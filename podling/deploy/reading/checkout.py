"""Asks git which repository and commit a folder is from."""

import os
import subprocess
from functools import cached_property
from pathlib import Path

from podling.deploy.releases import origins
from podling.deploy.releases.origins import Origin


class Checkout:
    """The git metadata of a folder. All of it is empty outside a repository, or if
    git is missing.
    """

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    @cached_property
    def commit(self) -> str:
        return "".join(self._git("rev-parse", "--verify", "--quiet", "HEAD"))

    @property
    def top(self) -> str:
        """The root directory of the repository, or "" if that is the user's home directory or above
        it.
        """
        top = "".join(self._git("rev-parse", "--show-toplevel"))
        return "" if Path.home().is_relative_to(top or "/") else top

    def tracked(self) -> list[str]:
        return self._git("ls-files")

    def is_modified(self) -> bool:
        return bool(self.commit and self._git("status", "--porcelain", "."))

    def has(self, commit: str) -> bool:
        return commit.isalnum() and self._git("cat-file", "-t", commit) == ["commit"]

    def origin(self, kind: str) -> Origin:
        if not self.commit:
            return Origin(kind, str(self._directory))
        lines = self._git("config", "--local", "--get-regexp", r"^remote\..*\.url$")
        return Origin(
            kind,
            str(self._directory),
            "".join(self._git("rev-parse", "--show-prefix")).rstrip("/"),
            tuple(sorted(self._git("rev-list", "--max-parents=0", "HEAD"))),
            tuple(sorted({origins.remote_name(each.partition(" ")[2]) for each in lines})),
        )

    def _git(self, *arguments: str) -> list[str]:
        # In a git hook, variables such as GIT_DIR would point to the repository that was pushed to.
        environment = {name: it for name, it in os.environ.items() if not name.startswith("GIT_")}
        try:
            done = subprocess.run(
                ["git", "--no-optional-locks", "-C", self._directory, *arguments],
                capture_output=True,
                check=True,
                env=environment,
            )
        except FileNotFoundError, subprocess.CalledProcessError:
            return []
        return done.stdout.decode(errors="replace").splitlines()
