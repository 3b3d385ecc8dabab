"""Finds where a Dockerfile's `COPY`s put the files of its context."""

import glob
import os
import posixpath
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from podling.deploy.model import APP, is_within
from podling.deploy.reading.dockerfile import Copy, Stage

PLACEMENTS_MAX: Final = 2000
OF_THE_SYSTEM: Final = frozenset(
    {"/", "/bin", "/etc", "/lib", "/run", "/sbin", "/tmp", "/usr", "/var"}
    | {"/usr/bin", "/usr/lib", "/usr/local", "/usr/local/bin", "/usr/local/lib"}
)
"""The directories that packed code needs from the machine, so that nothing may cover them."""


class Placement(NamedTuple):
    source: str
    """A path in the context, which itself is `.`."""
    target: str


def joined(folder: str, path: str) -> str:
    return posixpath.normpath(posixpath.join(folder, path))


class Placements:
    """Raises ValueError."""

    def __init__(self, context: Path, stage: Stage) -> None:
        self._context = context
        self._of_stages: dict[int, list[Placement]] = {}
        self.all = self._of(stage)

    def code_at(self, workdir: str) -> str:
        """Return where most of the context lies as it does in the folder."""
        votes = Counter[str]()
        for source, target in reversed(self.all):
            if source == ".":
                votes[target] += PLACEMENTS_MAX
            elif target.endswith(f"/{source}"):
                root = target.removesuffix(f"/{source}")
                votes[root] += bool(root and workdir) and is_within(workdir, root)
        likely = [*(each for each, count in votes.most_common() if count), workdir or APP]
        return likely[0] if likely[0] not in OF_THE_SYSTEM else APP

    def made(self, stage: Stage) -> dict[str, str | None]:
        """Return what the stage takes from others, each with the path for it in the folder."""
        return {
            pattern: self._found(joined("/", pattern), self._of(each.origin))
            for each in stage.copies
            for pattern in each.sources
            if each.origin is not None
        }

    def source_of(self, path: str) -> str | None:
        """Return the file of the context that lies at this path of the image."""
        return self._found(path, self.all)

    def _found(self, path: str, placements: Sequence[Placement]) -> str | None:
        sources = _sources(path, placements)
        return next((each for each in sources if os.path.exists(self._context / each)), None)

    def _of(self, stage: Stage) -> list[Placement]:
        if id(stage) not in self._of_stages:
            found = [
                it
                for each in stage.copies
                for one in each.sources
                for it in self._copied(each, one)
            ]
            if len(found) > PLACEMENTS_MAX:
                raise ValueError(f"it copies more than {PLACEMENTS_MAX} paths")
            self._of_stages[id(stage)] = found
        return self._of_stages[id(stage)]

    def _copied(self, copy: Copy, pattern: str) -> Iterator[Placement]:
        if copy.origin is None:
            inside = joined("/", pattern).lstrip("/") or "."
            sources = sorted(glob.glob(inside, root_dir=self._context, include_hidden=True))
        else:
            inner, path = self._of(copy.origin), joined("/", pattern)
            sources = [*filter(None, [self._found(path, inner)])]
            for source, target in inner:
                if target != path and is_within(target, path):
                    yield Placement(source, joined(copy.target, posixpath.relpath(target, path)))
        for source in sources:
            is_into = copy.target.endswith("/") or copy.target in OF_THE_SYSTEM
            name = (
                posixpath.basename(source)
                if is_into and not os.path.isdir(self._context / source)
                else ""
            )
            yield Placement(source, joined(copy.target or "/", name))


def _sources(path: str, placements: Sequence[Placement]) -> Iterator[str]:
    for source, target in reversed(placements):
        if is_within(path, target):
            yield joined(source, posixpath.relpath(path, target))
