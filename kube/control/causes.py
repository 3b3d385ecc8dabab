"""Remembers which changes have set off a piece of work, while somebody wants to know.

An informer notes the revision that it is announcing, `KeyCauses` keeps it with each key that is
enqueued meanwhile, and the task that works on the key has it in `current`. An API server in the
same process reads that when the task writes.
"""

import contextlib
from collections.abc import Iterator
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Final, NamedTuple

REVISIONS_MAX: Final = 8
"""The most changes that are kept for one key: the first ones, and the last."""


class Cause(NamedTuple):
    """Who is working, and why."""

    worker: str
    revisions: tuple[int, ...]
    """The changes that enqueued the work, oldest first. There are none if a timer did."""


@dataclass(slots=True)
class Recording:
    """The switch for the whole process. Check `listeners` before any other use of this module."""

    listeners: int = 0
    announced: int = 0
    """The revision of which an informer is notifying its subscribers right now, or 0."""


recording: Final = Recording()
current: Final[ContextVar[Cause | None]] = ContextVar("cause", default=None)


class KeyCauses(dict[str, tuple[int, ...]]):
    """The revisions that have enqueued each waiting key."""

    def note(self, key: str) -> None:
        """Attribute a key to the change being announced, or else to the work that enqueues it."""
        cause = current.get()
        revisions = (recording.announced,) if recording.announced else cause and cause.revisions
        if revisions:
            known = sorted({*self.get(key, ()), *revisions})
            self[key] = (*known[:-1][: REVISIONS_MAX - 1], known[-1])

    @contextlib.contextmanager
    def working(self, worker: str, key: str) -> Iterator[None]:
        """Make the key's causes those of this task, and of the tasks that it starts meanwhile."""
        token = current.set(Cause(worker, self.pop(key, ())))
        try:
            yield
        finally:
            current.reset(token)
