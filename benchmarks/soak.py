#!/usr/bin/env python3
"""Check that memory, file descriptors and disk usage stay level under steady churn.

    benchmarks/soak.py [--minutes 30] [--period 2] [--replicas 1]

Every round creates a namespace with a Deployment, a Service and ConfigMaps, and a CRD of a new
group with one large object. It waits for the pod, updates the ConfigMaps, and deletes everything.
Caches fill at first, and compaction makes a sawtooth, so the verdict compares the highest value of
the last third of the run with that of the middle third. The exit status is 1 if something grows.
"""

import argparse
import asyncio
import contextlib
import os
import sys
import time
from collections.abc import Callable

import uvloop
from measuring import fresh_cluster, memory, patient_client

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.kinds import Kind
from podling.kube.objects import errors
from podling.kube.objects.meta import Object
from podling.testing.cluster import TestCluster

LEVEL = 1.10
"""The highest ratio of the last third to the middle third that counts as level."""
SAMPLE_SECONDS = 10.0
PATIENCE = 300.0

Sample = dict[str, float]


async def until(client: Client, kind: Kind, name: str, where: str, holds: Callable) -> None:
    async with asyncio.timeout(PATIENCE):
        while not holds((await client.get(kind, name, where)).get("status", {})):
            await asyncio.sleep(0.1)


async def workload(client: Client, namespace: str) -> None:
    labels, metadata = {"app": "a"}, {"name": "a"}
    container = {"name": "a", "image": "busybox", "command": ["sleep", "1000"]}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [container]}}
    specs: dict[Kind, Object] = {
        kinds.DEPLOYMENT: {"selector": {"matchLabels": labels}, "template": template},
        kinds.SERVICE: {"selector": labels, "ports": [{"port": 8080}]},
    }
    for kind, spec in specs.items():
        await client.create(kind, {"metadata": metadata, "spec": spec}, namespace)
    await client.create(kinds.CONFIG_MAP, {"metadata": metadata}, namespace)
    for number in range(20):
        await client.patch(kinds.CONFIG_MAP, "a", {"data": {"a": str(number) * 1000}}, namespace)
    await until(client, kinds.DEPLOYMENT, "a", namespace, lambda s: s.get("readyReplicas"))


async def custom_resource(client: Client, namespace: str) -> None:
    kind = Kind(f"{namespace}.example.com", "v1", "Thing", "things", True)
    schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
    names = {"kind": kind.kind, "plural": kind.plural}
    spec = {"group": kind.group, "scope": "Namespaced", "names": names, "versions": [version]}
    definitions = kinds.CUSTOM_RESOURCE_DEFINITION
    await client.create(definitions, {"metadata": {"name": kind.resource}, "spec": spec})
    await until(client, definitions, kind.resource, "", lambda s: s.get("conditions"))
    async with asyncio.timeout(PATIENCE):
        while True:
            with contextlib.suppress(errors.NotFound):  # Its kind is not served just yet.
                thing = {"metadata": {"name": "a"}, "text": "x" * 60_000}
                await client.create(kind, thing, namespace)
                break
            await asyncio.sleep(0.1)
    await client.list(kind, namespace)
    await client.delete(definitions, kind.resource)


def sample(cluster: TestCluster) -> Sample:
    launcher, taken = cluster.launcher, {}
    for name in launcher.load().process_names:
        pid = launcher.pid(name)
        if pid is None:
            sys.exit(f"{name} has ended")
        taken[f"MB of {name}"] = memory(pid)[1]
        taken[f"descriptors of {name}"] = len(os.listdir(f"/proc/{pid}/fd"))
    for part in ("data", "logs"):
        size = 0
        for directory, _, files in os.walk(launcher.layout.root / part):
            for file in files:
                with contextlib.suppress(OSError):
                    size += os.lstat(f"{directory}/{file}").st_blocks * 512
        taken[f"MB in {part}/"] = size / 1e6
    return taken


async def soak(cluster: TestCluster, seconds: float, period: float) -> list[tuple[float, Sample]]:
    samples, began, rounds = [(0.0, sample(cluster))], time.monotonic(), 0
    async with patient_client(cluster) as client:
        while (now := time.monotonic() - began) < seconds:
            rounds += 1
            namespace = f"round-{rounds}"
            await client.create(kinds.NAMESPACE, {"metadata": {"name": namespace}})
            await asyncio.gather(workload(client, namespace), custom_resource(client, namespace))
            await client.delete(kinds.NAMESPACE, namespace)
            await asyncio.sleep(max(0.0, began + now + period - time.monotonic()))
            if now - samples[-1][0] >= SAMPLE_SECONDS:
                samples.append((now, sample(cluster)))
    print(f"{rounds} rounds in {seconds / 60:g} minutes; the highest value of each third:")
    return samples


def judge(samples: list[tuple[float, Sample]], seconds: float) -> bool:
    """Print a table of the samples and return whether every value stayed level."""
    level = True
    for name in samples[0][1]:
        first, middle, last = (
            max(taken[name] for when, taken in samples if int(3 * when / seconds) == third)
            for third in range(3)
        )
        # Logs grow until they are rotated, and a few descriptors or megabytes come and go.
        allowed = max(middle * LEVEL, middle + 5)
        verdict = "rotated" if "logs/" in name else "level" if last <= allowed else "GROWS"
        level &= verdict != "GROWS"
        print(f"{name:<32} {first:8.1f} {middle:8.1f} {last:8.1f}   {verdict}")
    return level


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--minutes", type=float, default=30, help="at least 2")
    parser.add_argument("--period", type=float, default=2, help="least seconds for a round")
    parser.add_argument("--replicas", type=int, default=1)
    options = parser.parse_args()
    seconds = 60 * max(2, options.minutes)
    with fresh_cluster(options.replicas, 1) as cluster:
        samples = uvloop.run(soak(cluster, seconds, options.period))
    sys.exit(0 if judge(samples, seconds) else 1)


if __name__ == "__main__":
    main()
