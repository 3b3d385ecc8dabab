"""Benchmark the copies of volumes beside `rsync --inplace --no-whole-file`.

    python -m tests.offline python -m benchmarks.volume_copies [--runs 3] [CASE ...]

The cases are 1GB, 10GB, files and postgres, which needs PostgreSQL's programs. The agents are real,
and share this process. CPU time is that of both ends. Bytes are all that pass the loopback device,
with their headers, so the network namespace must be private. rsync talks to its daemon without TLS.
"""

import argparse
import asyncio
import contextlib
import os
import random
import re
import resource
import statistics
import subprocess
import tempfile
import threading
import time
from collections.abc import Awaitable, Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from benchmarks.measuring import cpu_seconds
from podling.controlplane.controllers.storage.copies.disks import Arrival
from podling.node.runtime.shim import process_table
from tests.contract.disks import A, B, at, order
from tests.podling.operate.volumes.agent.disk_rig import AgentRig, prepare

PAGE, PAGES, FILES = 8 << 10, 1000, 100_000
PAUSE = 5.0
"""The longest pause. The default of a second is too short for 100,000 files."""
POSTGRES = max(Path("/usr/lib/postgresql").glob("*/bin"), default=Path("/usr/bin"))
OTHER: dict[str, Any] = {"user": 65534, "group": 65534} if os.geteuid() == 0 else {}
run = partial(subprocess.run, check=True, capture_output=True, text=True, cwd="/")


@contextlib.contextmanager
def started(*command: str | Path, **options: Any) -> Iterator[subprocess.Popen[bytes]]:
    quiet = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.DEVNULL)
    with subprocess.Popen(command, cwd="/", **quiet, **options) as process:
        try:
            yield process
        finally:
            process.terminate()


def usage() -> tuple[float, float, float]:
    """Return the CPU seconds of this process and all below it, the bytes sent, and the time."""
    cpu = time.process_time() + sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    for pid in process_table.descendants(os.getpid()):
        with contextlib.suppress(OSError):
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            cpu += sum(cpu_seconds(pid)) + sum(map(int, fields[13:15])) / os.sysconf("SC_CLK_TCK")
    sent = Path("/proc/net/dev").read_text().partition("lo:")[2].split()[0]
    return cpu, int(sent), time.monotonic()


async def cost(work: Callable[[], Awaitable[object]]) -> list[float]:
    before = usage()
    await work()
    await asyncio.sleep(0.2)  # rsync's daemon has yet to collect its children.
    cpu, sent, seconds = (new - old for new, old in zip(usage(), before, strict=True))
    return [cpu, sent, seconds - 0.2]


def peaks() -> str:
    def peak(pid: int, field: str = "VmHWM:") -> int:
        return int(Path(f"/proc/{pid}/status").read_text().partition(field)[2].split()[0]) >> 10

    below = process_table.descendants(os.getpid())
    sender = [peak(n) for n in below if b"copies.sender" in Path(f"/proc/{n}/cmdline").read_bytes()]
    if not sender:  # It has grown and was ended, so it is the largest child.
        sender = [resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss >> 10]
    own = f"{peak(os.getpid())} MiB in the agents (now {peak(os.getpid(), 'VmRSS:')})"
    return f"{own}, and {sender[0]} MiB in the sender"


async def copy(rig: AgentRig, **options: Any) -> Any:
    return await rig.disks.copy(replace(order(**options), pause=PAUSE))


async def beside_rsync(rig: AgentRig, top: Path, change: Callable[[], None], runs: int) -> None:
    """Compare a first copy, some changes, and none, of a volume whose pod is running."""
    (top / "rsync").mkdir()
    owner = "uid = 0\ngid = 0\n" if OTHER else ""
    config = (
        f"use chroot = no\nlog file = /dev/null\n{owner}[v]\npath = {top}/rsync\nread only = no"
    )
    (top / "rsyncd.conf").write_text(config + "\n")
    daemon = ["--daemon", "--no-detach", "--address=127.0.0.1", "--port=8730"]
    options = ["-a", "--inplace", "--no-whole-file", "--modify-window=-1"]

    async def rsync() -> None:
        run(["rsync", *options, f"{rig.path(at(A))}/", "rsync://127.0.0.1:8730/v"])

    with (
        started("rsync", *daemon, f"--config={top}/rsyncd.conf"),
        started("sleep", "inf") as pod,
        rig.pod(at(A), pod.pid),
    ):
        for name, count, before in (
            ("first", 1, int),
            ("changed", runs, change),
            ("idle", runs, int),
        ):
            ours, theirs = [], []
            for _ in range(count):
                before()
                await asyncio.sleep(0.1)
                ours.append(await cost(partial(copy, rig)))
                theirs.append(await cost(rsync))
            (cpu, sent, seconds), (its_cpu, its_sent, its_seconds) = (
                map(statistics.median, zip(*each, strict=True)) for each in (ours, theirs)
            )
            print(
                f"  {name:<8} CPU {cpu:6.2f} s, {cpu / its_cpu:.2f} of rsync's {its_cpu:.2f};  "
                f"{sent / 1e6:.3f} MB, {sent / its_sent:.2f} of its {its_sent / 1e6:.3f};  "
                f"{seconds:.2f} s, against {its_seconds:.2f}"
            )
        print(f"  peak memory: {peaks()}")
    await move(rig)


