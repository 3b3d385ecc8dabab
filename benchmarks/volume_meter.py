"""Real agents whose copies follow their volumes, and the measurement of what that costs."""

import asyncio
import contextlib
import os
import resource
import subprocess
import time
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

from msgspec.structs import replace

from podling.kube.objects.own_volumes import PAUSE
from podling.node.runtime.shim import process_table
from podling.operate.volumes.replication.store import Store
from tests.contract.disks import A, B, at, order
from tests.podling.operate.volumes.agent.disk_rig import AgentRig

INTERVAL = 4.0
"""The controller's default."""


class Cost(NamedTuple):
    cpu: float
    sent: float
    seconds: float


@contextlib.contextmanager
def started(*command: str | Path, cwd: Path = Path("/"), **options: Any) -> Iterator[int]:
    quiet = dict.fromkeys(("stdin", "stdout"), subprocess.DEVNULL)
    with subprocess.Popen(command, cwd=cwd, **quiet, **options) as process:
        try:
            yield process.pid
        finally:
            process.terminate()


def senders() -> list[int]:
    found = []
    for pid in process_table.descendants(os.getpid()):
        with contextlib.suppress(OSError):
            if b"replication.process" in Path(f"/proc/{pid}/cmdline").read_bytes():
                found.append(pid)
    return found


def cpu_of(pid: int) -> float:
    """Return a process's CPU seconds, as `clock_getcpuclockid` does. /proc has only hundredths."""
    return time.clock_gettime(~pid << 3 | 2)


def cpu_of_children(pid: int) -> float:
    """Return the CPU seconds of the children that this process and another have waited for."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    own = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    return own + sum(map(int, fields[13:15])) / os.sysconf("SC_CLK_TCK")


async def cost(work: Callable[[], Awaitable[object]], cpu: Callable[[], float]) -> Cost:
    def usage() -> tuple[float, float, float]:
        sent = Path("/proc/net/dev").read_text().partition("lo:")[2].split()[0]
        return cpu(), int(sent), time.monotonic()

    before = usage()
    await work()
    return Cost(*(new - old for new, old in zip(usage(), before, strict=True)))


def peaks() -> str:
    def peak(pid: int) -> str:
        kib = Path(f"/proc/{pid}/status").read_text().partition("VmHWM:")[2].split()[0]
        return f"{int(kib) * 1024 / 1e6:.0f} MB"

    in_senders = ", ".join(map(peak, senders()))
    return f"{peak(os.getpid())} in the agents, and {in_senders} in the sender"


class Copies:
    """Copies volumes from the first machine of a rig to the second."""

    def __init__(self, rig: AgentRig) -> None:
        self.rig, self._uncounted = rig, 0.0

    async def create(self, name: str = "v") -> Path:
        self.rig.write(at(A, name), "")
        await self.rig.disks.adopt(A, at(A, name), "id")
        return self.rig.path(at(A, name))

    async def follow(self, name: str = "v") -> None:
        ordered = replace(order(name), pause=PAUSE, interval=INTERVAL, began=time.time())
        assert (await self.rig.disks.copy(ordered)).is_following

    def age(self, name: str = "v") -> float:
        age = Store(self.rig.layouts[B], name).age()
        assert age is not None
        return age

    def catch_up(self) -> None:
        """Wait until the holder has committed a moment that is later than this call."""
        began = time.monotonic()
        while self.age() > time.monotonic() - began - 0.01:
            assert time.monotonic() < began + 600, "the copy has stopped following"
            time.sleep(0.05)

    def cpu(self) -> float:
        """Return the CPU seconds of the agents and the sender."""
        began = time.thread_time()
        others = sum(map(cpu_of, senders()))
        self._uncounted += time.thread_time() - began
        return others + time.process_time() - self._uncounted

    async def uncounted[T](self, work: Callable[[], T]) -> T:
        """Do the benchmark's own work in a thread, whose time `cpu` leaves out."""

        def run() -> T:
            began = time.thread_time()
            try:
                return work()
            finally:
                self._uncounted += time.thread_time() - began

        return await asyncio.get_running_loop().run_in_executor(None, run)
