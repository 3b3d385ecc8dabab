"""Stops the endless restarts that occur if a pod writes to a watched file at each start. Pure."""

import math
from collections import Counter
from collections.abc import Collection
from pathlib import Path

SECONDS = 10.0
"""If a file changes within this many seconds of a pod's restart or of its own last change, the pod
may have written it.
"""
ROUNDS = 3


class RestartLoops:
    """Decides which changes to files that pods can write should restart those pods.

    The file system does not say who has changed a file. So a file causes restarts until it has
    changed `ROUNDS` times in a row, each time within `SECONDS`. Then it is blocked. Since a person
    may save that quickly too, it causes one more restart once it has stopped changing. If it
    changes again right after that, a pod is writing it, and it stays blocked. A change after a
    quiet period unblocks it.
    """

    def __init__(self) -> None:
        self.restarted = -math.inf
        """The time of the last restart."""
        self._changed: dict[Path, float] = {}
        self._rounds: Counter[Path] = Counter()

    def blocked(self, paths: Collection[Path], now: float) -> set[Path]:
        """Record that these files have changed, and return those that must not
        cause a restart now.
        """
        for path in paths:
            if now - max(self.restarted, self._changed.get(path, -math.inf)) > SECONDS:
                self._rounds[path] = 0
            elif self._rounds[path] < ROUNDS:
                self._rounds[path] += 1
            self._changed[path] = now
        return {path for path in paths if self._rounds[path] >= ROUNDS}

    def unblocked(self, now: float) -> set[Path]:
        """Return the files that were ignored for changing too often, but have now stopped changing,
        and so cause one more restart.
        """
        due = {
            path
            for path, rounds in self._rounds.items()
            if rounds == ROUNDS and now - self._changed[path] > SECONDS
        }
        self._rounds.update(due)
        return due
