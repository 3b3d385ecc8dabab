"""Finds the path in the image to which a Dockerfile's `COPY`s put each file of its
build context.
"""

import glob
import os
import posixpath
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from podling.deploy.model import APP, is_within
from podling.deploy.reading.dockerfile import Copy, Stage

TARGETS_MAX: Final = 2000
OF_THE_SYSTEM: Final = frozenset(
    {"/", "/bin", "/etc", "/lib", "/run", "/sbin", "/tmp", "/usr", "/var"}
    | {"/usr/bin", "/usr/lib", "/usr/local", "/usr/local/bin", "/usr/local/lib"}
)
"""The system directories that a container with packed code gets from the node. No mount may hide
them.
"""


class CopyTarget(NamedTuple):
    source: str
    """A path relative to the build context, or `.` for the whole context."""
    target: str


def joined(folder: str, path: str) -> str:
    return posixpath.normpath(posixpath.join(folder, path))


class CopyTargets:
    """The source and target of everything that a Dockerfile's stage copies from its build context.

    The constructor raises ValueError if there are too many.
    """

    def __init__(self, context: Path, stage: Stage) -> None:
        self._context = context
        self._of_stages: dict[int, list[CopyTarget]] = {}
        self.all = self._of(stage)

    def code_at(self, workdir: str) -> str:
        """Return the directory in the image to which the Dockerfile copies most of the build
        context.
        """
        votes = Counter[str]()
        for source, target in reversed(self.all):
            if source == ".":
                votes[target] += TARGETS_MAX
            elif target.endswith(f"/{source}"):
                root = target.removesuffix(f"/{source}")
                is_likely = bool(root and workdir) and is_within(workdir, root)
                votes[root] += 1 if is_likely else 0
        likely = [*(each for each, count in votes.most_common() if count), workdir or APP]
        return likely[0] if likely[0] not in OF_THE_SYSTEM else APP

    def made(self, stage: Stage) -> dict[str, str | None]:
        """Return the source path of each `COPY --from` in the stage, with the file of the build
        context that it originally came from, or None if it did not come from there.
        """
        return {
            pattern: self._found(joined("/", pattern), self._of(each.origin))
            for each in stage.copies
            for pattern in each.sources
            if each.origin is not None
        }

    def source_in(self, stage: Stage, path: str) -> str | None:
        """Return the file of the build context that is at this path in a stage, or None."""
        return self._found(path, self._of(stage))

    def place_in(self, stage: Stage, path: str) -> str | None:
        """Return the path in the build context that corresponds to a path in a stage, even if no
        such file exists. It is None outside the folders that the stage copies.
        """
        targets = self._of(stage)
        manifests = (it for it in targets if posixpath.basename(it.source) == "package.json")
        folders = [CopyTarget(*(joined(each, "..") for each in it)) for it in manifests]
        return next(_sources(path, [*folders, *targets]), None)

    def source_of(self, path: str) -> str | None:
        """Return the file of the build context that is copied to this path of the
        image, or None.
        """
        return self._found(path, self.all)

    def _found(self, path: str, targets: Sequence[CopyTarget]) -> str | None:
        sources = _sources(path, targets)
        return next((each for each in sources if os.path.exists(self._context / each)), None)

    def _of(self, stage: Stage) -> list[CopyTarget]:
        if id(stage) not in self._of_stages:
            found = [
                it
                for each in stage.copies
                for one in each.sources
                for it in self._copied(each, one)
            ]
            if len(found) > TARGETS_MAX:
                raise ValueError(f"the Dockerfile copies more than {TARGETS_MAX} paths")
            self._of_stages[id(stage)] = found
        return self._of_stages[id(stage)]

    def _copied(self, copy: Copy, pattern: str) -> Iterator[CopyTarget]:
        if copy.origin is None:
            inside = joined("/", pattern).lstrip("/") or "."
            sources = sorted(glob.glob(inside, root_dir=self._context, include_hidden=True))
        else:
            inner, path = self._of(copy.origin), joined("/", pattern)
            found = self._found(path, inner)
            sources = [found] if found else []
            for source, target in inner:
                if target != path and is_within(target, path):
                    yield CopyTarget(source, joined(copy.target, posixpath.relpath(target, path)))
        for source in sources:
            is_into = copy.target.endswith("/") or copy.target in OF_THE_SYSTEM
            name = (
                posixpath.basename(source)
                if is_into and not os.path.isdir(self._context / source)
                else ""
            )
            yield CopyTarget(source, joined(copy.target or "/", name))


def _sources(path: str, targets: Sequence[CopyTarget]) -> Iterator[str]:
    for source, target in reversed(targets):
        if is_within(path, target):
            yield joined(source, posixpath.relpath(path, target))
