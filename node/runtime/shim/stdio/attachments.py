"""Clients of a container's own process: they get what it prints, and it gets what they type.

    process --pipe--> Pump --> log                 client's pipe --> Pump --> Outlet --> process
                          `--> Outlet --> client's pipe

A slow client slows the container down, as with every container engine, and loses nothing.
"""

import asyncio
import os

from podling.node.runtime.shim.stdio.outlet import Outlet
from podling.node.runtime.shim.stdio.output import Pump
from podling.node.runtime.shim.stdio.standard_streams import Descriptors
from podling.node.runtime.shim.supervised import Supervised


class _Typing:
    """Leads to a process's standard input, which outlives the client unless it is for one only."""

    def __init__(self, stdin: Outlet, once: bool) -> None:
        self._stdin = stdin
        self._once = once

    def write(self, data: bytes) -> None:
        self._stdin.write(data)

    def end(self) -> None:
        if self._once:
            self._stdin.end()


class Attachment:
    """One client of one process."""

    def __init__(self, process: Supervised, streams: Descriptors, *, types: bool) -> None:
        """`types`: the client has input for the process; otherwise it only listens."""
        stdin, stdout, stderr = streams.take()
        self._process = process
        self._outlets: list[Outlet] = []
        # A terminal has one output for both.
        for pump, fd in zip(process.pumps, (stdout, stderr), strict=False):
            outlet = Outlet(fd)
            outlet.feeders.append(pump)
            pump.copies.append(outlet)
            self._outlets.append(outlet)
        if len(process.pumps) == 1:
            os.close(stderr)
        self._typing: Pump | None = None
        if process.stdin is None or not types:
            os.close(stdin)
        else:
            loop = asyncio.get_running_loop()
            once = process.spec.stdin_once and not process.spec.terminal
            sink = _Typing(process.stdin, once)
            self._typing = Pump(stdin, sink, loop.add_reader, loop.remove_reader)
            process.stdin.feeders.append(self._typing)

    async def ended(self) -> None:
        """Wait until the process has ended, and the client has all that it printed."""
        await self._process.settled.wait()
        for outlet in self._outlets:
            await outlet.closed.wait()

    def close(self) -> None:
        """Let go of the client, who may be gone."""
        for outlet in self._outlets:
            outlet.close()
        for pump in self._process.pumps:
            pump.copies = [outlet for outlet in pump.copies if outlet not in self._outlets]
        if self._typing is not None and self._process.stdin is not None:
            self._process.stdin.feeders.remove(self._typing)
            self._typing.close()