async def move(rig: AgentRig) -> None:
    began = time.monotonic()
    [version] = (await copy(rig, closed=1)).versions.values()
    copied = time.monotonic()
    await rig.disks.arrive(B, Arrival(at(B), "id", version))
    print(
        f"  move: the last copy {copied - began:.2f} s, arrival {time.monotonic() - copied:.2f} s"
    )


async def large_file(rig: AgentRig, top: Path, runs: int, *, gigabytes: int) -> None:
    rng, size = random.Random(0), gigabytes << 30
    with (rig.path(at(A)) / "file").open("wb", buffering=0) as file:
        for _ in range(size >> 20):
            file.write(os.urandom(1 << 20))

        def change() -> None:
            for page in rng.sample(range(size // PAGE), PAGES):
                os.pwrite(file.fileno(), os.urandom(PAGE), page * PAGE)

        await beside_rsync(rig, top, change, runs)


async def many_files(rig: AgentRig, top: Path, runs: int) -> None:
    def write(numbers: Any) -> None:
        for number in numbers:
            (folder := rig.path(at(A)) / str(number // 1000)).mkdir(exist_ok=True)
            (folder / str(number)).write_bytes(os.urandom(1000))

    rng = random.Random(0)
    write(range(FILES))
    await beside_rsync(rig, top, lambda: write(rng.sample(range(FILES), 100)), runs)


@contextlib.contextmanager
def watched(pid: int) -> Iterator[list[float]]:
    """Yield a list that gets the length of each of a process's pauses."""
    pauses, done = list[float](), threading.Event()

    def watch() -> None:
        ran = time.monotonic()
        while not done.wait(0.005):
            if process_table.stat(pid).state == "T":
                while process_table.stat(pid).state == "T":
                    time.sleep(0.002)
                pauses.append(time.monotonic() - ran)
            ran = time.monotonic()

    (thread := threading.Thread(target=watch)).start()
    try:
        yield pauses
    finally:
        done.set()
        thread.join()


async def postgres(rig: AgentRig, top: Path, runs: int) -> None:
    data = top / "postgres"  # The cluster's directory is closed to PostgreSQL's user.
    rig.path(at(A)).rename(data)
    rig.path(at(A)).symlink_to(data)
    for each in (top, data) if OTHER else ():
        os.chown(each, *OTHER.values())
    run([POSTGRES / "initdb", "-NUme", data], **OTHER)
    bench = [POSTGRES / "pgbench", "-h", top, "-Ume", "postgres"]

    async def rate(*options: str) -> float:
        command = [*bench, "-c4", *options]
        done = await asyncio.get_running_loop().run_in_executor(None, run, command)
        return float(re.findall(r"tps = ([\d.]+)", done.stdout)[0])

    async def copies() -> None:
        for number in range(runs):
            await asyncio.sleep(began + 30 * number + 15 - time.monotonic())
            print(f"  a copy took {(await cost(partial(copy, rig)))[2]:.2f} s")

    with (
        started(POSTGRES / "postgres", "-D", data, "-k", top, "-h", "", **OTHER) as server,
        rig.pod(at(A), server.pid),
    ):
        while subprocess.call([POSTGRES / "pg_isready", "-qh", top]):  # noqa: ASYNC221
            await asyncio.sleep(0.1)
        run([*bench, "-i", "-s68"])
        half = await rate("-T20") / 2
        await copy(rig)
        began = time.monotonic()
        with watched(server.pid) as pauses:
            kept, _ = await asyncio.gather(rate(f"-T{30 * runs}", f"-R{half}"), copies())
        print(f"  {kept:.0f} transactions a second, {kept / half:.2f} of half of its full rate")
        print(f"  pauses: {' '.join(f'{each:.2f}' for each in pauses)} s;  memory: {peaks()}")
    await move(rig)


CASES = {
    "1GB": partial(large_file, gigabytes=1),
    "10GB": partial(large_file, gigabytes=10),
    "files": many_files,
    "postgres": postgres,
}


async def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("cases", nargs="*", choices=CASES)
    options = parser.parse_args()
    for case in options.cases or ["1GB", "files", "postgres"]:
        print(f"{case}, at a load average of {os.getloadavg()[0]:.1f}")
        with tempfile.TemporaryDirectory() as folder:
            prepare(top := Path(folder))
            async with AgentRig(top) as rig:
                rig.write(at(A), "")
                await rig.disks.adopt(A, at(A), "id")
                await CASES[case](rig, top, options.runs)


if __name__ == "__main__":
    asyncio.run(main())
