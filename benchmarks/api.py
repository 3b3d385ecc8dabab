#!/usr/bin/env python3
"""Benchmark each kind of API request against the real Kubernetes API machinery.

    benchmarks/api.py [--rounds 5] [--replicas 1] [--objects 5000] [--writes 1500] [--alone]

The objects are 1 KB: ConfigMaps and a custom resource on Podling, and the same custom resource on
k8s.io/apiextensions-apiserver with a real etcd (one member, fsync on). TLS and authorization are on
everywhere. The targets take turns in every round. The output shows medians, and ratios within a
round. Lists are served from the servers' caches (resourceVersion=0), as for informers, because on
etcd 3.4 the upstream server reads all other lists from etcd.

The first build of the upstream server takes a quarter of an hour. Only Podling is measured if Go or
etcd is missing, with --alone, or with more than one replica.
"""

import argparse
import asyncio
import contextlib
import statistics
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass, replace

import http_load
import orjson
import peer
import uvloop
from http_load import Endpoint, Request
from measuring import cpu_seconds, fresh_cluster

from podling.cluster.identity.tls import client_context
from podling.cluster.layout import ADMIN
from podling.testing.cluster import TestCluster

CLIENTS = 16
WATCHERS = 200
EVENTS = 40
LISTS = 10
REST_SECONDS = 5
TICK = 0.01
"""The resolution of Linux's CPU time accounting, in seconds."""
WATCHING = f"{WATCHERS} watchers, {EVENTS} events"
GOALS = {
    "create": (2.5, 0.35),
    "get": (3, 0.33),
    "merge patch": (2.5, 0.35),
    "list": (20, 0.05),
    "list by a label that none has": (2, 0.5),
    WATCHING: (2, 0.5),
}
"""Goals for the rate and CPU time of Podling's ConfigMaps, relative to upstream's custom
resource.
"""
CUSTOM_MAX = 1.3
"""Goal for the CPU time of Podling's custom resources, relative to its ConfigMaps."""
GROUP, VERSION = "benchmarks.podling.dev", "v1"
TEXT = {"type": "object", "additionalProperties": {"type": "string"}}
DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": f"notes.{GROUP}"},
    "spec": {
        "group": GROUP,
        "scope": "Namespaced",
        "names": {"plural": "notes", "singular": "note", "kind": "Note", "listKind": "NoteList"},
        "versions": [
            {
                "name": VERSION,
                "served": True,
                "storage": True,
                "schema": {"openAPIV3Schema": {"type": "object", "properties": {"data": TEXT}}},
            }
        ],
    },
}
DATA = {f"key-{number}": "x" * 80 for number in range(10)}


@dataclass(frozen=True)
class Target:
    """A benchmark target: one resource on one API server, or on several replicas of it."""

    name: str
    endpoints: Sequence[Endpoint]
    pids: Sequence[int]
    api: str
    """The API path of the resource's group version."""
    resource: str
    at_rest: float = 0.0
    """The CPU seconds per second that the servers use while idle."""

    def objects(self, namespace: str) -> str:
        return f"{self.api}/namespaces/{namespace}/{self.resource}"

    def create(self, namespace: str, name: str) -> Request:
        kind = {"configmaps": ("v1", "ConfigMap")}.get(
            self.resource, (f"{GROUP}/{VERSION}", "Note")
        )
        labels = {"app": "web", "team": name[-1]}
        obj = {
            "apiVersion": kind[0],
            "kind": kind[1],
            "metadata": {"name": name, "namespace": namespace, "labels": labels},
            "data": DATA,
        }
        return Request("POST", self.objects(namespace), orjson.dumps(obj))

    def patch(self, namespace: str, name: str, value: str) -> Request:
        body = orjson.dumps({"data": {"key-0": value}})
        path = f"{self.objects(namespace)}/{name}"
        return Request("PATCH", path, body, "application/merge-patch+json")

    def cpu(self) -> float:
        return sum(sum(cpu_seconds(pid)) for pid in self.pids)


