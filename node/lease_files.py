"""The files that subject the pods of a volume's directory to a lease.

The file of DRIVER/NODE/NAME is VOLUMES/.leases.1/DRIVER/NODE/NAME. It is one disk block, which is
changed in place, so that a full disk prevents nothing but a new lease.

Deadlines are never written to the disk. Each is the length of a lock on that file, in milliseconds
of CLOCK_BOOTTIME, so it needs no room, waits for no other write, and ends with its process. The
agent's lock says until when the lease was renewed. The lock of the *fence*, which is the process
that kills the pods, says when it will do that.
"""

import contextlib
import enum
import fcntl
import json
import os
import signal
import struct
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple, Self

FOLDER: Final = ".leases.1"
START_SECONDS: Final = 1.0
"""For how long a lease must still be valid when a container starts."""
NEW_SECONDS: Final = 5.0
"""For how long after its beginning no lease can have expired, because every one lasts longer."""
_BLOCK: Final = 512
_FENCE, _AGENT = 0, 1 << 50
"""The offsets at which the two locks begin."""
_FLOCK: Final = struct.Struct("hhqqi4x")
_BOOTTIME: Final = 7
_OFD_GETLK, _OFD_SETLK = 36, 37


class Stage(enum.StrEnum):
    HELD = "held"
    SURRENDERED = "surrendered"
    """It is never renewed again."""
    LEAVING = "leaving"
    """Like ALONE, but the volume is still being prepared for that, so no container may start."""
    ALONE = "alone"
    """The user has confirmed that the other machines are off, so the pods run without renewals."""


class Held(NamedTuple):
    term: str = ""
    grantor: str = ""
    seconds: float = 0.0
    epoch: int = 0
    """The volume's epoch when the lease began."""
    stage: Stage = Stage.SURRENDERED

    def encoded(self) -> bytes:
        return json.dumps(self._asdict()).encode().ljust(_BLOCK)


class Claim(NamedTuple):
    """What a lock says."""

    deadline: float
    pid: int


def now() -> float:
    """Return the time of the deadlines, which also passes while the machine is suspended."""
    return time.clock_gettime(_BOOTTIME)


def path_of(volumes: Path, folder: str) -> Path:
    return volumes / FOLDER / folder


def folders(volumes: Path) -> list[str]:
    """Return the relative paths of the volume directories that have a lease."""
    root = volumes / FOLDER
    return sorted(str(each.relative_to(root)) for each in root.glob("*/*/[!.]*"))


class LeaseFile:
    """An open lease file. Raises OSError, and FileNotFoundError if there is no lease."""

    def __init__(self, volumes: Path, folder: str) -> None:
        path = path_of(volumes, folder)
        try:  # An update of the access time could wait for the file system's journal.
            self._descriptor = os.open(path, os.O_RDWR | getattr(os, "O_NOATIME", 0))
        except PermissionError:
            self._descriptor = os.open(path, os.O_RDWR)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        os.close(self._descriptor)

    def read(self) -> Held:
        """Return the lease. That of a damaged file has no term, and is surrendered."""
        try:
            held = Held(**json.loads(os.pread(self._descriptor, _BLOCK, 0)))
            return held._replace(stage=Stage(held.stage))
        except TypeError, ValueError:
            return Held()

    def enter(self, stage: Stage) -> None:
        """Change the lease's stage. That is on disk on return."""
        os.pwrite(self._descriptor, self.read()._replace(stage=stage).encoded(), 0)
        os.fsync(self._descriptor)

    def is_removed(self) -> bool:
        return os.fstat(self._descriptor).st_nlink == 0

    def fence(self) -> Claim | None:
        """Return the claim of the fence, if one runs."""
        return self._claim(_FENCE)

    def agent(self) -> Claim | None:
        """Return the claim of the agent, if one runs."""
        return self._claim(_AGENT)

    def claim_as_fence(self, deadline: float) -> None:
        """Raises BlockingIOError if another fence runs. This process must not reopen the file."""
        fcntl.lockf(self._descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB, _length(deadline), _FENCE)

    def claim_as_agent(self, deadline: float) -> None:
        lock = _FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, _AGENT, _length(deadline), 0)
        fcntl.fcntl(self._descriptor, _OFD_SETLK, lock)

    def remaining(self) -> float:
        """Return the seconds until the fence kills the pods, or 0 if none runs."""
        fence = self.fence()
        return max(fence.deadline - now(), 0.0) if fence else 0.0

    def lets_start(self) -> bool:
        stage = self.read().stage
        return stage is Stage.ALONE or (stage is Stage.HELD and self.remaining() >= START_SECONDS)

    def is_new(self, wall_time: float) -> bool:
        """Return whether the lease has just begun, so that its fence may still be starting."""
        age = wall_time - os.fstat(self._descriptor).st_mtime
        return self.read().stage is Stage.HELD and abs(age) < NEW_SECONDS

    def kill_fence(self) -> None:
        # A process of another PID namespace has the ID 0.
        if (fence := self.fence()) and fence.pid > 0:
            with contextlib.suppress(ProcessLookupError):
                os.kill(fence.pid, signal.SIGKILL)

    def _claim(self, offset: int) -> Claim | None:
        question = _FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, offset, 1, 0)
        kind, _, _, length, pid = _FLOCK.unpack(fcntl.fcntl(self._descriptor, _OFD_GETLK, question))
        return None if kind == fcntl.F_UNLCK else Claim(length / 1000, pid)


def opened(volumes: Path) -> Iterator[tuple[str, LeaseFile]]:
    """Yield each lease with its volume's directory. A file is closed when the next is asked for."""
    for folder in folders(volumes):
        with contextlib.suppress(FileNotFoundError), LeaseFile(volumes, folder) as file:
            yield folder, file


def _length(deadline: float) -> int:
    return max(int(deadline * 1000), 1)
