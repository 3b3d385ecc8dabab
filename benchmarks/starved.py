#!/usr/bin/env python3
"""Compare how well `podling store` and etcd keep a leader on a CPU-starved machine.

    benchmarks/starved.py [--spinning 50] [--writers 4] [--seconds 30]

Both run at the same time, with three members each and the same timeouts, among busy-looping
processes. Writers put values sequentially into each cluster. A failed write is retried on the next
member, and its latency counts from the first attempt. For each cluster the output shows the number
of new terms, the time without a leader, and the write latencies.
"""

import argparse
import contextlib
import itertools
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field

import grpc

from benchmarks.measuring import percentile
from benchmarks.store_beside_etcd import VALUE, leader, put_once, running
from podling.controlplane.etcdpb import rpc_pb2, rpc_pb2_grpc
from tests.faults.members import Members

ATTEMPT_SECONDS = 10.0
"""The timeout of one write attempt, in seconds."""
LOOK_INTERVAL = 0.25
"""Seconds between two polls for the leader."""


@dataclass
class Seen:
    """The measurements of one cluster."""

    terms: int = 0
    """The number of Raft terms that began during the measurement."""
    leaderless: float = 0.0
    """Seconds during which no member reported itself as leader."""
    waits: list[float] = field(default_factory=list)
    """Seconds that each write took, in the order in which they ended."""


@contextlib.contextmanager
def starved(spinning: int) -> Iterator[None]:
    """Run `spinning` busy-looping processes for the duration of the `with` block."""
    command = [sys.executable, "-S", "-c", "while True: pass"]
    processes = [subprocess.Popen(command) for _ in range(spinning)]
    try:
        yield
    finally:
        for process in processes:
            process.kill()
        for process in processes:
            process.wait()


def write(members: Members, writer: int, seen: Seen, until: float) -> None:
    """Put values sequentially until `until`, and record each one's latency including retries."""
    channels = [grpc.insecure_channel(each.place.client) for each in members]
    stubs = itertools.cycle(rpc_pb2_grpc.KVStub(channel) for channel in channels)
    request = rpc_pb2.PutRequest(key=f"starved-{writer}".encode(), value=VALUE)
    stub = next(stubs)
    while (began := time.monotonic()) < until:
        while True:
            try:
                stub.Put(request, timeout=ATTEMPT_SECONDS)
                break
            except grpc.RpcError:
                stub = next(stubs)
        seen.waits.append(time.monotonic() - began)
    for channel in channels:
        channel.close()


def watch(members: Members, seen: Seen, until: float) -> None:
    """Poll the members and record new terms and the time without a leader."""
    channels = [grpc.insecure_channel(each.place.client) for each in members]
    stubs = [rpc_pb2_grpc.MaintenanceStub(channel) for channel in channels]
    first = newest = 0
    looked = time.monotonic()
    while time.monotonic() < until:
        time.sleep(LOOK_INTERVAL)
        leads = False
        for stub in stubs:
            with contextlib.suppress(grpc.RpcError):
                status = stub.Status(rpc_pb2.StatusRequest(), timeout=ATTEMPT_SECONDS)
                leads |= status.leader == status.header.member_id
                newest = max(newest, status.raftTerm)
                first = first or newest
        now = time.monotonic()
        seen.leaderless += 0.0 if leads else now - looked
        looked = now
    seen.terms = newest - first
    for channel in channels:
        channel.close()


def measure(clusters: dict[str, Members], writers: int, seconds: float) -> dict[str, Seen]:
    """Write to all clusters concurrently for `seconds` and return their measurements."""
    found = {name: Seen() for name in clusters}
    until = time.monotonic() + seconds
    threads = [
        threading.Thread(target=target, args=arguments)
        for name, members in clusters.items()
        for target, arguments in [
            (watch, (members, found[name], until)),
            *((write, (members, number, found[name], until)) for number in range(writers)),
        ]
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return found


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--spinning", type=int, default=50)
    parser.add_argument("--writers", type=int, default=4)
    parser.add_argument("--seconds", type=float, default=30.0)
    options = parser.parse_args()
    if shutil.which("etcd") is None:
        sys.exit("etcd is missing (Debian: etcd-server)")
    with running("etcd", 3) as etcd, running("podling", 3) as podling:
        clusters = {"etcd": etcd, "podling": podling}
        for members in clusters.values():
            leader(members)
            # Wait for startup first: next to the busy loops it would take a minute, and it is not
            # measured.
            for member in members:
                put_once(member.place.client)
        with starved(options.spinning):
            found = measure(clusters, options.writers, options.seconds)
    for name, seen in found.items():
        print(
            f"{name:8} {seen.terms:3} elections   {seen.leaderless:6.1f} s without a leader   "
            f"{len(seen.waits):6} writes   p50 {percentile(seen.waits, 0.5) * 1e3:7.0f} ms   "
            f"p99 {percentile(seen.waits, 0.99) * 1e3:7.0f} ms   "
            f"longest {max(seen.waits) * 1e3:7.0f} ms",
            flush=True,
        )
    ours, theirs = found["podling"], found["etcd"]
    ratio = max(ours.waits) / max(theirs.waits)
    print(f"longest write {ratio:.1f} x etcd's", flush=True)


if __name__ == "__main__":
    main()
