#!/usr/bin/env python3
"""Measure how long one user's heavy input makes others wait, beside real Kubernetes.

    benchmarks/stalls.py [DIRECTORY] [--only many_ports,hot_loop] [--restart]

DIRECTORY holds etcd, kube-apiserver, kube-controller-manager and kube-scheduler. Podling runs as
the default cluster, a new one for each input. While the input is stored, worked on and deleted,
bystanders read from each replica and each node, and write. A stall is the most CPU time that one
server process used while one of their requests waited, so it depends little on the machine's load.
Memory is the growth of the peak of the process that grew most.
"""

import argparse
import asyncio
import json
import signal
import tempfile
import time
from collections.abc import Awaitable
from pathlib import Path

from beside import objects
from beside.client import MERGE, Request
from beside.heavy_inputs import INPUTS
from beside.servers import PROGRAMS, Podling, Programs, Server, WarmServers

LINGER = 8.0
"""Seconds that controllers and nodes get to work on the input."""
PAUSE = 0.05
READERS = 8
"""The replicas share one address, so this many connections are likely to reach each of them."""


class Bystanders:
    """Makes small requests while some work runs, and notes the worst stall and memory."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self.stall = 0.0
        self.megabytes = 0

    async def during(self, work: Awaitable[object]) -> None:
        pids = self._server.pids
        before = {pid: _peak_megabytes(pid) for pid in pids}
        reads = [("GET", objects.DEFAULT)] * READERS
        reads += [("GET", f"/api/v1/nodes/{name}/proxy/healthz") for name in await self._nodes()]
        async with asyncio.TaskGroup() as tasks:
            asking = [tasks.create_task(self._ask(pids, each)) for each in (*reads, None)]
            await work
            await asyncio.sleep(LINGER)
            for task in asking:
                task.cancel()
        growth = max(_peak_megabytes(pid) - peak for pid, peak in before.items())
        self.megabytes = max(self.megabytes, growth)

    async def check_nodes(self) -> None:
        """Raise RuntimeError if a node is not Ready, or has ever been marked so."""
        connection = await self._server.connect()
        path = "/api/v1/events?fieldSelector=reason%3DNodeNotReady"
        if events := json.loads(await connection.must("GET", path))["items"]:
            raise RuntimeError(events[0]["message"])

    async def _nodes(self) -> list[str]:
        connection = await self._server.connect()
        nodes = json.loads(await connection.must("GET", "/api/v1/nodes"))["items"]
        return [node["metadata"]["name"] for node in nodes]

    async def _ask(self, pids: list[int], read: Request | None) -> None:
        connection = await self._server.connect()
        while True:
            before = list(map(_cpu_seconds, pids))
            patch = {"metadata": {"annotations": {"time": str(time.time())}}}
            await connection.must(*read or ("PATCH", objects.DEFAULT, patch, MERGE))
            used = (_cpu_seconds(pid) - then for pid, then in zip(pids, before, strict=True))
            self.stall = max(self.stall, *used)
            await asyncio.sleep(PAUSE)


def _cpu_seconds(pid: int) -> float:
    return time.clock_gettime((~pid << 3) | 2)  # The clock of clock_getcpuclockid(3).


def _peak_megabytes(pid: int) -> int:
    status = Path(f"/proc/{pid}/status").read_text()
    return int(status.partition("VmHWM:")[2].split()[0]) * 1024 // 10**6


async def measure(server: Server, title: str, *, restart: bool) -> str:
    """Return the table's cells for one input on one server."""
    paths: list[str] = []

    async def give() -> None:
        paths.extend(await INPUTS[title](server))

    async def delete() -> None:
        for path in paths:
            await (await server.connect()).must("DELETE", path)

    with server:
        await server.start()
        await server.settle()
        bystanders = Bystanders(server)
        await bystanders.during(give())
        await bystanders.check_nodes()
        if restart and isinstance(server, Podling):
            await server.restart()
            await bystanders.during(asyncio.sleep(0))
        await bystanders.during(delete())
        return f"{bystanders.stall:.2f} s | {bystanders.megabytes:,} MB"


async def compare(options: argparse.Namespace, scratch: Path, warm: WarmServers) -> None:
    print("| Input | Podling's stall | Memory | Kubernetes' stall | Memory |")
    print("| --- " * 5 + "|")
    for title, heavy_input in INPUTS.items():
        if options.only and heavy_input.__name__ not in options.only:
            continue
        servers: list[Server] = [Podling(warm, Path(tempfile.mkdtemp(dir=scratch)))]
        if options.directory:
            programs = {name: str(options.directory.resolve() / name) for name in PROGRAMS}
            servers.append(Programs(programs, Path(tempfile.mkdtemp(dir=scratch)), "*"))
        cells = [await measure(server, title, restart=options.restart) for server in servers]
        print(f"| {title} | {' | '.join(cells)} |", flush=True)


def main() -> None:
    names = [heavy_input.__name__ for heavy_input in INPUTS.values()]
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("directory", type=Path, nargs="?", help="directory of the real programs")
    parser.add_argument(
        "--only", type=lambda text: text.split(","), default=[], help=f"some of {','.join(names)}"
    )
    parser.add_argument(
        "--restart", action="store_true", help="restart Podling before the input is deleted"
    )
    options = parser.parse_args()
    if unknown := set(options.only) - set(names):
        parser.error(f"there is no input {', '.join(sorted(unknown))}")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # So that the servers are stopped.
    warm = WarmServers()
    with tempfile.TemporaryDirectory(prefix="stalls-") as scratch:
        try:
            asyncio.run(compare(options, Path(scratch), warm))
        finally:
            warm.end()


if __name__ == "__main__":
    main()
