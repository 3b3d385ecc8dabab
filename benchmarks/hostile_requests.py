#!/usr/bin/env python3
"""Benchmark how long a single expensive request blocks the API server's event loop.

    benchmarks/hostile_requests.py [--rounds 3] [--only TEXT]

The server is called in process, with in-memory storage. `held` is the longest CPU time that the
loop's thread ran without yielding, so other load on the machine does not affect it. `gap` is the
longest wall-clock time between two turns of the loop.
"""

import argparse
import asyncio
import random
import statistics
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import orjson
import uvloop
from measuring import Goal, report
from prometheus_client import CollectorRegistry

from podling.aiokit.clock import system_wall_clock
from podling.aiokit.collector import ScheduledCollector
from podling.aiokit.ids import random_uuid
from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.api_core_config import ApiCoreConfig, ApiCoreDependencies
from podling.controlplane.apiserver.frontends.pipe import Pipe
from podling.controlplane.apiserver.request.messages import ApiRequest
from podling.controlplane.apiserver.storage.memory_storage import MemoryStorage
from podling.controlplane.apiserver.users import AUTHENTICATED, MASTERS, User

HELD = Goal(10, "ms")
ADMIN = User("kubernetes-admin", (MASTERS, AUTHENTICATED))
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
CUSTOM_RESOURCES = "/apis/example.com/v1/namespaces/default/notes"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
PODS = "/api/v1/namespaces/default/pods"
SIZE = 3_000_000
MERGE_PATCH = "application/merge-patch+json"
TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"


@dataclass(frozen=True)
class Case:
    """One benchmark request, which `clients` clients send concurrently."""

    name: str
    method: str
    url: str
    body: Callable[[], bytes] = bytes
    media_type: str = "application/json"
    accept: str = "application/json"
    clients: int = 1
    then: str = ""
    """A URL to read right after the request."""
    linger: float = 0.0
    """Seconds for which to keep measuring the background work that the request causes."""


def config_map(data: dict[str, str], name: str = "wide") -> bytes:
    return orjson.dumps({"metadata": {"name": name}, "data": data})


def pod(name: str, containers: int = 1) -> bytes:
    listed = [{"name": f"c{n}", "image": "x"} for n in range(containers)]
    return orjson.dumps({"metadata": {"name": name}, "spec": {"containers": listed}})


def yaml_lines(count: int) -> bytes:
    return b"metadata: {name: y}\ndata:\n" + b"".join(b"  key%d: v\n" % n for n in range(count))


def json_patch(operations: list[dict[str, Any]]) -> Callable[[], bytes]:
    return lambda: orjson.dumps(operations)


def definition() -> bytes:
    """Return a CRD, with a different default value on each call."""
    spec = {"type": "string", "default": str(time.monotonic_ns())}
    schema = {"type": "object", "properties": {"spec": spec, "data": {"type": "object"}}}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
    return orjson.dumps(
        {
            "metadata": {"name": "notes.example.com"},
            "spec": {
                "group": "example.com",
                "scope": "Namespaced",
                "names": {"plural": "notes", "kind": "Note"},
                "versions": [version],
            },
        }
    )


