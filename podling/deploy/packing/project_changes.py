"""Detects changes to the `podling image map` entries, and edits to the project folders that those
entries run.
"""

import asyncio
import contextlib
import os
from collections.abc import AsyncGenerator, Callable, Collection
from dataclasses import dataclass
from pathlib import Path

from podling.aiokit.text.terminal_text import one_line
from podling.cluster.images import ImageTable
from podling.cluster.layout import Layout
from podling.deploy.packing import own_output
from podling.deploy.packing.restart_loops import SECONDS, RestartLoops
from podling.deploy.packing.source_files import SourceFiles, Stamps
from podling.node.images.mapped_images import MappedImage
from podling.node.runtime import project_files

QUIET_SECONDS = 0.025
"""How long files must stay unchanged before an edit is reported, since a save has several steps."""
BATCH_SECONDS = 0.3
PAUSE_MIN = 0.1
PAUSE_MAX = 5.0
PAUSE_FACTOR = 10
"""The pause between two scans for changed files, as a multiple of a scan's duration. It limits the
CPU usage.
"""

#: Returns the directories and files of this machine that pods can write.
Writable = Callable[[], Collection[Path]]


@dataclass(frozen=True, slots=True)
class Change:
    """A change that restarts the pods of the mapped image `name`. `what` describes
    it for the user.
    """

    name: str
    what: str


class ProjectChanges:
    """Watches the project folders of the `podling image map` entries in `names`, or of all entries
    if `names` is empty.
    """

    def __init__(self, layout: Layout, names: Collection[str], say: Callable[[str], None]) -> None:
        self._table = ImageTable(layout)
        self._cluster = layout.root.resolve()
        self._names = names
        self._say = say

    def projects(self) -> dict[str, MappedImage]:
        return {
            name: image
            for name, image in self._table.items()
            if image.project and (not self._names or name in self._names)
        }

    async def follow(self, writable: Writable = tuple) -> AsyncGenerator[Change]:
        """Yield a `Change` for each edit to a project or its mapping, without end.

        Raises OSError and ImageError.
        """
        known: dict[str, object] | None = None
        watched: dict[str, _Project] = {}
        while True:
            images = self.projects()
            states = {name: _state(image) for name, image in images.items()}
            for name, image in images.items():
                if known is not None and known.get(name, "new") == states[name]:
                    edited = states[name] and await watched[name].edited(writable)
                    if edited and _state(image) == states[name]:
                        yield Change(name, str(edited))
                elif states[name]:
                    watched[name] = _Project(name, image, self._cluster, self._say)
                    if known is not None:
                        yield Change(name, "the mapping")
                else:
                    gone = next(iter(project_files.missing(image)), image.project)
                    self._say(f"{name}: {gone} was moved or deleted; restore it, or map it again")
            known = states
            watched = {name: each for name, each in watched.items() if states.get(name)}
            cost = sum(each.scan_seconds for each in watched.values())
            await asyncio.sleep(min(max(PAUSE_MIN, PAUSE_FACTOR * cost), PAUSE_MAX))


class _Project:
    """Watches one project's files, and ignores changes made by pods or by this command's own
    output.
    """

    def __init__(
        self, name: str, image: MappedImage, cluster: Path, say: Callable[[str], None]
    ) -> None:
        self.scan_seconds = 0.0
        self._name = name
        self._root = Path(image.project)
        self._say = say
        self._said: set[str] = set()
        self._files = SourceFiles(image, cluster, self._tell)
        self._stamps = self._files.scan()
        self._output = own_output.OwnOutput()
        self._loops = RestartLoops()
        self._now = asyncio.get_running_loop().time
        self._tell(f"watching {self._root}")

    async def edited(self, writable: Writable) -> str:
        """Return a short description of the files that have changed since the last call, or ""."""
        before = self._stamps
        await self._scan_until_quiet()
        paths = self._loops.unblocked(self._now())
        if self._stamps != before:
            changed = self._without_output(before)
            paths |= self._without_those_of_pods(changed, before, writable())
        if not paths:
            return ""
        self._loops.restarted = self._now()
        first = one_line(self._relative(min(paths)))
        return f"{first} and {len(paths) - 1} more" if len(paths) > 1 else first

    async def _scan_until_quiet(self) -> None:
        """Scan the files until two scans agree or BATCH_SECONDS have passed.

        A change is always scanned a second time, so that a short-lived temporary file does not
        count.
        """
        end = None
        while True:
            before = self._stamps
            began = self._now()
            self._stamps = self._files.scan()
            self.scan_seconds = self._now() - began
            if self._stamps == before or (end and self._now() > end):
                return
            end = end or self._now() + BATCH_SECONDS
            await asyncio.sleep(QUIET_SECONDS)

    def _without_output(self, before: Stamps) -> set[Path]:
        paths = self._files.edited(before, self._stamps)
        if paths:
            paths -= own_output.piped_files()
        for path in sorted(paths):
            if self._output.is_in(path, before.get(str(path)), self._stamps.get(str(path))):
                self._tell(
                    f"not watching {self._relative(path)}, because this command writes to it"
                )
                paths.remove(path)
        return paths

    def _without_those_of_pods(
        self, paths: set[Path], before: Stamps, writable: Collection[Path]
    ) -> set[Path]:
        for volume in writable:
            inside = {path for path in paths if path.is_relative_to(volume)}
            if inside and not self._root.is_relative_to(volume):
                self._tell(f"not watching {self._relative(volume)}, which is a writable volume")
                paths = paths - inside
        if not any(map(self._root.is_relative_to, writable)):
            return paths
        # A pod may give its file another name each time, so new ones are judged together.
        lasting = before.keys() & self._stamps.keys()
        suspects = {path: path if str(path) in lasting else self._root for path in paths}
        blocked = self._loops.blocked(set(suspects.values()), self._now())
        for path in blocked:
            self._tell(
                f"warning: {self._relative(path)} keeps changing after restarts, and pods can "
                f"write it; it causes no restart until it has been unchanged for {SECONDS:g} s"
            )
        return {path for path in paths if suspects[path] not in blocked}

    def _relative(self, path: Path) -> str:
        return (
            "the project's list of files"
            if path == self._root
            else os.path.relpath(path, self._root)
        )

    def _tell(self, text: str) -> None:
        if text not in self._said:
            self._said.add(text)
            self._say(f"{self._name}: {one_line(text)}")


def _state(image: MappedImage) -> object:
    """Return a value that changes when a `podling image map` entry is edited, or its project's
    directory is replaced.

    The value is None if one of the entry's directories is missing.
    """
    with contextlib.suppress(FileNotFoundError):
        if not project_files.missing(image):
            return tuple(image), vars(image), os.stat(image.project).st_ino
    return None
