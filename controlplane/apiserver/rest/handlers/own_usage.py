"""What the process of this API server uses, for the pod that stands for it in `kube-system`.

No kubelet runs that pod, so no node reports on it.
"""

import asyncio
import contextlib
import mmap
import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from podling.aiokit.clock import WallClock
from podling.kube.objects import meta, timestamps
from podling.kube.objects.meta import Object

COMPONENT = "kube-apiserver"
WINDOW_MIN = 15.0
"""Seconds. A shorter window would mostly measure the request for the figures itself."""


class Sample(NamedTuple):
    """The counters of a process at one moment."""

    seconds: float
    """On the event loop's clock."""
    cpu_seconds: float
    resident_bytes: int


def sample_process() -> Sample:
    """The memory is zero on a system without /proc."""
    pages = 0
    with contextlib.suppress(OSError):
        pages = int(Path("/proc/self/statm").read_text().split()[1])
    now = asyncio.get_running_loop().time()
    return Sample(now, time.process_time(), pages * mmap.PAGESIZE)


class OwnUsage:
    """Measures on request: the CPU rate is the mean since an earlier request, or the start."""

    def __init__(
        self, replica: str, clock: WallClock, sample: Callable[[], Sample] = sample_process
    ) -> None:
        self._key = meta.join_key("kube-system", f"{COMPONENT}-{replica}")
        self._clock = clock
        self._sample = sample
        self._older = self._newer = sample()

    def is_own(self, pod: Object) -> bool:
        return meta.key(pod) == self._key

    def summary(self, pod: Object) -> Object:
        """A report in the form of a kubelet's /stats/summary, with only this pod in it."""
        now = self._sample()
        if now.seconds - self._newer.seconds >= WINDOW_MIN:
            self._older, self._newer = self._newer, now
        window = max(now.seconds - self._older.seconds, 1e-3)
        cores = (now.cpu_seconds - self._older.cpu_seconds) / window
        measured = timestamps.format_time(self._clock())
        used = {
            "cpu": {"time": measured, "usageNanoCores": round(cores * 10**9)},
            "memory": {"workingSetBytes": now.resident_bytes},
        }
        own = {"podRef": {"uid": meta.uid(pod)}, "containers": [{"name": COMPONENT, **used}]}
        return {"windowSeconds": window, "pods": [own | used]}
