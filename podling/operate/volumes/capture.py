"""One moment of a group of volumes, as a power cut would leave them, taken while their pods run.

    capture = Capture(folders, spool, writers, limit)
    capture.take()
    for record in capture.records(folder): ...

Each round pauses the writers and lists the files. If the changed ones can be read within the limit,
that ends the capture. Otherwise they are read while the writers run, and the next round has less
to do. Times are trusted only if they were noted in a pause, because a long `write` sets them first.

A later `take` reads only the files that may have changed, and writes only the blocks that have.
`Moment` does this for any kind of copy, such as one that is on another machine.
"""

import abc
import contextlib
import errno
import itertools
import math
import os
import stat
import time
from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Protocol

from podling.kube.objects import own_volumes
from podling.operate.volumes.records import Begin, End, Entry, Record
from podling.operate.volumes.spool import Copy
from podling.operate.volumes.trees import Found, Tree

ROUNDS: Final = 6
FILE_BYTES: Final = 100_000
"""Opening a file and its copy takes about as long as reading this much."""
FIRST_RATE: Final = 100e6
"""The bytes per second that are assumed until some have been read."""
FIRST_SECONDS: Final = 0.25
"""More reading than this is first done while the writers run, whatever the limit."""

type Listing = dict[str, list[Found]]
type Changed = tuple[str, Found, bool]
"""A volume, a file in it, and whether that file's times will show its next change."""


class Writers(Protocol):
    """The processes that may write to the volumes."""

    def are_running(self) -> bool: ...

    def paused(self, check_time: Callable[[], object]) -> AbstractContextManager[set[int] | None]:
        """Stop them, and yield the inodes that they have mapped shared, or None if unknown.

        The time counts from the first call of `check_time`, which raises once it is up.
        """
        ...


class Updated(Protocol):
    """The copy of one file; see `spool.Copy`."""

    def update(self, source: int, size: int) -> Generator[int | None]: ...

    def remove(self) -> None: ...


class _TooLong(Exception):
    """The pause has reached its limit."""


@dataclass(slots=True)
class Kept[C]:
    copy: C
    stamp: tuple[int, int, int] | None = None
    """The size and times that prove the copy to be current, if any can."""
    skipped: int = 0
    """The bytes that the last update did not have to read, thanks to holes or a reflink."""


