"""Brings the copies of a group of volumes to one moment, without a pause if that is possible.

A *round* reads what the journals name. If they are empty after it, and nothing has changed that
they cannot see, then the copies equal the volumes: that is a moment. An *attempt* is as many rounds
as are worth their cost. Between attempts the capture rests, and if none has succeeded for
`PATIENCE` seconds, it makes one round while the pods are paused.
"""

import contextlib
import math
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Final, Protocol

from podling.aiokit.timing.clock import system_stopwatch
from podling.kube.objects import own_volumes
from podling.operate.volumes.capture import open_files
from podling.operate.volumes.capture.change_stream import ChangeStream
from podling.operate.volumes.capture.difference import Difference
from podling.operate.volumes.capture.journal import LIST, Journal, Watches
from podling.operate.volumes.capture.tracking import Tracker

PATIENCE: Final = 45.0
SHARE: Final = 1 / 12
"""The part of a core that a capture may spend on what it does not send."""
LONGEST_REST: Final = 30.0
"""Only the reading of large files that have hardly changed earns a longer rest, in seconds."""
ATTEMPT_SECONDS: Final = 0.1
"""The CPU time of an attempt, beyond twice that of its first round."""
AUDIT_SECONDS: Final = 300.0
"""The shortest time between two listings that check the journals."""
REHEARSALS: Final = 3
"""A pause begins only after one of so many rounds would have fitted into it."""
MAPPING_POLL: Final = 4.0
_READ_RATE: Final = 2e9


class Writers(Protocol):
    """The processes that may write to the volumes."""

    used: set[str]
    """Volumes that a running pod had at the last call of `processes`, by their directories."""

    def processes(self) -> Iterable[int]: ...

    def paused(
        self, limit: float, check_time: Callable[[], object]
    ) -> AbstractContextManager[Iterable[int]]:
        """Stop them, and yield their IDs.

        The time counts from the first call of `check_time`, which raises once it is up.
        """
        ...


class NoMoment(OSError):
    """The volumes have not stopped changing. The capture can be used again."""


class Stopped(OSError):
    """The capture's work is no longer wanted. The capture can be used again."""