@dataclass(frozen=True)
class Result:
    """The measurement of one kind of request in one round."""

    rate: float
    """Requests per second."""
    cpu: float
    """The servers' CPU seconds per request, minus their idle usage."""


#: Target -> kind of request -> one result per round.
Results = dict[str, dict[str, list[Result]]]


async def timed(target: Target, count: int, work: Awaitable[None]) -> Result:
    cpu, began = target.cpu(), time.perf_counter()
    await work
    seconds = time.perf_counter() - began
    spent = target.cpu() - cpu - target.at_rest * seconds
    return Result(count / seconds, max(spent, TICK) / count)


async def measure(target: Target, number: int, writes: int, only: str) -> dict[str, Result]:
    """Run one round against one target. The objects are created even if `only` skips that
    request.
    """
    names = [f"round-{number}-{each}" for each in range(writes)]
    path = target.objects("measured")
    connections = await http_load.connect(target.endpoints, CLIENTS)
    listed = f"{target.objects('listed')}?resourceVersion=0"
    requests = {
        "create": [target.create("measured", name) for name in names],
        "get": [Request("GET", f"{path}/{name}") for name in names],
        "merge patch": [target.patch("measured", name, "new") for name in names],
        "list": [Request("GET", listed)] * LISTS,
        "list by a label that none has": [
            Request("GET", f"{listed}&labelSelector=app%3Dnone"),
        ]
        * (LISTS * 10),
    }
    found = {}
    for what, wanted in requests.items():
        if only in what or what == "create":
            clients = connections if len(wanted) == writes else connections[:1]
            found[what] = await timed(target, len(wanted), http_load.send_all(clients, wanted))
    if only in WATCHING:
        found[WATCHING] = await _watched(target, connections)
    for each in connections:
        each.close()
    return found


async def _watched(target: Target, connections: Sequence[http_load.Connection]) -> Result:
    """Measure the time from changing a few objects until every watcher has received all changes."""
    watches = await http_load.watch(
        target.endpoints, WATCHERS, f"{target.objects('watched')}?watch=true", EVENTS
    )
    changes = [
        target.patch("watched", f"watched-{number}", str(time.monotonic_ns()))
        for number in range(EVENTS)
    ]

    async def deliver() -> None:
        for watch in watches:
            watch.expect(len(changes))
        await http_load.send_all(connections, changes)
        for watch in watches:
            await watch.seen

    result = await timed(target, EVENTS * WATCHERS, deliver())
    for watch in watches:
        watch.close()
    return result


async def prepare(target: Target, objects: int) -> None:
    """Create the objects that the list and watch measurements use."""
    connections = await http_load.connect(target.endpoints, CLIENTS)
    wanted = [target.create("listed", f"listed-{each}") for each in range(objects)]
    wanted += [target.create("watched", f"watched-{each}") for each in range(EVENTS)]
    await http_load.send_all(connections, wanted)
    for each in connections:
        each.close()


async def define(target: Target, *, with_namespaces: bool) -> None:
    """Create the CRD and, if the server supports namespaces, the benchmark's namespaces."""
    (connection,) = await http_load.connect(target.endpoints[:1], 1)
    path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
    await connection.send(Request("POST", path, orjson.dumps(DEFINITION)))
    for name in ("listed", "measured", "watched") if with_namespaces else ():
        body = orjson.dumps({"metadata": {"name": name}})
        await connection.send(Request("POST", "/api/v1/namespaces", body))
    deadline = time.monotonic() + 30
    while time.monotonic() < deadline:
        with contextlib.suppress(ValueError):
            return await connection.send(Request("GET", target.objects("listed")))
    raise TimeoutError(f"{target.name}: the custom resource is not served")


