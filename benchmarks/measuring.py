"""What the benchmarks of whole clusters share: a cluster, and figures held against goals."""

import contextlib
import os
import statistics
import time
from collections.abc import AsyncIterator, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from podling.cluster.layout import ADMIN
from podling.cluster.tls import replicas_transport
from podling.kube.client.client import Client
from podling.kube.client.http_transport import HttpTransportConfig
from podling.testing.cluster import TestCluster
from podling.testing.clusters import Clusters

TICKS = os.sysconf("SC_CLK_TCK")
IDLE = 0.3
"""Cores that a cluster uses at most when it has nothing to do."""


@dataclass(frozen=True)
class Goal:
    """At most this much; of a rate, at least."""

    limit: float
    unit: str


@contextlib.contextmanager
def fresh_cluster(replicas: int = 3, nodes: int = 3, **options: Any) -> Iterator[TestCluster]:
    """A cluster that ends with this process, whichever way that ends."""
    clusters = Clusters()
    try:
        with clusters.fresh(replicas, nodes, **options) as cluster:
            yield cluster
    finally:
        clusters.close()


@contextlib.asynccontextmanager
async def patient_client(cluster: TestCluster) -> AsyncIterator[Client]:
    """One that stays with an API server that the benchmark makes slow."""
    config = HttpTransportConfig(connect_timeout=16, max_requests=64, probe_timeout=60)
    launcher = cluster.launcher
    transport = replicas_transport(launcher.layout, launcher.load(), ADMIN, config=config)
    try:
        yield Client(transport, user_agent="benchmark", request_timeout=60)
    finally:
        await transport.close()


def memory(pid: int) -> tuple[float, float]:
    """Proportional and private megabytes."""
    pss = private = 0
    for line in Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()[1:]:
        name, value, *_ = line.split()
        if name == "Pss:":
            pss = int(value)
        elif name in ("Private_Clean:", "Private_Dirty:"):
            private += int(value)
    return pss * 1024 / 1e6, private * 1024 / 1e6


def cpu_seconds(pid: int) -> tuple[float, float]:
    """User and system time so far."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return int(fields[11]) / TICKS, int(fields[12]) / TICKS


class ProcessorTime:
    """What each process of a cluster has used since `restart`."""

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
        """Wait, `patience` seconds at most, and restart; returns the cores in use by then."""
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
    """The value below which that share of all lies: `percentile(times, 0.9)`."""
    return sorted(values)[min(len(values) - 1, int(len(values) * share))]


def report(what: str, values: Sequence[float], unit: str, goal: Goal | None = None) -> None:
    """One line: median, ninth decile, extremes, and the median as a ratio of the goal."""
    p50 = statistics.median(values)
    line = (
        f"{what:<44} p50 {p50:8.2f} {unit:<2}  p90 {percentile(values, 0.9):8.2f}  "
        f"min {min(values):8.2f}  max {max(values):8.2f}  n {len(values)}"
    )
    if goal is not None:
        line += f"   {p50 / goal.limit:.2f} of the goal of {goal.limit:g} {goal.unit}"
    print(line, flush=True)
