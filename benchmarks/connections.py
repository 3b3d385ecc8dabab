#!/usr/bin/env python3
"""Benchmark how fast one API server accepts a burst of watchers, and what each one costs it.

    benchmarks/connections.py [--watchers 2000] [--gone 1000] [--runs 3] [--curve X25519]

Each watcher has its own connection with a client certificate. `--gone` is the number of earlier
clients that found the server busy (it is stopped meanwhile) and gave up.

The clients' side of the TLS handshakes uses as much CPU as the server's. Much depends on the curve
that the machine's OpenSSL configuration prefers: P-384 costs each side 2.5 ms more than X25519,
which is OpenSSL's own default.
"""

import argparse
import asyncio
import contextlib
import os
import signal
import ssl
import time
from dataclasses import dataclass

import uvloop
from measuring import Goal, cpu_seconds, fresh_cluster, memory, report

from podling.cluster.identity.tls import client_context
from podling.cluster.layout import ADMIN
from podling.testing.cluster import TestCluster

SECONDS = Goal(10, "s")  # after which Go's clients give a handshake up
WATCH = "/api/v1/configmaps?watch=true&resourceVersion=0"


@dataclass(frozen=True)
class Server:
    """The API server replica under test."""

    host: str
    port: int
    pid: int
    context: ssl.SSLContext

    def cpu(self) -> float:
        return sum(cpu_seconds(self.pid))


async def leave(server: Server) -> None:
    """Send a TLS ClientHello and disconnect."""
    hello = ssl.MemoryBIO()
    greeting = server.context.wrap_bio(ssl.MemoryBIO(), hello, server_hostname=server.host)
    with contextlib.suppress(ssl.SSLWantReadError):
        greeting.do_handshake()
    _, writer = await asyncio.open_connection(server.host, server.port)
    writer.write(hello.read())
    writer.close()


async def watch(server: Server) -> asyncio.StreamWriter:
    """Open a watch and return once its response has begun."""
    reader, writer = await asyncio.open_connection(server.host, server.port, ssl=server.context)
    writer.write(f"GET {WATCH} HTTP/1.1\r\nHost: {server.host}\r\n\r\n".encode())
    status = await reader.readline()
    assert b"200" in status, status
    return writer


async def measure(server: Server, watchers: int, gone: int) -> tuple[float, float, float]:
    """Return the total seconds, and the server's CPU milliseconds and kilobytes per watcher."""
    _, before = memory(server.pid)
    os.kill(server.pid, signal.SIGSTOP)
    try:
        await asyncio.gather(*(leave(server) for _ in range(gone)))
    finally:
        os.kill(server.pid, signal.SIGCONT)
    cpu, began = server.cpu(), time.perf_counter()
    opened = await asyncio.gather(*(watch(server) for _ in range(watchers)))
    seconds, worked = time.perf_counter() - began, server.cpu() - cpu
    _, after = memory(server.pid)
    for writer in opened:
        writer.transport.abort()
    return seconds, worked * 1000 / watchers, (after - before) * 1000 / watchers


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--watchers", type=int, default=2000)
    parser.add_argument("--gone", type=int, default=0)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--curve", help="the only one that the clients offer for the key exchange")
    options = parser.parse_args()
    with fresh_cluster(replicas=1, nodes=0) as cluster:
        server = only_server(cluster)
        if options.curve:
            server.context.set_ecdh_curve(options.curve)
        found = [
            uvloop.run(measure(server, options.watchers, options.gone)) for _ in range(options.runs)
        ]
    seconds, cpu, kilobytes = zip(*found, strict=True)
    report(f"{options.watchers} watchers, after {options.gone} gone", seconds, "s", SECONDS)
    report("processor time of the server for each", cpu, "ms")
    report("memory of the server for each, first run", kilobytes[:1], "kB")


def only_server(cluster: TestCluster) -> Server:
    layout, replica = cluster.launcher.layout, cluster.launcher.load().replicas[0]
    pid = cluster.launcher.pid(replica.name)
    assert pid is not None
    context = client_context(layout, ADMIN)
    return Server(replica.address, replica.api_port, pid, context)


if __name__ == "__main__":
    main()
