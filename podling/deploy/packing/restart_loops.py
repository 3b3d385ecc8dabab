"""Ends the loop in which each restart makes a pod write the file that causes the next. Pure."""

import math
from collections import Counter
from collections.abc import Collection
from pathlib import Path

SECONDS = 10.0
"""A change this soon after a restart, or after the same file's last change, may be a pod's."""
ROUNDS = 3


class RestartLoops:
    """Judges the files that pods can write. The file system does not say who has changed one.

    A file is trusted until it has changed `ROUNDS` times in a row, each time within `SECONDS`. Then
    it is held. Since a person may save that quickly too, it causes one more restart when it has
    come to rest. If it changes again right after that, it is a pod's, and causes no more. A change
    after a quiet time makes it trusted again.
    """

    def __init__(self) -> None:
        self.restarted = -math.inf
        """The time of the last restart."""
        self._changed: dict[Path, float] = {}
        self._rounds: Counter[Path] = Counter()

    def held(self, paths: Collection[Path], now: float) -> set[Path]:
        """Take note of changes, and return those that must cause no restart now."""
        for path in paths:
            if now - max(self.restarted, self._changed.get(path, -math.inf)) > SECONDS:
                self._rounds[path] = 0
            elif self._rounds[path] < ROUNDS:
                self._rounds[path] += 1
            self._changed[path] = now
        return {path for path in paths if self._rounds[path] >= ROUNDS}

    def released(self, now: float) -> set[Path]:
        """Return the held files whose last restart is due."""
        due = {
            path
            for path, rounds in self._rounds.items()
            if rounds == ROUNDS and now - self._changed[path] > SECONDS
        }
        self._rounds.update(due)
        return due
