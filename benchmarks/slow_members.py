#!/usr/bin/env python3
"""Compare `podling store` and etcd while their leader, or every member, is slow.

    benchmarks/slow_members.py [--only 'leader-*'] [--seconds 20]

It needs root, iptables and strace. Both stores run at the same time, with three members each in
network namespaces. The kernel delays or drops real packets, in both directions, and strace delays
the syncs. One client of a follower puts ten keys a second, each after the last one's answer.

For each case, the output shows when another member led, the number of new terms, and the rate of
puts from the 15th second of the fault on.
"""

import argparse
import asyncio
import contextlib
import fnmatch
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Callable, Sequence
from functools import partial
from pathlib import Path

import grpc.aio
from store_beside_etcd import DEFAULT_TIMES, PROGRAMS

from podling.aiokit.concurrency.tasks import TaskSet
from podling.controlplane.store.requests import PutRequest
from podling.launcher.chaos import links
from podling.launcher.forking import process_lock
from tests.faults.etcd_client import EtcdClient
from tests.faults.members import Member, Members
from tests.faults.namespaces import Networks
from tests.faults.stuttering import stuttering

SETTLING = 15.0
"""The seconds of a fault before its rate is measured."""
PERIOD = 0.1
SYNCS = "fsync,fdatasync,pwrite64"
"""The log is written through a descriptor with O_DSYNC, so that each write is also a sync."""

Fault = Callable[[Member, Members], contextlib.AbstractAsyncContextManager[object]]


@contextlib.asynccontextmanager
async def bad_links(member: Member, members: Members, **effect: float) -> AsyncIterator[None]:
    others = [each.place.peer.partition(":")[0] for each in members if each is not member]
    lock, fault = member.log.with_suffix(".lock"), json.dumps({**effect, "networks": others})
    command = [*member.place.prefix, sys.executable, "-m", links.MODULE, str(lock), fault]
    await asyncio.to_thread(subprocess.run, command, stdout=subprocess.PIPE, check=True)
    try:
        yield
    finally:
        if holder := process_lock.holder(lock):
            os.kill(holder.pid, signal.SIGTERM)


@contextlib.asynccontextmanager
async def slow_disk(member: Member, _: Members, seconds: float) -> AsyncIterator[None]:
    assert member.process is not None
    tracer = await asyncio.create_subprocess_exec(
        "strace", "-fqq", "-o", os.devnull, "-p", str(member.process.pid), f"--trace={SYNCS}",
        f"--inject={SYNCS}:delay_enter={seconds * 1e6:.0f}",
    )  # fmt: skip
    try:
        yield
    finally:
        tracer.kill()
        await tracer.wait()


def starved(member: Member, _: Members) -> contextlib.AbstractAsyncContextManager[None]:
    assert member.process is not None
    return stuttering([member.process.pid])


FAULTS: dict[str, Fault] = {
    "300ms": partial(bad_links, delay=0.15),
    "900ms": partial(bad_links, delay=0.45),
    "loss-10": partial(bad_links, loss=0.1),
    "loss-20": partial(bad_links, loss=0.2),
    "loss-40": partial(bad_links, loss=0.4),
    "stopped": starved,
    "sync-1.3s": partial(slow_disk, seconds=1.3),
    "sync-3s": partial(slow_disk, seconds=3.0),
}
"""A delay is that of a round trip."""
CASES = [*(f"leader-{name}" for name in FAULTS), "all-sync-1.3s", "all-sync-3s"]


async def find_leader(clients: Sequence[EtcdClient]) -> int:
    async with asyncio.timeout(60):
        while True:
            for number, client in enumerate(clients):
                with contextlib.suppress(grpc.aio.AioRpcError):
                    await client.do(PutRequest(b"key", b""))
                    if (status := await client.status()).leader == status.header.member_id:
                        return number
            await asyncio.sleep(PERIOD)


async def write(client: EtcdClient, done: list[float]) -> None:
    while True:
        began = time.monotonic()
        with contextlib.suppress(grpc.aio.AioRpcError):
            await client.do(PutRequest(b"key", b""))
            done.append(time.monotonic())
        await asyncio.sleep(began + PERIOD - time.monotonic())


async def observe(client: EtcdClient, seconds: float) -> str:
    """Write through one member during a fault that has just begun, and describe the outcome."""
    began, done, replaced = time.monotonic(), list[float](), "no other leader"
    first = last = await client.status()
    async with TaskSet("writer") as tasks:
        tasks.spawn(write(client, done), name="write")
        while (elapsed := time.monotonic() - began) < SETTLING + seconds:
            if last.leader in (0, first.leader):
                replaced = "no other leader"
            elif not replaced.startswith("new"):
                replaced = f"new leader at {elapsed:.1f} s"
            await asyncio.sleep(2 * PERIOD)
            with contextlib.suppress(grpc.aio.AioRpcError):
                last = await client.status()
    rate = sum(each > began + SETTLING for each in done) / seconds
    return f"{replaced:21} {last.raftTerm - first.raftTerm:3} new terms {rate:6.2f} puts/s"


async def measure(program: str, case: str, seconds: float) -> None:
    who, _, fault = case.partition("-")
    async with contextlib.AsyncExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="podling-")))
        places = stack.enter_context(Networks(3)).places
        members = Members(folder, places, flags=DEFAULT_TIMES, program=PROGRAMS[program])
        stack.enter_context(members)
        clients = [await stack.enter_async_context(EtcdClient(each.client, 10)) for each in places]
        leader = await find_leader(clients)
        for member in members if who == "all" else [members[leader]]:
            await stack.enter_async_context(FAULTS[fault](member, members))
        print(f"{case:17} {program:8}", await observe(clients[leader - 1], seconds), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--only", default="*", help=f"a pattern for {', '.join(CASES)}")
    parser.add_argument("--seconds", type=float, default=20.0, help="of measuring the rate")
    parser.add_argument("--program", choices=PROGRAMS, help="run only this store")
    options = parser.parse_args()
    for case in fnmatch.filter(CASES, options.only):
        if options.program:
            asyncio.run(measure(options.program, case, options.seconds))
            continue
        # The addresses of a network are derived from its process's ID.
        command = [sys.executable, *sys.argv, "--only", case]
        for child in [subprocess.Popen([*command, "--program", each]) for each in PROGRAMS]:
            child.wait()
        print(f"{case:17} load average {os.getloadavg()[0]:.1f}", flush=True)


if __name__ == "__main__":
    main()
