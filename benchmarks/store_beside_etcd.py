#!/usr/bin/env python3
"""Compare `podling store` with etcd over gRPC, in turns on the same machine and disk.

    benchmarks/store_beside_etcd.py [--only puts reads events check-perf] [--clients 1 16 64 256]

Each has three members on loopback and syncs every write to disk. The load comes from h2load
(Debian: nghttp2-client), which is far cheaper than any gRPC library's client, so the servers have
the two cores almost to themselves. Each client is one connection to the leader with one call in
flight, for a single key of 256 bytes. Prints medians and ratios.

    puts        Every put must create a revision.
    reads       They are linearizable, and every one must return the value.
    events      One client puts, until 1,000 watch streams on 10 connections have every event.
    check-perf  `etcdctl check perf --load xl` on one member, which takes a minute for each.
"""

import argparse
import asyncio
import contextlib
import os
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

import grpc
import uvloop
from measuring import cpu_seconds

from podling.aiokit.rpc import client, framing
from podling.aiokit.rpc.connection import RpcLimits
from podling.controlplane.etcdpb import rpc_pb2, rpc_pb2_grpc
from tests.faults.members import PODLING_STORE, Members, loopback_places

KEY, VALUE = b"bench", os.urandom(256)
PUT, RANGE = rpc_pb2.PutRequest(key=KEY, value=VALUE), rpc_pb2.RangeRequest(key=KEY)
PROGRAMS = {"etcd": ("etcd",), "podling": PODLING_STORE}
DEFAULT_TIMES = {"--election-timeout": "1000", "--heartbeat-interval": "100"}
CONNECTIONS, STREAMS = 10, 100
PARTS = ("puts", "reads", "events", "check-perf")

#: Makes about so many operations at an endpoint, and returns their number and their seconds.
Load = Callable[[str, int], tuple[int, float]]


@contextlib.contextmanager
def running(name: str, size: int) -> Iterator[Members]:
    with tempfile.TemporaryDirectory(dir=Path.cwd()) as folder:
        places = loopback_places(size)
        with Members(Path(folder), places, flags=DEFAULT_TIMES, program=PROGRAMS[name]) as members:
            yield members


def leader(members: Members) -> str:
    """Wait for a leader and return its endpoint."""
    deadline = time.monotonic() + 30
    while time.monotonic() < deadline:
        for endpoint in (each.place.client for each in members):
            with contextlib.suppress(grpc.RpcError), grpc.insecure_channel(endpoint) as channel:
                maintenance = rpc_pb2_grpc.MaintenanceStub(channel)
                status = maintenance.Status(rpc_pb2.StatusRequest(), timeout=1)
                if status.leader == status.header.member_id:
                    return endpoint
        time.sleep(0.1)
    sys.exit(f"no leader within 30 s\n{members.said()}")


def put_once(endpoint: str) -> int:
    """Put the key, and return the new revision."""
    with grpc.insecure_channel(endpoint) as channel:
        return (
            rpc_pb2_grpc.KVStub(channel).Put(PUT, wait_for_ready=True, timeout=60).header.revision
        )


def h2load(endpoint: str, request: Any, clients: int, count: int) -> tuple[float, int]:
    """Make `count` calls, and return their seconds and the bytes of their responses."""
    method = type(request).__name__.removesuffix("Request")
    with tempfile.NamedTemporaryFile(buffering=0) as body:
        body.write(framing.frame(request.SerializeToString()))
        output = subprocess.check_output(
            ["h2load", f"-n{count}", f"-c{clients}", "-m1", f"-d{body.name}",
             "-H", "content-type: application/grpc", "-H", "te: trailers",
             f"http://{endpoint}/etcdserverpb.KV/{method}"],
            text=True,
        )  # fmt: skip
    found = re.search(r"([0-9.]+) req/s.*\((\d+)\) data", output, re.DOTALL)
    assert found is not None, output
    return count / float(found[1]), int(found[2])


def puts(clients: int, endpoint: str, count: int) -> tuple[int, float]:
    before = put_once(endpoint)
    seconds, _ = h2load(endpoint, PUT, clients, count)
    if (made := put_once(endpoint) - before - 1) != count:
        sys.exit(f"{count} puts became {made} revisions")
    return count, seconds


