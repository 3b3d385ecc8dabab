#!/usr/bin/env python3
"""Benchmark the peak memory of a replica while 100,000 pods are listed page by page.

    benchmarks/large_list.py [--pods 100000]

The pods are copies of one that the API server has admitted and defaulted. They are written straight
to the store, which is much faster, and name a scheduler that does not exist. They are listed twice:
at rest, when the watch cache serves all pages, and with a write after the first page, when the
store serves the others from its history.
"""

import argparse
import re
import sys
import uuid
from pathlib import Path

import uvloop
from measuring import Goal, ProcessorTime, fresh_cluster, patient_client, report

from podling.aiokit import ids
from podling.cluster.state.cluster_file import store_of
from podling.controlplane.apiserver.storage import encoded
from podling.controlplane.apiserver.storage.interface import Put
from podling.kube.client.client import Client
from podling.kube.kinds import POD
from podling.kube.objects.meta import Object
from podling.programs.adapters.storage_socket.storage_client import StorageClient
from podling.testing.cluster import TestCluster

MEMORY = Goal(1500, "MB")
BATCH, PAGE = 100, 500


def pod() -> Object:
    container = {
        "name": "web",
        "image": "example.com/web:1",
        "ports": [{"containerPort": 8080}],
        "resources": {"requests": {"cpu": "100m", "memory": "64Mi"}},
    }
    return {
        "metadata": {"generateName": "a-", "labels": {"app": "web", "tier": "front"}},
        "spec": {"schedulerName": "none", "containers": [container]},
    }


def copy_of(template: Object, name: str) -> Put:
    metadata = {
        **template["metadata"],
        "name": name,
        "uid": str(uuid.uuid5(uuid.NAMESPACE_DNS, name)),
    }
    value = encoded.dump({**template, "metadata": metadata})
    return Put(f"/registry/pods/default/{name}".encode(), value, 0, 0)


async def fill(cluster: TestCluster, client: Client, count: int) -> None:
    template = await client.create(POD, pod(), "default")
    print(f"{count} pods of {len(encoded.dump(template))} bytes", flush=True)
    layout = cluster.launcher.layout
    socket = layout.root / layout.socket(store_of("replica-1"))
    store = StorageClient(str(socket), ids.system_rng(), lambda _, error: sys.exit(str(error)))
    await store.start()
    for first in range(0, count, BATCH):
        await store.put_all([copy_of(template, f"web-{first + n:06}") for n in range(BATCH)])
        await client.list(POD, "kube-public")  # returns when the watch cache has caught up
    await store.stop()


async def list_all(client: Client, *, with_write: bool) -> int:
    listed = 0
    async for page in client.pages(POD, "default", limit=PAGE):
        if with_write and not listed:
            await client.create(POD, pod(), "default")
        listed += len(page.items)
    return listed


def peak_megabytes(pid: int) -> float:
    (kilobytes,) = re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())
    return int(kilobytes) * 1024 / 1e6


async def measure(cluster: TestCluster, count: int) -> None:
    used = ProcessorTime(cluster)
    async with patient_client(cluster) as client:
        await fill(cluster, client, count)
        used.report(count, "pod")
        for with_write in (False, True):
            used.restart()
            listed = await list_all(client, with_write=with_write)
            print(f"listed {listed} in {used.wall():.1f} s, {with_write=}")
            used.report(listed // PAGE, "page")
    peaks = {name: round(peak_megabytes(pid)) for name, pid in used.pids.items()}
    print(f"peak resident megabytes: {peaks}")
    report("API server, controllers and store", [sum(peaks.values())], "MB", MEMORY)


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--pods", type=int, default=100_000)
    count = parser.parse_args().pods
    with fresh_cluster(replicas=1, nodes=0) as cluster:
        uvloop.run(measure(cluster, count))


if __name__ == "__main__":
    main()
