"""The files by which a capture of volumes tells a machine's kubelets which pods it has paused.

One file is locked during a pause, and a lock ends with its process. Another lists the latest
pauses. It matters only to the probes that are under way, so it is not kept safe from a power cut.
"""

import asyncio
import contextlib
import fcntl
import time
from collections.abc import Awaitable, Callable, Collection, Iterator
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

POLL_SECONDS: Final = 0.05
PAUSES_KEPT: Final = 200


class _Pause(NamedTuple):
    pods: list[str]
    """Their UIDs."""
    began: float
    ended: float | None = None


class PauseRecord:
    def __init__(self, path: Path) -> None:
        self._lock = path
        self._list = path.with_suffix(".1.json")

    @contextlib.contextmanager
    def held(self) -> Iterator[None]:
        """Wait until no other capture has paused pods, and keep it so. Raises OSError."""
        with self._lock.open("a") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            yield

    @contextlib.contextmanager
    def announced(self, pods: Collection[str]) -> Iterator[None]:
        """Say that the pods with these UIDs are paused. The record must be `held`."""
        pause = _Pause(sorted(pods), _now())
        # The others are from a process that was killed, or from before a reboot.
        earlier = [each for each in self._read() if each.ended and each.ended <= pause.began]
        self._write([*earlier, pause])
        try:
            yield
        finally:
            self._write([*earlier, pause._replace(ended=_now())])

    async def undisturbed[T](
        self, pod: str, attempt: Callable[[], Awaitable[T]], is_good: Callable[[T], bool]
    ) -> T:
        """Return the first result that is good, or that no pause of this pod explains.

        Any pause excuses the first failure. A later one is excused only if the pod was paused for
        most of the attempt, or else a pod that hangs would be safe for as long as it is copied.
        """
        share = 0.0
        while True:
            began = _now()
            result = await attempt()
            ended = _now()
            if is_good(result) or self._seconds_paused(pod, began, ended) <= share * (
                ended - began
            ):
                return result
            share = 0.5
            while any(each.ended is None for each in self._of(pod)):  # noqa: ASYNC110 (another process ends it)
                await asyncio.sleep(POLL_SECONDS)

    def _seconds_paused(self, pod: str, began: float, ended: float) -> float:
        spans = (min(each.ended or ended, ended) - max(each.began, began) for each in self._of(pod))
        return sum(max(span, 0.0) for span in spans)

    def _of(self, pod: str) -> list[_Pause]:
        is_held = self._is_held()
        return [each for each in self._read() if pod in each.pods and (each.ended or is_held)]

    def _is_held(self) -> bool:
        try:
            with self._lock.open("rb", buffering=0) as file:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except OSError as error:
            return isinstance(error, BlockingIOError)
        return False

    def _read(self) -> list[_Pause]:
        try:
            return msgspec.json.decode(self._list.read_bytes(), type=list[_Pause])
        except OSError, msgspec.DecodeError:
            return []

    def _write(self, pauses: list[_Pause]) -> None:
        draft = self._list.with_suffix(".new")
        with contextlib.suppress(OSError):  # A full disk must not keep its volumes from leaving.
            draft.write_bytes(msgspec.json.encode(pauses[-PAUSES_KEPT:]))
            draft.replace(self._list)


def _now() -> float:
    """Return a time that all processes of the machine share."""
    return time.clock_gettime(time.CLOCK_MONOTONIC)
