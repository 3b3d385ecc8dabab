"""Decides which paths of a volume must be examined, and whether any has changed since."""

import re
from typing import Final

from podling.operate.volumes.capture.difference import Difference
from podling.operate.volumes.capture.journal import ADDED, CLOSED, LIST, MODIFIED, REMOVED
from podling.operate.volumes.capture.open_files import INODE_MASK, OpenFiles

_UNNAMED: Final = re.compile(rb"(?:.*/)?#(\d{1,20})", re.DOTALL)
"""How the journal names a file that was opened with O_TMPFILE, even after it was linked."""


class Tracker:
    """Fills the pending paths of a `Difference`, from its journal and from what that cannot see."""

    def __init__(self, difference: Difference) -> None:
        self._difference = difference
        self._suspects: set[int] = set()
        """The inodes that were open for writing at any time since the last `queue_suspects`."""
        self._reported: set[bytes] = set()
        """The paths whose writers have shown since then that they raise events."""

    def note(self, opened: OpenFiles) -> None:
        self._difference.opened = opened
        self._suspects |= opened.writable

    def mapped(self) -> list[bytes]:
        """Return the paths whose changes show neither in the journal nor in their stamps."""
        index, opened = self._difference.index, self._difference.opened
        if not opened.is_complete:
            return index.paths(None)
        return [path for inode in opened.mapped for path in index.paths(inode)]

    def queue_suspects(self) -> None:
        """Queue all paths that may have changed without an event."""
        difference = self._difference
        difference.queue([*difference.unproven, *self._open_paths(), *self.mapped()])
        difference.queue(difference.journal.unwatched, LIST)
        difference.unproven.clear()
        self._suspects, self._reported = set(difference.opened.writable), set()

    def read_journal(self) -> bool:
        """Queue the paths that the journal names, and return whether any is pending."""
        difference = self._difference
        events = difference.journal.take()
        # A write under a name that is gone can have changed a file that has another one.
        if any(not events.get(path, 0) & REMOVED for path in difference.missing):
            difference.queue([b""], LIST)
        difference.missing.clear()
        for path, kinds in events.items():
            paths = [path]
            if b"#" in path and (unnamed := _UNNAMED.fullmatch(path)):
                paths = difference.index.paths(int(unnamed[1]) & INODE_MASK)
                if kinds & (ADDED | REMOVED) or difference.index.name(path):
                    paths.append(path)
            for each in paths:
                if kinds != CLOSED or not difference.is_unchanged(each, needs_proof=True):
                    difference.queue([each], kinds)
                if kinds & (MODIFIED | ADDED):
                    self._reported.add(each)
        return bool(difference.pending)

    def confirm(self, *, is_paused: bool) -> bool:
        """After the journal was found empty, return whether nothing that it cannot see had changed
        by then. Queue what may have.
        """
        difference = self._difference
        suspects = self._open_paths()
        for folder in difference.journal.unwatched:
            suspects += [folder, *difference.index.children(folder)]
        changed, unproven = [], []
        for path in suspects:
            if not difference.is_unchanged(path, needs_proof=True):
                name = difference.index.name(path)
                if not (is_paused or path in self._reported or (name and name.stamp & 1)):
                    unproven.append(path)
                elif not difference.is_unchanged(path, needs_proof=False):
                    changed.append(path)
        self.read_journal()
        # A change with a later event came after the moment.
        doubts = [*unproven, *(path for path in changed if path not in difference.pending)]
        difference.queue(doubts)
        if doubts:
            difference.queue(difference.journal.unwatched, LIST)
        return not doubts

    def _open_paths(self) -> list[bytes]:
        return [path for inode in self._suspects for path in self._difference.index.paths(inode)]