def reads(clients: int, endpoint: str, count: int) -> tuple[int, float]:
    put_once(endpoint)
    _, each = h2load(endpoint, RANGE, 1, 1)
    seconds, size = h2load(endpoint, RANGE, clients, count)
    if each < len(VALUE) or size != count * each:
        sys.exit(f"{count} reads of {each} bytes returned {size} bytes")
    return count, seconds


class EventCounter(asyncio.Protocol):
    """Counts the values on a connection without decoding it, which would limit the rate."""

    def __init__(self, expected: int) -> None:
        self.done = asyncio.Event()
        self._missing = expected
        self._tail = b""

    def data_received(self, data: bytes) -> None:
        data = self._tail + data
        self._missing -= data.count(VALUE[:8])
        self._tail = data[-7:]
        if not self._missing:
            self.done.set()


async def events(endpoint: str, count: int) -> tuple[int, float]:
    # Nothing opens the streams' windows again, and they have room for this many.
    changes = min(max(count // (CONNECTIONS * STREAMS), 20), 2000)
    watch = rpc_pb2.WatchRequest(create_request={"key": KEY}).SerializeToString()
    counters = [EventCounter(changes * STREAMS) for _ in range(CONNECTIONS)]
    async with asyncio.timeout(120), contextlib.AsyncExitStack() as stack:
        for counter in counters:
            channel = await stack.enter_async_context(client.connect(endpoint, RpcLimits(1024)))
            for _ in range(STREAMS):
                await channel.ask("/etcdserverpb.Watch/Watch", watch).receive()
            channel.transport.set_protocol(counter)
            stack.callback(channel.transport.set_protocol, channel)
        began = time.perf_counter()
        await asyncio.to_thread(h2load, endpoint, PUT, 1, changes)
        for counter in counters:
            await counter.done.wait()
        return changes * CONNECTIONS * STREAMS, time.perf_counter() - began


def cpu_of(members: Members) -> float:
    return sum(sum(cpu_seconds(each.process.pid)) for each in members)


def measure(members: Members, load: Load, count: int) -> tuple[float, float]:
    """Return the operations per second, and the CPU microseconds of all members for each."""
    endpoint, before = leader(members), cpu_of(members)
    count, seconds = load(endpoint, count)
    return count / seconds, (cpu_of(members) - before) / count * 1e6


def compare(title: str, load: Load, warm_up: int, options: argparse.Namespace) -> None:
    with running("etcd", 3) as etcd, running("podling", 3) as podling:
        sizes = {
            members: max(round(measure(members, load, warm_up)[0] * options.seconds), warm_up)
            for members in (etcd, podling)
        }
        rounds = [
            [*measure(etcd, load, sizes[etcd]), *measure(podling, load, sizes[podling])]
            for _ in range(options.rounds)
        ]
    theirs, their_cpu, ours, our_cpu = map(statistics.median, zip(*rounds, strict=True))
    print(
        f"{title:24} podling {ours:8,.0f}/s {our_cpu:5.0f} us CPU   "
        f"etcd {theirs:8,.0f}/s {their_cpu:5.0f} us CPU   {ours / theirs:.2f} x etcd",
        flush=True,
    )


def check_perf(name: str) -> int:
    with running(name, 1) as members:
        command = ["etcdctl", f"--endpoints={leader(members)}", "check", "perf", "--load=xl"]
        output = subprocess.run(command, capture_output=True, text=True, check=False).stdout
    verdicts = re.findall(r"(?:PASS|FAIL): .*", output)
    print(f"check perf, {name}: {'; '.join(verdicts)}", flush=True)
    return int(re.findall(r"(\d+) writes/s", output)[0])


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS)
    parser.add_argument("--clients", type=int, nargs="+", default=[1, 16, 64, 256])
    parser.add_argument("--seconds", type=float, default=2.0, help="of one round")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    for program in ("etcd", "etcdctl", "h2load"):
        if shutil.which(program) is None:
            sys.exit(f"{program} is missing (Debian: etcd-server, etcd-client, nghttp2-client)")
    for name, load in (("puts", puts), ("reads", reads)):
        for clients in options.clients if name in options.only else ():
            title = f"{name}, {clients} clients"
            compare(title, partial(load, clients), 200 + 20 * clients, options)
    if "events" in options.only:
        compare("events, 1,000 watchers", lambda *given: uvloop.run(events(*given)), 1, options)
    if "check-perf" in options.only:
        print(f"check perf: {check_perf('podling') / check_perf('etcd'):.2f} x etcd")


if __name__ == "__main__":
    main()
