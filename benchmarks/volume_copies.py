"""Benchmark the copies of volumes beside `rsync --inplace --no-whole-file`.

    python -m tests.offline python -m benchmarks.volume_copies [--runs 3] [CASE[=SIZE] ...]

files=100000     the first copy of this many files of 1 kB, and 100 changed ones
pages=1024       1,000 changed pages in a file of this many MiB
volumes=50       the CPU time and ages of this many small, busy volumes
site=20          the p99 of uploads with SQLite, with and without copies, for this many seconds
uploads=1000000  the peak memory for this many files of 20 kB; runs only if named
postgres=68      pgbench at this scale and half of its full rate; runs only if named

The copies follow their volumes with the default settings. The agents are real, and share this
process. CPU time is that of both ends. Bytes are all that pass the loopback device, with their
headers, so the network namespace must be private. rsync talks to its daemon without TLS.
"""

import argparse
import asyncio
import contextlib
import os
import random
import re
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

from benchmarks import volume_pods
from benchmarks.measuring import percentile
from benchmarks.volume_meter import INTERVAL, Copies, Cost, cost, cpu_of_children, peaks, started
from podling.controlplane.controllers.storage.copies.disks import Arrival
from podling.node.runtime.shim import process_table
from tests.contract.disks import A, B, at, order
from tests.podling.operate.volumes.agent.disk_rig import AgentRig, prepare

PAGE, PAGES = 8 << 10, 1000
POSTGRES = max(Path("/usr/lib/postgresql").glob("*/bin"), default=Path("/usr/bin"))
OTHER: dict[str, Any] = {"user": 65534, "group": 65534} if os.geteuid() == 0 else {}
PODS = sys.executable, "-IS", volume_pods.__file__
run = partial(subprocess.run, check=True, capture_output=True, text=True, cwd="/")


@contextlib.contextmanager
def pod(copies: Copies, *command: str, name: str = "v") -> Iterator[int]:
    """Run a command as a pod that has a volume."""
    folder = at(A, name)
    with started(*command, cwd=copies.rig.path(folder)) as pid, copies.rig.pod(folder, pid, name):
        yield pid


@contextlib.contextmanager
def rsync_daemon(top: Path) -> Iterator[int]:
    (top / "rsync").mkdir()
    owner = "uid = 0\ngid = 0\n" if OTHER else ""
    module = f"[v]\npath = {top}/rsync\nread only = no\n"
    (top / "rsyncd.conf").write_text(f"use chroot = no\nlog file = /dev/null\n{owner}{module}")
    options = ["--daemon", "--no-detach", "--address=127.0.0.1", "--port=8730"]
    with started("rsync", *options, f"--config={top}/rsyncd.conf") as pid:
        yield pid


def compare(name: str, ours: list[Cost], theirs: list[Cost]) -> None:
    (cpu, sent, seconds), (its_cpu, its_sent, its_seconds) = (
        map(statistics.median, zip(*each, strict=True)) for each in (ours, theirs)
    )
    print(
        f"  {name:<8} CPU {cpu:6.3f} s, {cpu / its_cpu:.3f} of rsync's {its_cpu:.2f};  "
        f"{sent / 1e6:.3f} MB, {sent / its_sent:.2f} of its {its_sent / 1e6:.3f};  "
        f"there after {seconds:.2f} s, against {its_seconds:.2f}"
    )


async def beside_rsync(copies: Copies, top: Path, change: Callable[[], None], runs: int) -> None:
    """Compare a first copy, some changes, and none, of a volume whose pod is running."""
    options = ["-a", "--inplace", "--no-whole-file", "--modify-window=-1"]

    def rsync() -> None:
        run(["rsync", *options, f"{copies.rig.path(at(A))}/", "rsync://127.0.0.1:8730/v"])
        while process_table.descendants(daemon):  # Their time counts once they are collected.
            time.sleep(0.01)

    async def changed() -> None:
        await copies.uncounted(change)
        await copies.uncounted(copies.catch_up)

    with rsync_daemon(top) as daemon, pod(copies, "sleep", "inf"):
        for name, count, work in (
            ("first", 1, copies.follow),
            ("changed", runs, changed),
            ("idle", runs, partial(asyncio.sleep, INTERVAL)),
        ):
            ours, theirs = [], []
            for _ in range(count):
                await asyncio.sleep(0.1)
                ours.append(await cost(work, copies.cpu))
                its_cpu = partial(cpu_of_children, daemon)
                theirs.append(await cost(partial(copies.uncounted, rsync), its_cpu))
            compare(name, ours, theirs)
        print(f"  peak memory: {peaks()}")
    await move(copies.rig)


