"""What a build has added to a project's files, changed in them, or removed from them."""

import json
from collections.abc import Callable, Iterable, Iterator
from functools import cached_property
from pathlib import Path

from podling.deploy.packing import whole_folders
from podling.deploy.packing.packed_files import Entry
from podling.node.runtime.packed_label import APP


class BuiltFiles:
    """A build's result in the directory `home`. Methods raise OSError and ValueError."""

    def __init__(self, home: Path) -> None:
        self.folder = home / "files"
        """The new and changed files, at their paths in the project."""
        self._removed_list = home / "removed.json"

    def save(self, removed: Iterable[str]) -> None:
        self.folder.mkdir(exist_ok=True)
        self._removed_list.write_text(json.dumps(sorted(removed)))

    @cached_property
    def entries(self) -> list[Entry]:
        found = whole_folders.entries(str(self.folder), [])
        return [it._replace(mode=None, time=None) for it in found if it.status or it.link]

    def over(self, entries: Iterable[Entry], is_here: Callable[[str], bool]) -> Iterator[Entry]:
        """Yield a layer's `entries` as the build has left them.

        `is_here` says whether a path of the image belongs to this layer. It is called only after
        the last of `entries`.
        """
        replaced = {each.name for each in self.entries}
        replaced.update(f"{APP}/{each}" for each in json.loads(self._removed_list.read_bytes()))
        yield from (each for each in entries if each.name not in replaced)
        yield from (each for each in self.entries if is_here(each.name))
