#!/usr/bin/env python3
"""Check that memory, file descriptors and disk usage stay level under steady churn.

    benchmarks/soak.py [--minutes 120] [--period 6] [--replicas 1]

Every round creates a ConfigMap, a Deployment, a mesh Service, an Ingress and a NetworkPolicy
through a webhook, and deletes those of the round before. Every tenth also uses a new namespace and
CRD. Meanwhile a CronJob runs, requests pass the ingress and the mesh, and `podling ui` is open.

Events pile up for their first hour, and compaction makes a sawtooth, so the verdict compares the
peak of the last quarter of the run with that of the quarter before. The exit status is 1 if
something grows.
"""

import argparse
import asyncio
import contextlib
import os
import sys
import time

import aiohttp
import uvloop
from measuring import fresh_cluster, memory, patient_client, served_page
from soak_workload import Workload, install

from podling.testing.cluster import TestCluster

LEVEL = 1.05
"""The highest ratio of the last quarter's peak to the one before that counts as level."""
SPARE_DESCRIPTORS = 10
"""Connections come and go, so a process may have this many more descriptors at its peak."""
SAMPLE_SECONDS = 10.0
VIEWS = ("raft", "nodes", "workloads", "timeline", "traffic")

Sample = dict[str, float]


def sample(cluster: TestCluster, pids: dict[str, int]) -> Sample:
    """Measure every process and directory. Raises OSError if a process has ended."""
    taken: Sample = {}
    for name, pid in pids.items():
        taken[f"MB of {name}"] = memory(pid)[1]
        taken[f"descriptors of {name}"] = len(os.listdir(f"/proc/{pid}/fd"))
    for part in ("data", "logs"):
        size = 0
        for directory, _, files in os.walk(cluster.launcher.layout.root / part):
            for file in files:
                with contextlib.suppress(OSError):
                    size += os.lstat(f"{directory}/{file}").st_blocks * 512
        taken[f"MB in {part}/"] = size / 1e6
    return taken


async def soak(cluster: TestCluster, seconds: float, period: float) -> list[Sample]:
    """Run the workload, and return the peaks of each quarter of the run."""
    launcher = cluster.launcher
    pids = {name: pid for name in launcher.load().process_names if (pid := launcher.pid(name))}
    peaks: list[Sample] = [{}, {}, {}, {}]
    async with (
        patient_client(cluster) as client,
        served_page(cluster) as (link, pids["ui"]),
        aiohttp.ClientSession() as http,
        asyncio.TaskGroup() as group,
    ):
        workload = Workload(cluster, client, http)
        pages = [workload.watch_page(link, view) for view in VIEWS]
        jobs = [workload.churn(period), workload.call_ingress(), *pages]
        tasks = [group.create_task(job) for job in jobs]
        began = time.monotonic()
        while (elapsed := time.monotonic() - began) < seconds:
            peak = peaks[int(4 * elapsed / seconds)]
            for name, value in sample(cluster, pids).items():
                peak[name] = max(value, peak.get(name, 0))
            await asyncio.sleep(SAMPLE_SECONDS)
        for task in tasks:
            task.cancel()
    for what, count in sorted(workload.outcomes.items()):
        print(f"{count:8} {what}")
    return peaks


def judge(peaks: list[Sample]) -> bool:
    """Print a table of the peaks and return whether every value stayed level."""
    print("The peak of each quarter, and the ratio of the last two:")
    level = True
    for name in peaks[0]:
        *_, before, last = values = [peak[name] for peak in peaks]
        allowed = before + SPARE_DESCRIPTORS if name.startswith("descriptors") else before * LEVEL
        if "logs/" in name:
            verdict = "rotated"
        elif last <= allowed:
            verdict = "level"
        else:
            verdict = "GROWS"
            level = False
        row = " ".join(f"{value:8.1f}" for value in values)
        print(f"{name:<32} {row} {last / before:6.2f}   {verdict}")
    return level


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--minutes", type=float, default=120, help="at least 2")
    parser.add_argument("--period", type=float, default=6, help="least seconds for a round")
    parser.add_argument("--replicas", type=int, default=1)
    options = parser.parse_args()
    with fresh_cluster(options.replicas, 2, timings="machines") as cluster:
        install(cluster)
        peaks = uvloop.run(soak(cluster, 60 * max(2, options.minutes), options.period))
    sys.exit(0 if judge(peaks) else 1)


if __name__ == "__main__":
    main()