async def move(rig: AgentRig) -> None:
    began = time.monotonic()
    [version] = (await rig.disks.copy(order(closed=1))).versions.values()
    copied = time.monotonic()
    await rig.disks.arrive(B, Arrival(at(B), "id", version))
    print(
        f"  move: the last copy {copied - began:.2f} s, arrival {time.monotonic() - copied:.2f} s"
    )


async def pages(copies: Copies, top: Path, runs: int, megabytes: int) -> None:
    rng = random.Random(0)
    with (await copies.create() / "file").open("wb", buffering=0) as file:
        for _ in range(megabytes):
            file.write(os.urandom(1 << 20))

        def change() -> None:
            for page in rng.sample(range((megabytes << 20) // PAGE), PAGES):
                os.pwrite(file.fileno(), os.urandom(PAGE), page * PAGE)

        await beside_rsync(copies, top, change, runs)


def write_files(volume: Path, numbers: Iterable[int], size: int) -> None:
    content = os.urandom(size)
    for number in numbers:
        (folder := volume / str(number // 1000)).mkdir(exist_ok=True)
        (folder / str(number)).write_bytes(number.to_bytes(8) + content[8:])


async def files(copies: Copies, top: Path, runs: int, count: int) -> None:
    rng, volume = random.Random(0), await copies.create()
    write_files(volume, range(count), 1000)

    def change() -> None:
        write_files(volume, rng.sample(range(count), 100), 1000)

    await beside_rsync(copies, top, change, runs)


async def uploads(copies: Copies, top: Path, runs: int, count: int) -> None:
    write_files(volume := await copies.create(), range(count), volume_pods.UPLOAD_BYTES)

    async def changed() -> None:
        numbers = random.sample(range(count), 100)
        await copies.uncounted(partial(write_files, volume, numbers, volume_pods.UPLOAD_BYTES))
        await copies.uncounted(copies.catch_up)

    async def measure(name: str, work: Any) -> None:
        cpu, sent, seconds = await cost(work, copies.cpu)
        print(f"  {name:<8} CPU {cpu:.2f} s;  {sent / 1e6:.1f} MB;  {seconds:.1f} s;  {peaks()}")

    with pod(copies, "sleep", "inf"):
        await measure("first", copies.follow)
        await measure("changed", changed)
        await copies.rig.stop(A)
        await copies.rig.start(A)
        await measure("restart", copies.follow)
    await move(copies.rig)
    print(f"  peak memory: {peaks()}")


async def volumes(copies: Copies, top: Path, runs: int, count: int) -> None:
    names, ages = [f"v{number}" for number in range(count)], list[float]()

    def note_ages() -> None:
        for _ in range(runs * 100):
            ages.extend(map(copies.age, names))
            time.sleep(0.2)

    with contextlib.ExitStack() as pods:
        folders = [await copies.create(name) for name in names]
        shim = pods.enter_context(started(*PODS, "busy", *folders))
        while len(children := process_table.descendants(shim)) < count:
            await asyncio.sleep(0.1)
        for pid in children:
            name = os.path.basename(os.readlink(f"/proc/{pid}/cwd"))
            pods.enter_context(copies.rig.pod(at(A, name), pid, name))
        for name in names:
            await copies.follow(name)
        await asyncio.sleep(2 * INTERVAL)
        cpu, _, seconds = await cost(partial(copies.uncounted, note_ages), copies.cpu)
        print(
            f"  {cpu / seconds:.3f} of a core;  ages: median {statistics.median(ages):.1f} s, "
            f"p99 {percentile(ages, 0.99):.1f}, at most {max(ages):.1f};  peak memory: {peaks()}"
        )


async def site(copies: Copies, top: Path, runs: int, seconds: int) -> None:
    """Visit two equal sites in turn, of which only the second has a copy."""
    p99s: dict[str, list[float]] = {"8731": [], "8732": []}
    for name in ("plain", "v"):
        await copies.create(name)
    with (
        pod(copies, *PODS, "site", "8731", name="plain"),
        pod(copies, *PODS, "site", "8732"),
    ):
        await copies.follow()
        await asyncio.sleep(1)
        for _ in range(runs):
            for port, found in p99s.items():
                visit = partial(run, [*PODS, "visit", port, str(seconds)])
                latencies = (await copies.uncounted(visit)).stdout.split()
                found.append(percentile([float(each) * 1000 for each in latencies], 0.99))
            print(f"  the copy is {copies.age():.1f} s old")
            await copies.uncounted(copies.catch_up)
    plain, copied = p99s.values()
    for name, found in (("without", plain), ("with", copied)):
        print(f"  p99 {name} copies: {' '.join(f'{each:.1f}' for each in found)} ms")
    print(f"  ratio of the medians: {statistics.median(copied) / statistics.median(plain):.2f}")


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


async def postgres(copies: Copies, top: Path, runs: int, scale: int) -> None:
    volume = await copies.create()
    data = top / "postgres"  # The cluster's directory is closed to PostgreSQL's user.
    volume.rename(data)
    volume.symlink_to(data)
    for each in (top, data) if OTHER else ():
        os.chown(each, *OTHER.values())
    run([POSTGRES / "initdb", "-NUme", data], **OTHER)
    bench = [POSTGRES / "pgbench", "-h", top, "-Ume", "postgres"]

    async def rate(*options: str) -> float:
        done = await copies.uncounted(partial(run, [*bench, "-c4", *options]))
        return float(re.findall(r"tps = ([\d.]+)", done.stdout)[0])

    with (
        started(POSTGRES / "postgres", "-D", data, "-k", top, "-h", "", **OTHER) as server,
        copies.rig.pod(at(A), server),
    ):
        while subprocess.call([POSTGRES / "pg_isready", "-qh", top]):  # noqa: ASYNC221
            await asyncio.sleep(0.1)
        run([*bench, "-i", f"-s{scale}"])
        half = await rate("-T20") / 2
        await copies.follow()
        with watched(server) as pauses:
            kept = await rate(f"-T{50 * runs}", f"-R{half}")
        print(f"  {kept:.0f} transactions a second, {kept / half:.2f} of half of its full rate")
        print(f"  pauses: {' '.join(f'{each:.2f}' for each in pauses) or 'none'}")
        print(f"  the copy is {copies.age():.1f} s old;  peak memory: {peaks()}")
    await move(copies.rig)


CASES = {
    "files": (files, 100_000),
    "pages": (pages, 1024),
    "volumes": (volumes, 50),
    "site": (site, 20),
    "uploads": (uploads, 1_000_000),
    "postgres": (postgres, 68),
}


def case_with_size(text: str) -> tuple[str, int]:
    name, _, size = text.partition("=")
    if name not in CASES:
        raise argparse.ArgumentTypeError(f"there is no case {name}")
    return name, int(size or CASES[name][1])


async def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("cases", nargs="*", type=case_with_size)
    options = parser.parse_args()
    for name, size in options.cases or map(case_with_size, ["files", "pages", "volumes", "site"]):
        print(f"{name}={size}, at a load average of {os.getloadavg()[0]:.1f}")
        with tempfile.TemporaryDirectory() as folder:
            prepare(top := Path(folder))
            async with AgentRig(top) as rig:
                await CASES[name][0](Copies(rig), top, options.runs, size)


if __name__ == "__main__":
    asyncio.run(main())