class Capture:
    """Follows some volumes. Call `close` after use. Its methods raise OSError."""

    def __init__(
        self, roots: Sequence[Path], writers: Writers, watches: Watches, boot: str = ""
    ) -> None:
        self.writers = writers
        self.volumes: list[Difference] = []
        with contextlib.ExitStack() as opened:
            for position, root in enumerate(roots):
                self.volumes.append(Difference(position, root, Journal(watches), boot))
                opened.callback(self.volumes[-1].close)
            self.close = opened.pop_all().close
        self._trackers = [Tracker(each) for each in self.volumes]
        self.rest_until = 0.0
        """Before this time on the monotonic clock, a `take` would exceed the capture's share."""
        self.has_processes = False
        self._last = system_stopwatch()
        """When there was last a moment, or a pause was due."""
        self._sent: int | None = None
        """How many changes had been sent by the last moment."""
        self._audit = 0.0

    def audit(self) -> None:
        """Have the next `take` check the journals against a full listing."""
        self._audit = 0.0

    def take(
        self, out: ChangeStream, limit: float, stop: threading.Event, patience: float = PATIENCE
    ) -> float:
        """Send the changes up to a new moment, and return that on the monotonic clock.

        `limit` is the longest pause. Raises NoMoment, and Stopped once `stop` is set.
        """

        def check() -> None:
            if stop.is_set():
                raise Stopped("the copy was cancelled")

        out.check = check
        due = max(self._last + patience, system_stopwatch() + patience / 3)
        while True:
            check()
            self._look(self.writers.processes())
            is_due = system_stopwatch() >= due
            # With a mapped file, an attempt succeeds only if the volumes are idle.
            if is_due or self._sent is None or not self._is_mapped():
                moment = self._paced(lambda: self._attempt(out))
                is_due = system_stopwatch() >= due or (self._sent is None and self._is_mapped())
                if moment is None and is_due:
                    self._last = system_stopwatch()
                    moment = self._paced(lambda: self._take_in_pause(out, limit))
                if moment is not None:
                    break
                for each in self.volumes:
                    each.prune(out)
                out.flush()
                if is_due:
                    raise NoMoment(self._advice(limit))
            rest = MAPPING_POLL if self._is_mapped() else self.rest_until - system_stopwatch()
            stop.wait(min(rest, due - system_stopwatch()))
        for each in self.volumes:
            each.prune(None)
        self._last, self._sent = moment, sum(each.sent for each in self.volumes)
        return moment

    def is_still(self) -> bool:
        """Return whether the journals have named nothing since the last moment."""
        return not any([each.read_journal() for each in self._trackers])  # noqa: C419 (read all)

    def _paced(self, work: Callable[[], float | None]) -> float | None:
        """Do the work, and put off the next by as long as its cost requires."""
        began, used = system_stopwatch(), time.thread_time()
        is_audit = began >= self._audit
        for each in self.volumes:
            each.read_bytes = each.sent_bytes = 0
            each.queue([b""] if is_audit else [], LIST)
        moment = work()
        cost = time.thread_time() - used
        if is_audit:
            self._audit = system_stopwatch() + max(AUDIT_SECONDS, min(cost * 1000, 3600))
            return moment
        read = sum(each.read_bytes for each in self.volumes)
        unchanged = read - sum(each.sent_bytes for each in self.volumes)
        if moment is not None and read:  # New data must be sent anyway.
            cost *= unchanged / read
        cost = min(cost, max(LONGEST_REST * SHARE, unchanged / _READ_RATE))
        self.rest_until = max(self.rest_until, began) + cost / SHARE
        return moment

    def _attempt(self, out: ChangeStream) -> float | None:
        began, deadline = time.thread_time(), math.inf
        self._queue_all()
        while time.thread_time() < deadline:
            if (moment := self._round(out)) is not None:
                return moment if all(each.check_appends(out) for each in self.volumes) else None
            if self._is_mapped():
                break
            deadline = min(deadline, 2 * time.thread_time() - began + ATTEMPT_SECONDS)
        return None

    def _round(self, out: ChangeStream, *, is_paused: bool = False) -> float | None:
        """Examine what is pending, and return the time at the end if that was a moment."""
        for each in self.volumes:
            each.update(out)
        moment = system_stopwatch()
        if not self.is_still():
            return None
        if not is_paused:
            was_mapped = self._is_mapped()
            self._look(self.writers.processes())
            if was_mapped and sum(each.sent for each in self.volumes) == self._sent:
                return moment  # The copies still hold the last moment, and nothing differs.
            if was_mapped or self._is_mapped():
                self._queue_all()
                return None
        confirmed = [each.confirm(is_paused=is_paused) for each in self._trackers]
        return moment if all(confirmed) else None

    def _take_in_pause(self, out: ChangeStream, limit: float) -> float | None:
        if not (limit and self.has_processes):
            return None
        for _ in range(REHEARSALS):
            began = time.thread_time()
            self._look(self.writers.processes())
            self._queue_all()
            for each in self.volumes:
                each.update(out)
            if time.thread_time() - began <= limit:
                break
        else:
            return None
        moment = self._paused_rounds(out, limit)
        return moment if moment and all(each.check_appends(out) for each in self.volumes) else None

    def _paused_rounds(self, out: ChangeStream, limit: float) -> float | None:
        moment = None
        with out.held(limit) as check_time, self.writers.paused(limit, check_time) as pids:
            self._look(pids)
            self._queue_all()
            while (moment := self._round(out, is_paused=True)) is None:
                check_time()
        return moment

    def _queue_all(self) -> None:
        for each in self._trackers:
            each.queue_suspects()
            each.read_journal()

    def _look(self, pids: Iterable[int]) -> None:
        opened = open_files.find(pids)
        self.has_processes = opened.has_processes
        for each in self._trackers:
            each.note(opened)

    def _is_mapped(self) -> bool:
        return any(each.mapped() for each in self._trackers)

    def _advice(self, limit: float) -> str:
        if not self.has_processes:
            return "something other than its pods on this machine keeps changing it"
        problem = f"it changes too much for a pause of {limit:g} s"
        return (
            f"{problem if limit else 'it keeps changing, and its claim forbids a pause'}; "
            "stop its pods, or allow a longer pause with an annotation on its claim, "
            f"such as {own_volumes.MAX_PAUSE}={max(5, limit * 2):g}s"
        )
