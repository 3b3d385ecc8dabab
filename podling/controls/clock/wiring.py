"""Gives a process the cluster's clock. The code that advances it is loaded on first use."""

import asyncio

from podling.aiokit.clock import system_wall_clock
from podling.aiokit.cluster_clock import ClusterClock
from podling.aiokit.components import Component
from podling.aiokit.tasks import TaskSet, contain
from podling.cluster.layout import Layout
from podling.cluster.state import clock_file
from podling.cluster.state.cluster_file import Cluster
from podling.controls.clock.names import CatchUp, socket_name


def process_clock(layout: Layout, cluster: Cluster) -> ClusterClock:
    """Return the clock for one process of a cluster. Raises LauncherError."""
    clock = ClusterClock(system_wall_clock)
    if cluster.machine is None:
        clock.offset = clock_file.load(layout)
    return clock


def listeners(
    layout: Layout,
    cluster: Cluster,
    name: str,
    clock: ClusterClock,
    catch_up: CatchUp | None = None,
) -> list[Component]:
    """Return the components by which the process `name` follows an advance. Start them first."""
    return [] if cluster.machine else [_Listener(layout, name, clock, catch_up)]


class _Listener:
    """The socket on which the replica that serves an advance reaches this process."""

    name = "clock"

    def __init__(
        self, layout: Layout, process: str, clock: ClusterClock, catch_up: CatchUp | None
    ) -> None:
        self._layout = layout
        self._path = layout.socket(socket_name(process))
        self._clock = clock
        self._catch_up = catch_up
        self._tasks = TaskSet(self.name, contain)
        self._server: asyncio.Server | None = None

    async def start(self) -> None:
        self._path.unlink(missing_ok=True)
        self._server = await asyncio.start_unix_server(self._accept, str(self._path))
        # A step may have been taken since this process read the file.
        self._clock.move_to(clock_file.load(self._layout))

    async def stop(self) -> None:
        if self._server is not None:
            self._server.close()
        await self._tasks.close()

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        from podling.controls.clock.sockets import serve

        work = serve(self._layout, self._clock, self._catch_up, reader, writer)
        self._tasks.spawn(work, name="follow")
