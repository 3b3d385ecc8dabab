#!/usr/bin/env python3
"""Benchmark pod starts on a node whose CSI driver hangs, relative to a node without a driver.

    benchmarks/hanging_driver.py [--runs 30] [--stuck 50]

The tests' driver registers on one of two nodes and is then paused, so that every call to it waits.
Pods with its volumes pile up there, while plain pods start on both nodes in turn. It needs root.
"""

import argparse
import asyncio
import contextlib
import os
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import uvloop
from measuring import fresh_cluster, patient_client, report

from node import NAMESPACE, PATIENCE, Watcher
from podling.aiokit.tasks import TaskSet
from podling.cluster.images import ImageTable
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects.meta import Object
from podling.testing.cluster import TestCluster

DRIVER, TROUBLED, PLAIN = "disk.test", "node-1", "node-2"


def pod(name: str, node: str, *, with_volume: bool = False) -> Object:
    container: Object = {"name": "main", "image": "sleeper:1"}
    spec = {"nodeName": node, "terminationGracePeriodSeconds": 1, "containers": [container]}
    if with_volume:
        container["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
        spec["volumes"] = [{"name": "data", "csi": {"driver": DRIVER}}]
    return {"metadata": {"name": name, "namespace": NAMESPACE}, "spec": spec}


@contextlib.contextmanager
def driver(kubelet: Path) -> Iterator[subprocess.Popen[bytes]]:
    with tempfile.TemporaryDirectory() as storage:
        command = [sys.executable, "-m", "tests.csi.driver", DRIVER, kubelet, storage, TROUBLED]
        with subprocess.Popen(command, cwd=Path(__file__).resolve().parents[1]) as process:
            try:
                yield process
            finally:
                process.kill()


async def start(client: Client, watcher: Watcher, wanted: Object) -> float:
    """Return the milliseconds from creating a pod until it runs."""
    name, began = wanted["metadata"]["name"], time.perf_counter()
    await client.create(kinds.POD, wanted)
    await watcher.until(lambda: name in watcher.running)
    return (watcher.running[name] - began) * 1e3


async def run(cluster: TestCluster, options: argparse.Namespace) -> None:
    kubelet, watcher = cluster.launcher.layout.data(TROUBLED) / "kubelet", Watcher()
    async with patient_client(cluster) as client, TaskSet("benchmark") as tasks:
        tasks.spawn(watcher.follow(client), name="watch")
        spec = {"volumeLifecycleModes": ["Ephemeral"], "podInfoOnMount": True}
        await client.create(kinds.CSI_DRIVER, {"metadata": {"name": DRIVER}, "spec": spec})
        with driver(kubelet) as process:
            await start(client, watcher, pod("served", TROUBLED, with_volume=True))
            await start(client, watcher, pod("warm", PLAIN))
            process.send_signal(signal.SIGSTOP)
            for number in range(options.stuck):
                await client.create(kinds.POD, pod(f"stuck-{number}", TROUBLED, with_volume=True))
            async with asyncio.timeout(PATIENCE):  # Each call has a record before it is made.
                while len(os.listdir(kubelet / "csi")) <= options.stuck:
                    await asyncio.sleep(0.1)
            times: dict[str, list[float]] = {TROUBLED: [], PLAIN: []}
            for number in range(options.runs):
                for node, found in times.items():
                    found.append(await start(client, watcher, pod(f"{node}-{number}", node)))
                    await asyncio.sleep(0.05)  # For its Events.
    assert not any(name.startswith("stuck") for name in watcher.running)
    report(f"beside {options.stuck} pods that wait for a driver", times[TROUBLED], "ms")
    report("on a node without a driver", times[PLAIN], "ms")
    print(f"ratio: {statistics.median(times[TROUBLED]) / statistics.median(times[PLAIN]):.2f}")


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--runs", type=int, default=30, help="pod starts on each node")
    parser.add_argument("--stuck", type=int, default=50, help="pods that wait for the driver")
    options = parser.parse_args()
    if os.geteuid():
        parser.error("only root's nodes mount CSI volumes")
    with fresh_cluster(1, 2, max_pods=options.runs + options.stuck + 1) as cluster:
        ImageTable(cluster.launcher.layout).add("sleeper:1", ("sleep", "3600"))
        uvloop.run(run(cluster, options))


if __name__ == "__main__":
    main()