def large_definition() -> bytes:
    """Return a CRD with 110,000 values: as dense as Argo CD's, and close to the store's size
    limit.
    """
    name = f"large{time.monotonic_ns()}"
    large = orjson.loads(definition().replace(b"ote", name.encode()))
    part = {"type": "object", "properties": {f"key{n}": {"type": "string"} for n in range(100)}}
    schema = large["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    schema["properties"] = {f"part{n}": part for n in range(540)}
    return orjson.dumps(large)


YAML, PROTOBUF = "application/yaml", "application/vnd.kubernetes.protobuf"
JSON_PATCH, STRATEGIC = "application/json-patch+json", "application/strategic-merge-patch+json"
CASES = (
    Case("YAML: 5 kB of [", "POST", CONFIG_MAPS, lambda: b"[" * 5000, YAML),
    Case("YAML: 250 kB of lines", "POST", CONFIG_MAPS, lambda: yaml_lines(20_000), YAML),
    Case("YAML: 3 MB of lines", "POST", CONFIG_MAPS, lambda: yaml_lines(SIZE // 14), YAML),
    Case("YAML: 3 MB of empty lists", "POST", CONFIG_MAPS, lambda: b"[" + b"[]," * 999_999, YAML),
    Case("YAML: 3 MB of text", "POST", CONFIG_MAPS, lambda: b"a: " + b"b\n " * 999_999, YAML),
    Case("JSON: 3 MB of empty lists", "POST", CONFIG_MAPS, lambda: b"[" + b"[]," * 999_999),
    Case("JSON: 3 MB of text", "POST", CONFIG_MAPS,
         lambda: config_map({"a": "x, [y]\n" * 370_000})),
    Case("JSON: 29,000 keys", "POST", CONFIG_MAPS,
         lambda: config_map({f"k{n}": "v" for n in range(29_000)})),
    Case("JSON: a definition of 1.4 MB", "POST", DEFINITIONS, large_definition, linger=10),
    Case("JSON: 40,000 unknown fields", "POST", CONFIG_MAPS,
         lambda: orjson.dumps({f"k{n}": n for n in range(40_000)})),
    Case("JSON: a pod of 2,800 containers", "POST", PODS, lambda: pod("wide", 2_800)),
    Case("protobuf: 3 MB of empty messages", "POST", PODS,
         lambda: b"k8s\0" + b"\x0a\0" * (SIZE // 2), PROTOBUF),
    Case("JSON patch: 10,000 operations", "PATCH", f"{CONFIG_MAPS}/large-0",
         json_patch([{"op": "add", "path": "/data/a", "value": "b"}] * 10_000), JSON_PATCH),
    Case("JSON patch: copies", "PATCH", f"{CONFIG_MAPS}/large-0",
         json_patch([{"op": "copy", "from": "/data", "path": f"/x{n}"} for n in range(200)]),
         JSON_PATCH),
    Case("strategic patch: 10,000 containers", "PATCH", f"{PODS}/pod-0",
         lambda: pod("pod-0", 10_000), STRATEGIC),
    Case("selector of 8,000 requirements", "GET",
         f"{PODS}?labelSelector=" + ",".join(f"!k{n}" for n in range(8_000))),
    Case("selector of 8,000 values", "GET",
         f"{PODS}?labelSelector=a in (" + ",".join(f"k{n}" for n in range(8_000)) + ")"),
    Case("field selector of 250 kB", "GET", f"{PODS}?fieldSelector=" + "a" * 250_000),
    Case("another schema for 5,000 objects", "PATCH", f"{DEFINITIONS}/notes.example.com",
         definition, MERGE_PATCH, then=CUSTOM_RESOURCES),
    Case("OpenAPI, the first time", "GET", "/openapi/v3/apis/apps/v1"),
    Case("OpenAPI of the core group", "GET", "/openapi/v3/api/v1"),
    Case("discovery", "GET", "/apis"),
    Case("metrics", "GET", "/metrics"),
    Case("list of 20 MB", "GET", CONFIG_MAPS),
    Case("list of 20 MB, three clients", "GET", CONFIG_MAPS, clients=3),
    Case("deletion of all pods", "DELETE", f"{PODS}?dryRun=All"),
    Case("table of 20 MB", "GET", CONFIG_MAPS, accept=TABLE),
    Case("table of 3,000 pods, ten clients", "GET", PODS, accept=TABLE, clients=10),
)  # fmt: skip


class Turns:
    """A probe that runs on every turn of the event loop and records how long it had to wait."""

    def __init__(self) -> None:
        self.held = self.gap = 0.0

    async def watch(self) -> None:
        worked, now = time.thread_time(), time.perf_counter()
        while True:
            await asyncio.sleep(0)
            then, before = worked, now
            worked, now = time.thread_time(), time.perf_counter()
            self.held = max(self.held, worked - then)
            self.gap = max(self.gap, now - before)


async def ask(core: ApiCore, case: Case, body: bytes) -> int:
    path, _, query = case.url.partition("?")
    name, _, value = query.partition("=")
    headers = {"accept": case.accept, "content-type": case.media_type}
    request = ApiRequest(case.method, path, {name: value} if name else {}, headers, body, ADMIN)
    response = await core.handler.handle(request)
    if response.stream is not None:
        pipe = Pipe()
        writing = asyncio.ensure_future(pipe.fill(response.stream))
        async for _ in pipe.chunks():
            pass
        await writing
    return response.status


async def measure(core: ApiCore, case: Case) -> tuple[int, Turns]:
    body = case.body()
    turns = Turns()
    watching = asyncio.ensure_future(turns.watch())
    await asyncio.sleep(0)
    answers = await asyncio.gather(*(ask(core, case, body) for _ in range(case.clients)))
    if case.then:
        assert await ask(core, Case("", "GET", case.then), b"") == 200
    await asyncio.sleep(case.linger)
    watching.cancel()
    return answers[0], turns


async def fill(core: ApiCore) -> None:
    for n in range(400):
        large = Case("", "POST", CONFIG_MAPS)
        assert await ask(core, large, config_map({"a": "x" * 50_000}, f"large-{n}")) == 201
    for n in range(3000):
        assert await ask(core, Case("", "POST", PODS), pod(f"pod-{n}")) == 201
    assert await ask(core, Case("", "POST", DEFINITIONS), definition()) == 201
    while await ask(core, Case("", "GET", CUSTOM_RESOURCES), b"") != 200:
        await asyncio.sleep(0.01)
    for n in range(5000):
        note = config_map({"a": "x"}, f"note-{n}")
        assert await ask(core, Case("", "POST", CUSTOM_RESOURCES), note) == 201


async def run(rounds: int, only: str) -> None:
    def died(name: str, error: BaseException) -> None:
        raise SystemExit(f"{name} died of {error!r}")

    metrics = CollectorRegistry()
    world = ApiCoreDependencies(
        system_wall_clock,
        random_uuid,
        random.Random(1),
        CollectorRegistry(),
        None,
        died,  # type: ignore[arg-type]
    )
    config = ApiCoreConfig(
        "0.0.0",
        "127.9.0.0/18",
        compaction_seconds=0,
        disabled_plugins=frozenset({"ServiceAccount"}),
    )
    core = ApiCore(config, MemoryStorage(), world)
    await core.start()
    await core.ready()
    await fill(core)
    collector = ScheduledCollector(metrics)  # as every process of a cluster has it
    await collector.start()
    for case in CASES:
        if only not in case.name:
            continue
        found = [await measure(core, case) for _ in range(rounds)]
        held = [turns.held * 1000 for _, turns in found]
        gap = statistics.median(turns.gap * 1000 for _, turns in found)
        report(f"{case.name} ({found[0][0]}, gap {gap:.0f} ms)", held, "ms", HELD)
    await collector.stop()
    await core.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--only", default="", help="cases whose names have this in them")
    options = parser.parse_args()
    uvloop.run(run(options.rounds, options.only))


if __name__ == "__main__":
    main()
