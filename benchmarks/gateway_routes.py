#!/usr/bin/env python3
"""Benchmark how soon an HTTPRoute is in force among many, and requests while routes keep changing.

    benchmarks/gateway_routes.py [--routes 1000] [--rate 200] [--seconds 10] [--crds DIRECTORY]

It needs haproxy, and Gateway API's CRDs, which `scripts/build_go_clients gateway` provides.
"""

import argparse
import asyncio
import contextlib
import itertools
import tempfile
import time
from collections import Counter
from pathlib import Path

import aiohttp
from in_turns import node_process, wait_until
from measuring import cpu_seconds, fresh_cluster, patient_client, percentile, report
from service_proxy import SERVICE_PORT, cluster_ip, web_server

from podling.kube.client.client import Client
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.testing.cluster import TestCluster

ROUTE = Kind("gateway.networking.k8s.io", "v1", "HTTPRoute", "httproutes", namespaced=True)
PORT = 18093
GATEWAY = f"""
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{name: main}}
spec:
  gatewayClassName: podling
  listeners: [{{name: http, port: {PORT}, protocol: HTTP}}]
"""
NEW_ROUTES = 50


def spec(number: int, version: int = 0) -> Object:
    stamp = {"set": [{"name": "version", "value": str(version)}]}
    rule = {
        "matches": [{"path": {"value": f"/{number}"}}],
        "filters": [{"type": "ResponseHeaderModifier", "responseHeaderModifier": stamp}],
        "backendRefs": [{"name": "web", "port": SERVICE_PORT}],
    }
    return {"parentRefs": [{"name": "main"}], "rules": [rule]}


async def create(client: Client, number: int) -> None:
    named = {"apiVersion": ROUTE.api_version, "kind": ROUTE.kind}
    route = named | {"metadata": {"name": f"r{number}"}, "spec": spec(number)}
    await client.create(ROUTE, route, "default")


async def status_of(http: aiohttp.ClientSession, number: int) -> int:
    try:
        async with http.get(f"/{number}") as response:
            await response.read()
            return response.status
    except aiohttp.ClientError:
        return 0


async def statuses_settle(client: Client) -> float:
    """Return the seconds until every route's status is that of its generation."""
    began = time.perf_counter()
    while any(map(lags, (await client.list(ROUTE)).items)):
        await asyncio.sleep(1)
    return time.perf_counter() - began


def lags(route: Object) -> bool:
    parents = route.get("status", {}).get("parents")
    return not parents or parents[0]["conditions"][0]["observedGeneration"] != meta.generation(
        route
    )


async def new_routes(client: Client, http: aiohttp.ClientSession, first: int) -> None:
    since_sent, since_stored = [], []
    for number in range(first, first + NEW_ROUTES):
        sent = time.perf_counter()
        await create(client, number)
        stored = time.perf_counter()
        while await status_of(http, number) != 200:
            await asyncio.sleep(0.001)
        since_sent.append((time.perf_counter() - sent) * 1e3)
        since_stored.append((time.perf_counter() - stored) * 1e3)
        await asyncio.sleep(0.1)
    report("a new route is in force, from the request to create it (goal 30)", since_sent, "ms")
    report("    from the response to that request", since_stored, "ms")


async def churn(client: Client, http: aiohttp.ClientSession, options: argparse.Namespace) -> None:
    answers: Counter[int] = Counter()
    writes: list[float] = []

    async def load() -> None:
        for number in itertools.cycle(range(options.routes)):
            answers[await status_of(http, number)] += 1
            await asyncio.sleep(0.002)

    async def change(step: int) -> None:
        number, sent = step % options.routes, time.perf_counter()
        await client.patch(ROUTE, f"r{number}", {"spec": spec(number, step + 1)}, "default")
        writes.append((time.perf_counter() - sent) * 1e3)

    loads, began = [asyncio.create_task(load()) for _ in range(4)], time.perf_counter()
    async with asyncio.TaskGroup() as changes:
        for step in range(options.rate * options.seconds):
            await asyncio.sleep(began + step / options.rate - time.perf_counter())
            changes.create_task(change(step))
    rate = len(writes) / (time.perf_counter() - began)
    for task in loads:
        task.cancel()
    failed = answers.total() - answers[200]
    print(f"{rate:.0f} changes a second: {failed} of {answers.total()} requests failed")
    print(
        f"    a write took {percentile(writes, 0.5):.0f} ms, p99 {percentile(writes, 0.99):.0f} ms"
    )


async def measure(cluster: TestCluster, url: str, options: argparse.Namespace) -> None:
    async with patient_client(cluster) as client, aiohttp.ClientSession(url) as http:
        for number in range(options.routes):
            await create(client, number)
        print(f"statuses of the new routes followed after {await statuses_settle(client):.1f} s")
        await new_routes(client, http, options.routes)
        used = sum(cpu_seconds(node_process(cluster)))
        await churn(client, http, options)
        print(f"    the node used {sum(cpu_seconds(node_process(cluster))) - used:.1f} s of CPU")
        print(f"    statuses followed after {await statuses_settle(client):.1f} s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--routes", type=int, default=1000)
    parser.add_argument("--rate", type=int, default=200, help="route changes a second")
    parser.add_argument("--seconds", type=int, default=10)
    built = Path(__file__).resolve().parents[1] / ".venv/go/gateway-crds/standard"
    parser.add_argument("--crds", default=str(built), help="the directory of the CRDs")
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        cluster = stack.enter_context(fresh_cluster(1, 1, network="loopback"))
        node = cluster.launcher.load().nodes[0].address
        stack.enter_context(web_server(folder, node))
        cluster_ip(cluster, node)
        cluster.kubectl("apply", "--server-side", "-f", options.crds)
        cluster.kubectl("wait", "--for=condition=Established", "crd", "--all")
        cluster.kubectl("apply", "-f", "-", stdin=GATEWAY)
        address = ("get", "gateway/main", "-o=jsonpath={.status.addresses[*].value}")
        wait_until(lambda: cluster.kubectl(*address))
        asyncio.run(measure(cluster, f"http://{cluster.kubectl(*address)}:{PORT}", options))


if __name__ == "__main__":
    main()
