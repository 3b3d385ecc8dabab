"""Reports edits to mapped projects, and changes to the mappings themselves."""

import asyncio
import contextlib
import os
from collections.abc import AsyncGenerator, Callable, Collection
from dataclasses import dataclass
from pathlib import Path

import watchfiles

from podling.admin.projects import ignored_files
from podling.cluster.images import ImageTable
from podling.cluster.layout import Layout
from podling.node.images.mapped_images import MappedImage
from podling.node.runtime import project_files

QUIET_MS = 25
"""Changes are collected until there has been none for this long, since a save has several steps."""
LONGEST_BATCH_MS = 300
CHECK_MS = 250
"""The interval at which the mappings and the places of their projects are checked."""

Events = set[tuple[watchfiles.Change, str]]


@dataclass(frozen=True, slots=True)
class Change:
    """A reason to restart the pods of the mapping called `name`."""

    name: str
    what: str


class ProjectChanges:
    """Watches the projects of the named mappings, or of all if there are no names."""

    def __init__(self, layout: Layout, names: Collection[str], say: Callable[[str], None]) -> None:
        self._table = ImageTable(layout)
        self._names = names
        self._say = say
        self._is_source = watchfiles.DefaultFilter()
        # Each restart writes to these, which must not cause the next one.
        self._own_files = [layout.root.resolve(), Path("/proc/self/fd/1").resolve()]

    def projects(self) -> dict[str, MappedImage]:
        return {
            name: image
            for name, image in self._table.items()
            if image.project and (not self._names or name in self._names)
        }

    async def follow(self) -> AsyncGenerator[Change, None]:
        """Yield the changes for as long as the caller asks. Raises OSError and ImageError."""
        known: dict[str, object] | None = None
        while True:
            images = self.projects()
            states = _states(images)
            present = {name: image for name, image in images.items() if states[name]}
            async with contextlib.aclosing(_events(present.values())) as batches:
                async for events in batches:
                    if _states(self.projects()) != states:
                        break
                    # The first batch, which may be empty, shows that the files are being watched.
                    for name, image in images.items():
                        if known is None or known.get(name, "new") != states[name]:
                            self._announce(name, image)
                            if known is not None and name in present:
                                yield Change(name, "the mapping")
                        if name in present and (edited := self._edited(image, events)):
                            yield Change(name, edited)
                    known = states

    def _announce(self, name: str, image: MappedImage) -> None:
        if gone := project_files.missing(image):
            self._say(f"{name}: {gone[0]} was moved or deleted; restore it, or map it again")
        else:
            self._say(f"{name}: watching {image.project}")

    def _edited(self, image: MappedImage, events: Events) -> str:
        """Name the files of a project that have changed, or return an empty string."""
        project = Path(image.project)
        venvs = [Path(image.venv)] if project in Path(image.venv).parents else []
        paths = set()
        for change, text in events:
            path = Path(text)
            is_temporary = (watchfiles.Change.added, text) in events and not os.path.lexists(path)
            if (
                project in path.parents
                and not is_temporary
                and not any(map(path.is_relative_to, (*self._own_files, *venvs)))
                and self._is_source(change, str(path.relative_to(project)))
            ):
                paths.add(path)
        if not paths or not (edited := ignored_files.without_ignored(project, paths)):
            return ""
        first = str(min(edited).relative_to(project))
        return f"{first} and {len(edited) - 1} more" if len(edited) > 1 else first


def _states(images: dict[str, MappedImage]) -> dict[str, object]:
    """Return what identifies each mapping and its directories; None if one of those is missing."""
    states: dict[str, object] = dict.fromkeys(images)
    for name, image in images.items():
        with contextlib.suppress(FileNotFoundError):
            if not project_files.missing(image):
                states[name] = (tuple(image), vars(image), os.stat(image.project).st_ino)
    return states


async def _events(images: Collection[MappedImage]) -> AsyncGenerator[Events, None]:
    """Yield batches of file events, and an empty one whenever nothing has happened for a while.

    Ends if a project is deleted, because a new directory in its place would not be watched.
    """
    projects = {image.project for image in images}
    while not projects:
        yield set()
        await asyncio.sleep(CHECK_MS / 1000)
    with contextlib.suppress(FileNotFoundError):
        async for events in watchfiles.awatch(
            *projects,
            watch_filter=None,
            step=QUIET_MS,
            debounce=LONGEST_BATCH_MS,
            rust_timeout=CHECK_MS,
            yield_on_timeout=True,
            ignore_permission_denied=True,
        ):
            yield events
            if any((watchfiles.Change.deleted, project) in events for project in projects):
                return