def ours(cluster: TestCluster) -> tuple[Target, Target]:
    """Return Podling's two targets: ConfigMaps and the custom resource."""
    launcher = cluster.launcher
    context = client_context(launcher.layout, ADMIN)
    replicas = launcher.load().replicas
    endpoints = [Endpoint(each.address, each.api_port, context) for each in replicas]
    pids = [pid for name in launcher.load().process_names if (pid := launcher.pid(name))]
    return (
        Target("ConfigMap", endpoints, pids, "/api/v1", "configmaps"),
        Target("custom", endpoints, pids, f"/apis/{GROUP}/{VERSION}", "notes"),
    )


@contextlib.contextmanager
def theirs(cluster: TestCluster) -> Iterator[Target]:
    own = ours(cluster)[1]
    with peer.running(cluster) as server:
        endpoint = Endpoint(own.endpoints[0].host, server.port, own.endpoints[0].context)
        yield Target("Kubernetes", [endpoint], server.pids, own.api, own.resource)


def ratio(
    results: Results, what: str, one: str, other: str, value: Callable[[Result], float]
) -> float:
    """Return the median over all rounds of the ratio between the targets `one` and `other`."""
    pairs = zip(results[one][what], results[other][what], strict=True)
    return statistics.median(value(a) / value(b) for a, b in pairs)


def show(results: Results) -> None:
    for what, (rate_goal, cpu_goal) in GOALS.items():
        if not all(found[what] for found in results.values()):
            continue
        print(what)
        for name, found in results.items():
            rate = statistics.median(each.rate for each in found[what])
            cpu = statistics.median(each.cpu for each in found[what])
            print(f"  {name:<12}{rate:10.0f} /s {cpu * 1e6:10.0f} us of processor time")
        if "Kubernetes" in results:
            rate = ratio(results, what, "ConfigMap", "Kubernetes", lambda each: each.rate)
            cpu = ratio(results, what, "ConfigMap", "Kubernetes", lambda each: each.cpu)
            print(f"  ConfigMap / Kubernetes: rate {rate:.2f} (goal {rate_goal:g}), "
                  f"CPU {cpu:.2f} (goal {cpu_goal:g})")  # fmt: skip
        custom = ratio(results, what, "custom", "ConfigMap", lambda each: each.cpu)
        print(f"  custom / ConfigMap: CPU {custom:.2f} (goal {CUSTOM_MAX:g})")


async def rested(target: Target) -> Target:
    """Return a copy of `target` with its idle CPU usage measured."""
    cpu = target.cpu()
    await asyncio.sleep(REST_SECONDS)
    return replace(target, at_rest=(target.cpu() - cpu) / REST_SECONDS)


async def run(targets: Sequence[Target], options: argparse.Namespace) -> Results:
    results: Results = {target.name: {what: [] for what in GOALS} for target in targets}
    for target in targets[1:]:
        await define(target, with_namespaces=target.name == "custom")
    for target in targets:
        await prepare(target, options.objects)
    targets = [await rested(target) for target in targets]
    for number in range(options.rounds + 1):
        for target in targets:
            measured = await measure(target, number, options.writes, options.only)
            for what, found in measured.items():
                if number:  # the first round warms all of them
                    results[target.name][what].append(found)
    return results


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--replicas", type=int, default=1)
    parser.add_argument("--objects", type=int, default=5000, help="in the lists")
    parser.add_argument("--writes", type=int, default=1500, help="in each round")
    parser.add_argument("--only", default="", help="requests whose names have this in them")
    parser.add_argument("--alone", action="store_true", help="without the peer")
    options = parser.parse_args()
    beside = not options.alone and options.replicas == 1 and peer.build()
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(fresh_cluster(options.replicas, nodes=0))
        targets = [*ours(cluster)]
        if beside:
            targets.append(stack.enter_context(theirs(cluster)))
        show(uvloop.run(run(targets, options)))


if __name__ == "__main__":
    main()