class Moment[C: Updated](abc.ABC):
    """Keeps a copy of each file of some volumes. It must be closed, and raises OSError."""

    def __init__(self, folders: Mapping[str, Path], writers: Writers, limit: float) -> None:
        """`limit` is the longest pause."""
        self._writers, self._limit = writers, limit
        with contextlib.ExitStack() as opened:
            self._trees = {
                name: opened.enter_context(contextlib.closing(Tree(path)))
                for name, path in folders.items()
            }
            self.close = opened.pop_all().close
        self._kept: dict[tuple[str, tuple[int, int]], Kept[C]] = {}
        self._listing: Listing = {}
        self._rate = FIRST_RATE
        self._deadline: float | None = math.inf
        """None until the pause begins, because it may have to wait for that of another capture."""
        self.moment = 0.0
        """When the volumes were equal to the copies, on the monotonic clock."""

    @abc.abstractmethod
    def _new_copy(self, folder: str) -> C: ...

    def take(self) -> None:
        """Bring the copies to one moment."""
        problem = f"it has too many files, or too much changes, for a pause of {self._limit:g} s"
        for most in (FIRST_SECONDS, *[math.inf] * (ROUNDS - 1)):
            pause: AbstractContextManager[set[int] | None] = contextlib.nullcontext(set())
            self._deadline, listing_time = math.inf, 0.0
            if self._writers.are_running():
                began = _now()
                self._list()
                if (listing_time := _now() - began) * 2 > self._limit:
                    continue  # It may be faster now that the directories are cached.
                pause = self._writers.paused(self._check_time)
                self._deadline = None
            changed: list[Changed] = []
            with contextlib.suppress(_TooLong), pause as mapped:
                self.moment = _now()
                self._listing = self._list()
                changed = self._changed(mapped)
                needed, left = self._predict(changed), self._check_time()
                if left == math.inf or needed < min(most, left - listing_time):
                    # The second listing notices writers that were not paused, such as a new exec.
                    if self._read(changed) and self._list() == self._listing:
                        return
                    problem = "something other than its pods on this machine keeps changing it"
            self._deadline = math.inf
            self._drop_deleted()
            self._read(changed)
        raise OSError(
            f"{problem}; stop its pods, or allow a longer pause with an annotation on its claim, "
            f"such as {own_volumes.MAX_PAUSE}={max(5, self._limit * 2):g}s"
        )

    def _check_time(self) -> float:
        """Return the seconds that the pause has left."""
        if self._deadline is None:
            self._deadline = _now() + self._limit
        if (left := self._deadline - _now()) < 0:
            raise _TooLong
        return left

    def _list(self) -> Listing:
        listing: Listing = {name: [] for name in self._trees}
        for name, tree in self._trees.items():
            for found in tree.walk():
                listing[name].append(found)
                self._check_time()
        return listing

    def _changed(self, mapped: set[int] | None) -> list[Changed]:
        changed, now = {}, time.clock_gettime_ns(time.CLOCK_REALTIME)
        for name, listed in self._listing.items():
            for found in listed:
                kept = self._kept.get((name, found.identity))
                if stat.S_ISREG(found.mode):
                    is_mapped = mapped is None or found.identity[1] in mapped
                    if is_mapped or kept is None or kept.stamp != _stamp(found):
                        is_telling = not is_mapped and is_settled(found, now)
                        changed[name, found.identity] = name, found, is_telling
        return list(changed.values())

    def _predict(self, changed: list[Changed]) -> float:
        size = FILE_BYTES * len(changed)
        for name, found, _ in changed:
            kept = self._kept.get((name, found.identity))
            size += max(0, found.size - (kept.skipped if kept else 0))
        return size / self._rate

    def _read(self, changed: list[Changed]) -> bool:
        """Update the copies, and return whether all files were still there."""
        is_complete, size, seconds = True, 0, 0.0
        for name, found, is_telling in changed:
            if (kept := self._kept.get((name, found.identity))) is None:
                kept = self._kept[name, found.identity] = Kept(self._new_copy(name))
            if kept.stamp == _stamp(found) and is_telling:
                continue  # The pause ended after this one.
            kept.stamp, began = None, _now()
            with self._opened(name, found) as source:
                if source is None:
                    is_complete = False
                    continue
                size, skipped = size + FILE_BYTES, found.size
                with contextlib.closing(kept.copy.update(source, found.size)) as steps:
                    for count in steps:
                        if count is not None:  # Few blocks are written in the last round.
                            size, seconds = size + count, seconds + _now() - began
                            skipped -= count
                        self._check_time()
                        began = _now()
            kept.stamp, kept.skipped = _stamp(found) if is_telling else None, skipped
            self._check_time()
        if seconds:
            self._rate = max(size / seconds, FIRST_RATE)
        return is_complete

    @contextlib.contextmanager
    def _opened(self, name: str, found: Found) -> Iterator[int | None]:
        """Yield a descriptor of a listed file, or None if its name now leads elsewhere."""
        try:
            source = self._trees[name].open(found.path, os.O_RDONLY)
        except OSError as error:
            if error.errno not in (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.ENXIO):
                raise
            yield None
            return
        try:
            status = os.fstat(source)
            is_same = (status.st_dev, status.st_ino) == found.identity
            yield source if is_same and stat.S_ISREG(status.st_mode) else None
        finally:
            os.close(source)

    def _drop_deleted(self) -> None:
        listed = {(name, found.identity) for name, each in self._listing.items() for found in each}
        for key in self._kept.keys() - listed:
            self._kept.pop(key).copy.remove()


class Capture(Moment[Copy]):
    """A moment whose copies are files on this machine."""

    def __init__(
        self, folders: Mapping[str, Path], spool: Path, writers: Writers, limit: float
    ) -> None:
        """`spool` is an empty directory that pods cannot see."""
        super().__init__(folders, writers, limit)
        self._paths = (f"{spool}/{number}" for number in itertools.count())

    def _new_copy(self, folder: str) -> Copy:
        return Copy(next(self._paths))

    def records(self, folder: str) -> Iterator[Record]:
        """Yield a volume as it was at the last `take`."""
        files = {each.identity for each in self._listing[folder] if stat.S_ISREG(each.mode)}
        yield Begin(folder, sum(self._kept[folder, each].copy.stored_bytes() for each in files))
        # An ordinary user's pods have only that user's ID, whichever number they see for it.
        has_ids = os.geteuid() == 0
        first: dict[tuple[int, int], bytes] = {}
        for found in self._listing[folder]:
            uid, gid = (found.uid, found.gid) if has_ids else (0, 0)
            head = found.path, found.mode, uid, gid, found.modified
            if not stat.S_ISREG(found.mode):
                yield Entry(*head, link=found.link)
            elif (earlier := first.setdefault(found.identity, found.path)) != found.path:
                yield Entry(*head, link=earlier)
            else:
                yield Entry(*head, found.size)
                yield from self._kept[folder, found.identity].copy.blocks()
        yield End()


def is_settled(found: Found, now: int) -> bool:
    """Whether a change after `now` will show. Two within one tick of the clock get one time."""
    return found.changed < now - (20_000_000 if found.changed % 1_000_000_000 else 2_000_000_000)


def _stamp(found: Found) -> tuple[int, int, int]:
    return found.size, found.modified, found.changed


def _now() -> float:
    return time.clock_gettime(time.CLOCK_MONOTONIC)
