"""The directory with the kept logs of one project on one node. Calls block, and raise OSError.

    NUMBER_SERVICE.log               a hard link to a CRI log file
    NUMBER.json                      its `Origin`
    NUMBER_FIRST_LAST_SERVICE.zst    both of them, once the kubelet has deleted that file
    NUMBER_LAST_REASON.dropped       an empty file in place of the newest one that is gone

Numbers rise in the order in which the files were linked. FIRST and LAST are the times of lines.
This is format 1.
"""

import contextlib
import os
import threading
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

FORMAT: Final = 1
PLAIN, PACKED, DROPPED = "log", "zst", "dropped"
AGE, BUDGET, DISK = "age", "budget", "disk"
"""The reasons for which a file is dropped."""


class Origin(msgspec.Struct, frozen=True):
    """The pod that has written a file."""

    service: str
    pod: str = ""
    uid: str = ""
    created: float = 0.0
    fingerprint: str = ""
    format: int = FORMAT


class Entry(NamedTuple):
    number: int
    kind: str
    name: str
    subject: str
    """The service, or the reason of a drop."""
    first: str = ""
    last: str = ""


class Shelf:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.lock = threading.Lock()
        """Held to remove files, and to list them, since a listing may miss a file that changes
        its name meanwhile.
        """

    def entries(self) -> list[Entry]:
        try:
            return [*filter(None, map(_entry, os.listdir(self.folder)))]
        except FileNotFoundError:
            return []

    def link(self, log: Path, number: int, origin: Origin) -> None:
        self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        os.link(log, self.folder / f"{number}_{origin.service}.{PLAIN}", follow_symlinks=False)
        with contextlib.suppress(OSError):  # On a full disk, the lines only lack their pod's name.
            self._origin_file(number).write_bytes(msgspec.json.encode(origin))

    def origin(self, plain: Entry) -> Origin:
        try:
            return msgspec.json.decode(self._origin_file(plain.number).read_bytes(), type=Origin)
        except OSError, msgspec.DecodeError:
            return Origin(plain.subject)

    def packed_path(self, plain: Entry, first: str, last: str) -> Path:
        return self.folder / f"{plain.number}_{first}_{last}_{plain.subject}.{PACKED}"

    def remove(self, entry: Entry) -> None:
        with self.lock:
            if entry.kind == PLAIN:
                self._origin_file(entry.number).unlink(missing_ok=True)
            (self.folder / entry.name).unlink(missing_ok=True)

    def note_drop(self, number: int, last: str, reason: str) -> None:
        """Record that lines up to the time `last` are missing, unless later ones are."""
        path = self.folder / f"{number}_{last}_{reason}.{DROPPED}"
        with self.lock:
            earlier = next((each for each in self.entries() if each.kind == DROPPED), None)
            if earlier is None:
                self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
                path.touch()
            elif earlier.last < last:
                (self.folder / earlier.name).rename(path)

    def _origin_file(self, number: int) -> Path:
        return self.folder / f"{number}.json"


def _entry(name: str) -> Entry | None:
    stem, _, kind = name.rpartition(".")
    number, _, rest = stem.partition("_")
    if not number.isdecimal():
        return None
    if kind == PLAIN:
        return Entry(int(number), kind, name, rest)
    match kind, rest.split("_", 2):
        case "zst", [first, last, service]:
            return Entry(int(number), kind, name, service, first, last)
        case "dropped", [last, reason]:
            return Entry(int(number), kind, name, reason, last=last)
    return None
