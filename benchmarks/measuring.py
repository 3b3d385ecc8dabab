"""Shared helpers of the whole-cluster benchmarks: a test cluster, and reports against goals."""

import asyncio
import contextlib
import os
import statistics
import sys
import time
from collections.abc import AsyncIterator, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from podling.cluster.identity.tls import replicas_transport
from podling.cluster.layout import ADMIN
from podling.kube.client.client import Client
from podling.kube.client.http_transport import HttpTransportConfig
from podling.testing.cluster import TestCluster
from podling.testing.clusters import Clusters

TICKS = os.sysconf("SC_CLK_TCK")
IDLE = 0.3
"""A cluster counts as idle when it uses fewer CPU cores than this."""


@dataclass(frozen=True)
class Goal:
    """A performance goal: an upper limit or, for a rate, a lower limit."""

    limit: float
    unit: str


@contextlib.contextmanager
def fresh_cluster(replicas: int = 3, nodes: int = 3, **options: Any) -> Iterator[TestCluster]:
    """Yield a new cluster that stops when this process ends, however it ends."""
    clusters = Clusters()
    try:
        with clusters.fresh(replicas, nodes, **options) as cluster:
            yield cluster
    finally:
        clusters.close()


@contextlib.asynccontextmanager
async def patient_client(cluster: TestCluster) -> AsyncIterator[Client]:
    """Yield a client with long timeouts, which does not fail over from a slow API server."""
    config = HttpTransportConfig(connect_timeout=16, max_requests=64, probe_timeout=60)
    launcher = cluster.launcher
    transport = replicas_transport(launcher.layout, launcher.load(), ADMIN, config=config)
    try:
        yield Client(transport, user_agent="benchmark", request_timeout=60)
    finally:
        await transport.close()


@contextlib.asynccontextmanager
async def served_page(cluster: TestCluster) -> AsyncIterator[tuple[str, int]]:
    """Yield the link and the process ID of a new `podling ui`."""
    program, root = Path(sys.executable).with_name("podling"), cluster.launcher.layout.root
    process = await asyncio.create_subprocess_exec(
        *(program, "ui", "--no-browser", "--dir", root),
        stdout=asyncio.subprocess.PIPE,
        start_new_session=True,  # As in a terminal of its own: Linux shares the CPU by sessions.
    )
    try:
        assert process.stdout is not None
        yield (await process.stdout.readline()).decode().split()[-1], process.pid
    finally:
        process.terminate()
        await process.wait()


def memory(pid: int) -> tuple[float, float]:
    """Return a process's proportional set size and private memory, in megabytes."""
    pss = private = 0
    for line in Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()[1:]:
        name, value, *_ = line.split()
        if name == "Pss:":
            pss = int(value)
        elif name in ("Private_Clean:", "Private_Dirty:"):
            private += int(value)
    return pss * 1024 / 1e6, private * 1024 / 1e6


def cpu_seconds(pid: int) -> tuple[float, float]:
    """Return a process's user and system CPU seconds so far."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return int(fields[11]) / TICKS, int(fields[12]) / TICKS


class ProcessorTime:
    """Measures the CPU time that each process of a cluster has used since `restart`."""

    def __init__(self, cluster: TestCluster) -> None:
        names = cluster.launcher.load().process_names
        self.pids = {name: pid for name in names if (pid := cluster.launcher.pid(name))}
        self.restart()

    def restart(self) -> None:
        self._began = time.perf_counter()
        self._before = {name: sum(cpu_seconds(pid)) for name, pid in self.pids.items()}

    def wall(self) -> float:
        return time.perf_counter() - self._began

    def seconds(self) -> dict[str, float]:
        return {name: sum(cpu_seconds(pid)) - self._before[name] for name, pid in self.pids.items()}

    def wait_until_idle(self, patience: int = 30) -> float:
        """Wait up to `patience` seconds for the cluster to go idle, then call `restart`.

        Return the number of cores in use at that point.
        """
        for _ in range(patience):
            self.restart()
            time.sleep(1)
            if (cores := sum(self.seconds().values()) / self.wall()) < IDLE:
                break
        self.restart()
        return cores

    def report(self, count: int, what: str) -> None:
        each = (f"{name} {used / count * 1e3:.2f}" for name, used in self.seconds().items())
        print(f"    ms of processor time a {what}: {', '.join(each)}", flush=True)


def percentile(values: Sequence[float], share: float) -> float:
    """Return the value below which the fraction `share` of all lie: `percentile(times, 0.9)`."""
    return sorted(values)[min(len(values) - 1, int(len(values) * share))]


def report(what: str, values: Sequence[float], unit: str, goal: Goal | None = None) -> None:
    """Print one line with the median, p90, minimum, maximum, and the median's ratio to the goal."""
    p50 = statistics.median(values)
    line = (
        f"{what:<44} p50 {p50:8.2f} {unit:<2}  p90 {percentile(values, 0.9):8.2f}  "
        f"min {min(values):8.2f}  max {max(values):8.2f}  n {len(values)}"
    )
    if goal is not None:
        line += f"   {p50 / goal.limit:.2f} of the goal of {goal.limit:g} {goal.unit}"
    print(line, flush=True)
