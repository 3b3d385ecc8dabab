#!/usr/bin/env python3
"""Benchmark how much a flood by one user delays another user, and a node's heartbeats.

    benchmarks/fairness.py [--rounds 5] [--seconds 2] [--only TEXT]

The cluster has one replica and the default FlowSchemas. The flood comes from another process, and
ignores Retry-After. Rounds with and without it alternate, and their latencies are pooled.
"""

import argparse
import asyncio
import contextlib
import itertools
import multiprocessing
import time
from collections import defaultdict
from collections.abc import Callable
from multiprocessing.sharedctypes import Synchronized
from multiprocessing.synchronize import Event

import http_load
import orjson
import uvloop
from http_load import Connection, Endpoint, Request
from measuring import fresh_cluster, percentile

from podling.aiokit.clock import system_wall_clock
from podling.aiokit.components import allow_many_files
from podling.cluster.identity import credentials
from podling.cluster.identity.certificates import Subject
from podling.cluster.identity.tls import client_context
from podling.cluster.layout import Layout
from podling.testing.cluster import TestCluster

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
LISTED = "/api/v1/namespaces/kube-public/configmaps"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
PAUSE = 0.003
"""Seconds between two requests of the other user."""
GET = Request("GET", f"{CONFIG_MAPS}/kube-root-ca.crt")
CREATE = Request("POST", CONFIG_MAPS, b'{"metadata":{"generateName":"a"},"data":{"a":"b"}}')
FLOODS = {
    "gets, 100 connections": (GET, 100),
    "creates, 100 connections": (CREATE, 100),
    "gets, 1,000 connections": (GET, 1000),
    "lists of 500 objects, 100 connections": (Request("GET", LISTED), 100),
}
USERS = {
    "flooder": Subject("flooder", ["benchmark"]),
    "other": Subject("other", ["benchmark"]),
    "beating": Subject("system:node:beating", ["benchmark", "system:nodes"]),
}


async def connect(
    layout: Layout, address: tuple[str, int], user: str, count: int
) -> list[Connection]:
    return await http_load.connect([Endpoint(*address, client_context(layout, user))], count)


def flood(
    layout: Layout,
    address: tuple[str, int],
    name: str,
    on: Event,
    idle: Event,
    served: "Synchronized[int]",
) -> None:
    """Send requests as fast as they are answered, whenever `on` is set. Runs until terminated."""
    request, count = FLOODS[name]

    async def keep_sending(connection: Connection) -> None:
        while on.is_set():
            with contextlib.suppress(ValueError):  # It was refused.
                await connection.send(request)
                served.value += 1

    async def main() -> None:
        connections = []
        for _ in range(count):
            connections += await connect(layout, address, "flooder", 1)
            await connections[-1].send(GET)  # The server closes connections that stay silent.
        while on.wait():
            await asyncio.gather(*map(keep_sending, connections))
            idle.set()

    allow_many_files()
    uvloop.run(main())


class Others:
    """The user and the node whose latencies are measured."""

    def __init__(self, user: Connection, node: Connection) -> None:
        self._user = user
        self._node = node
        self._beats = itertools.count(1)

    async def measure(self, seconds: float, times: dict[str, list[float]]) -> None:
        ends = time.perf_counter() + seconds
        while time.perf_counter() < ends:
            beat = orjson.dumps({"spec": {"leaseDurationSeconds": next(self._beats)}})
            renew = Request("PATCH", f"{LEASES}/beating", beat, "application/merge-patch+json")
            for what, connection, request in (
                ("get", self._user, GET),
                ("create", self._user, CREATE),
                ("heartbeat", self._node, renew),
            ):
                began = time.perf_counter()
                await connection.send(request)
                times[what].append(1000 * (time.perf_counter() - began))
                await asyncio.sleep(PAUSE)


async def compare(
    layout: Layout, address: tuple[str, int], name: str, others: Others, options: argparse.Namespace
) -> None:
    context = multiprocessing.get_context("spawn")
    on, idle, served = context.Event(), context.Event(), context.Value("q", 0)
    process = context.Process(
        target=flood, args=(layout, address, name, on, idle, served), daemon=True
    )
    process.start()
    calm: dict[str, list[float]] = defaultdict(list)
    flooded: dict[str, list[float]] = defaultdict(list)
    count = 0

    async def wait_until(holds: Callable[[], bool]) -> None:
        while not holds():
            if not process.is_alive():
                raise SystemExit("the process of the flood has failed")
            await others.measure(0.1, defaultdict(list))

    try:
        on.set()
        await wait_until(lambda: served.value > 0)
        for _ in range(options.rounds):
            idle.clear()
            on.set()
            await others.measure(1.0, defaultdict(list))
            before = served.value
            await others.measure(options.seconds, flooded)
            count += served.value - before
            on.clear()
            await wait_until(idle.is_set)
            await others.measure(options.seconds, calm)
    finally:
        process.terminate()
        process.join()
    print(f"flood of {name}: {count / options.rounds / options.seconds:.0f} served per second")
    for what, times in flooded.items():
        before50, before99 = (percentile(calm[what], share) for share in (0.5, 0.99))
        during50, during99 = (percentile(times, share) for share in (0.5, 0.99))
        print(
            f"  {what:<10} p50 {before50:6.2f} -> {during50:6.2f} ms   p99 {before99:6.2f} -> "
            f"{during99:6.2f} ms ({during99 / before99:.1f} x; goal 2)   max {max(times):6.1f} ms"
        )


async def run(cluster: TestCluster, options: argparse.Namespace) -> None:
    layout, loaded = cluster.launcher.layout, cluster.launcher.load()
    address = loaded.replicas[0].address, loaded.replicas[0].api_port
    signer = credentials.authority(layout, loaded, system_wall_clock)
    for name, subject in USERS.items():
        signer.issue(subject, layout.certificate(name), layout.key(name))
    cluster.kubectl(
        "create", "clusterrolebinding", "b", "--clusterrole=cluster-admin", "--group=benchmark"
    )
    (user,), (node,) = [await connect(layout, address, name, 1) for name in ("other", "beating")]
    await node.send(Request("POST", LEASES, b'{"metadata":{"name":"beating"}}'))
    await http_load.send_all([user], [Request("POST", LISTED, CREATE.body)] * 500)
    others = Others(user, node)
    for name in FLOODS:
        if options.only in name:
            await compare(layout, address, name, others, options)


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=2.0)
    parser.add_argument("--only", default="", help="run only the floods with this in their name")
    options = parser.parse_args()
    with fresh_cluster(1, 0) as cluster:
        uvloop.run(run(cluster, options))


if __name__ == "__main__":
    main()
