#!/usr/bin/env python3
"""Benchmark the CPU time of a Job's whole life on a default cluster, and what a finished one keeps.

    benchmarks/jobs.py PEER [--runs 5] [--jobs 20]
    benchmarks/jobs.py --grow 1000

PEER is the `podling` command of another release. Both clusters get their Jobs at the same time, so
that a drift of the machine's speed hits both alike. A life goes from the creation of a Job that
runs `true` until its pod and files are gone. The time is that of all of a cluster's processes, with
their children and their idle work.

`--grow` keeps the finished Jobs instead, and prints the cost of each further hundred.
"""

import argparse
import asyncio
import contextlib
import os
import random
import statistics
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import uvloop
from measuring import TICKS

from podling.cluster.identity.tls import replicas_transport
from podling.cluster.layout import ADMIN, Layout
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.encoding.watch_frames import DELETED
from podling.kube.objects import conditions, meta
from podling.launcher.local_cluster import LocalCluster
from podling.node.runtime.shim import process_table

NAMESPACE = "default"
AT_ONCE = 10
"""How many Jobs are unfinished at a time."""
AFTERMATH = 1.5
"""Seconds for what follows a step: its Events, and the removal of files."""
PATIENCE = 600.0
POD = {
    "restartPolicy": "Never",
    "containers": [{"name": "main", "image": "python", "command": ["true"]}],
}


class Side:
    """One release's cluster."""

    def __init__(self, launcher: LocalCluster, client: Client) -> None:
        self._launcher = launcher
        self._client = client
        self._created = 0

    async def run_jobs(self, count: int) -> None:
        names = [f"job-{self._created + number}" for number in range(count)]
        self._created += count
        unfinished = set[str]()

        async def fill() -> None:
            while names and len(unfinished) < AT_ONCE:
                unfinished.add(name := names.pop())
                job = {"metadata": {"name": name, "namespace": NAMESPACE}}
                await self._client.create(kinds.JOB, {**job, "spec": {"template": {"spec": POD}}})

        async with asyncio.timeout(PATIENCE), self._client.watch(kinds.JOB, NAMESPACE) as events:
            await fill()
            async for event in events:
                if conditions.status_of(event.object, "Complete") == conditions.TRUE:
                    unfinished.discard(meta.name(event.object))
                    await fill()
                    if not unfinished:
                        break
        await asyncio.sleep(AFTERMATH)

    async def delete_jobs(self) -> None:
        left = len((await self._client.list(kinds.POD, NAMESPACE)).items)
        async with asyncio.timeout(PATIENCE), self._client.watch(kinds.POD, NAMESPACE) as events:
            for job in (await self._client.list(kinds.JOB, NAMESPACE)).items:
                await self._client.delete(
                    kinds.JOB, meta.name(job), NAMESPACE, propagation_policy="Background"
                )
            async for event in events:
                if not (left := left - (event.type == DELETED)):
                    break
        await asyncio.sleep(AFTERMATH)

    def cpu(self) -> Counter[str]:
        """Return the milliseconds so far for each kind of process."""
        used = Counter[str]()
        for name in self._launcher.load().process_names:
            pid = self._launcher.pid(name)
            assert pid is not None, f"{name} has ended"
            stats = map(process_table.stat, (pid, *process_table.descendants(pid)))
            kind = name.split("-")[-1] if name.count("-") > 1 else name.split("-")[0]
            used[kind] += sum(each.cpu_ticks for each in stats if each) * 1000 // TICKS
        return used

    def node_files(self) -> tuple[int, int]:
        """Return the inodes and kilobytes of the nodes' files."""
        sizes = [
            os.lstat(f"{folder}/{name}").st_blocks // 2
            for node in self._launcher.layout.root.glob("data/node-*")
            for folder, directories, files in os.walk(node)
            for name in directories + files
        ]
        return len(sizes), sum(sizes)


@contextlib.contextmanager
def cluster_of(podling: str) -> Iterator[LocalCluster]:
    with tempfile.TemporaryDirectory() as directory:
        try:
            subprocess.run([podling, "up", "--dir", directory], check=True, capture_output=True)
            yield LocalCluster(Layout(Path(directory)), random.Random(), print)
        finally:
            subprocess.run([podling, "down", "--purge", "--dir", directory], capture_output=True)


@contextlib.asynccontextmanager
async def side_of(launcher: LocalCluster) -> AsyncIterator[Side]:
    transport = replicas_transport(launcher.layout, launcher.load(), ADMIN)
    try:
        side = Side(launcher, Client(transport, user_agent="benchmark", request_timeout=60))
        await side.run_jobs(AT_ONCE)  # The first ones cause imports.
        await side.delete_jobs()
        yield side
    finally:
        await transport.close()


def describe(used: Counter[str], jobs: int) -> str:
    parts = ", ".join(f"{kind} {time / jobs:.0f}" for kind, time in sorted(used.items()))
    return f"{used.total() / jobs:6.0f} ms each ({parts})"


async def lives(side: Side, jobs: int) -> tuple[Counter[str], list[float]]:
    """Return the CPU time of so many Jobs, and the inodes and kB that each kept on its node."""
    files, before = side.node_files(), side.cpu()
    await side.run_jobs(jobs)
    kept = [(now - then) / jobs for then, now in zip(files, side.node_files(), strict=True)]
    await side.delete_jobs()
    return side.cpu() - before, kept


async def compare(ours: LocalCluster, peer: LocalCluster, runs: int, jobs: int) -> None:
    async with side_of(ours) as first, side_of(peer) as second:
        pairs = [await asyncio.gather(lives(first, jobs), lives(second, jobs)) for _ in range(runs)]
    ratios = [one.total() / other.total() for (one, _), (other, _) in pairs]
    print(
        f"a Job's life: {statistics.median(ratios):.2f} of the CPU time of the peer "
        f"(from {min(ratios):.2f} to {max(ratios):.2f})"
    )
    for name, results in zip(("ours", "peer"), zip(*pairs, strict=True), strict=True):
        cost = describe(sum((used for used, _ in results), Counter()), runs * jobs)
        inodes, size = results[-1][1]
        print(f"    {name} {cost}; its node keeps {inodes:.0f} inodes and {size:.0f} kB")


async def grow(ours: LocalCluster, jobs: int) -> None:
    async with side_of(ours) as side:
        costs = []
        for reached in range(100, jobs + 1, 100):
            before = side.cpu()
            await side.run_jobs(100)
            costs.append(side.cpu() - before)
            print(f"up to {reached:5} Jobs {describe(costs[-1], 100)}", flush=True)
    print(f"the last hundred cost {costs[-1].total() / costs[0].total():.2f} of the first")


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    wanted = parser.add_mutually_exclusive_group(required=True)
    wanted.add_argument("peer", nargs="?", help="the podling command of another release")
    wanted.add_argument("--grow", type=int, help="the number of Jobs to keep, at least 100")
    parser.add_argument("--runs", type=int, default=5, help="batches of Jobs on each cluster")
    parser.add_argument("--jobs", type=int, default=20, help="Jobs in each batch")
    options = parser.parse_args()
    if not options.peer and options.grow < 100:
        parser.error("--grow must be at least 100")
    with cluster_of(str(Path(sys.executable).with_name("podling"))) as ours:
        if not options.peer:
            uvloop.run(grow(ours, options.grow))
            return
        with cluster_of(options.peer) as peer:
            uvloop.run(compare(ours, peer, options.runs, options.jobs))


if __name__ == "__main__":
    main()
