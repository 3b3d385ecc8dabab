"""What the drivers need of their own machine, and of the others."""

import contextlib
import os
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

import aiohttp
import msgspec

from podling.aiokit.concurrency.own_threads import in_own_thread
from podling.aiokit.files import durable_files, room
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.layout import ADMIN, Layout
from podling.cluster.machines.roster import Machine
from podling.kube.objects.volume_state import Mark
from podling.node.kubelet.cri.runtime_client import RuntimeCallError, RuntimeClient
from podling.node.runtime.official_images.written_volumes import WrittenVolumes
from podling.node.volume_marks import VolumeMarks
from podling.operate.databases.plan.observations import Lead, Report
from podling.operate.databases.postgres import Postgres
from podling.operate.machines import agent_client
from podling.operate.volumes.capture import writers
from podling.operate.volumes.replication import directories, locks, messages

CALL_SECONDS: Final = 2.0


class LocalMachine:
    """The volume directories and the containers of this machine. Its methods raise OSError."""

    def __init__(self, layout: Layout, node: str) -> None:
        self._layout = layout
        self._marks = VolumeMarks(layout.volumes)
        self._stack = contextlib.AsyncExitStack()
        socket = self._stack.enter_context(layout.reach(f"{node}-cri"))
        self._runtime = RuntimeClient(socket, system_wall_clock)
        self._stack.push_async_callback(self._runtime.close)

    async def close(self) -> None:
        await self._stack.aclose()

    def postgres(self, folder: str) -> Postgres:
        return Postgres(self._layout.volumes / folder, self)

    async def run(self, container: str, command: Sequence[str], seconds: float) -> str:
        try:
            code, output = await self._runtime.execute(container, command, seconds)
        except RuntimeCallError as error:
            raise OSError(str(error)) from None
        text = output.decode(errors="replace")
        if code:
            raise OSError(text.partition("\n")[0][:300] or f"a command has ended with {code}")
        return text

    def free(self) -> int:
        layout = self._layout
        return room.free(layout.volumes if layout.volumes.exists() else layout.root)

    def mark(self, folder: str) -> Mark | None:
        return self._marks.read(folder)

    async def set_mark(self, folder: str, mark: Mark) -> None:
        def write() -> None:
            with self._marks.locked():
                self._marks.write(folder, mark)

        await in_own_thread(write)

    async def has_processes(self, folder: str) -> bool:
        def find() -> bool:
            return bool(writers.finder(self._layout, writers.pods(self._layout, [folder]))())

        return await in_own_thread(find)

    async def written_by(self, folder: str) -> tuple[tuple[str, str], ...]:
        within = partial(WrittenVolumes(self._layout.volumes).within, self._layout.volumes / folder)
        return tuple(await in_own_thread(within))

    async def make_directory(
        self, folder: str, mark: Mark, written_by: Sequence[tuple[str, str]]
    ) -> None:
        """Make an empty directory for a standby. Whatever is in its way is set aside."""
        layout, name = self._layout, messages.name_of(folder)
        path = layout.volumes / folder

        def make() -> None:
            with locks.acquired(layout, "directories", [name]), self._marks.locked():
                if directories.used(layout, [folder]):
                    raise OSError("a pod still uses an earlier directory of the volume")
                directories.set_aside(layout, path, name)
                durable_files.make_folder(path, 0o755)
                os.chmod(path, 0o777)  # The pod may run as any user.
                WrittenVolumes(layout.volumes).replace(path, written_by)
                self._marks.write(folder, mark)

        await in_own_thread(make)


class Peers:
    """The agents of the machines that can have a standby."""

    def __init__(self, layout: Layout, machines: Callable[[], Sequence[Machine]]) -> None:
        self._machines = machines
        self._session: aiohttp.ClientSession = agent_client.session(layout, ADMIN)

    async def close(self) -> None:
        await self._session.close()

    def members(self) -> frozenset[str]:
        return frozenset(each.node_name for each in self._machines() if each.has_node)

    def with_replicas(self) -> list[str]:
        """Return the nodes of the machines that have a replica too."""
        return [each.node_name for each in self._machines() if each.role == "both"]

    def count_replicas(self) -> int:
        return sum(each.has_replica for each in self._machines())

    async def lead(self, node: str, lead: Lead) -> Report | None:
        """Return a standby's report, or None if its machine does not answer."""
        return await self._call(node, "POST /v1/databases", msgspec.to_builtins(lead), Report)

    async def free(self, node: str) -> int | None:
        """Return the free bytes of a machine that takes standbys, or else None."""
        return await self._call(node, "GET /v1/databases", None, int)

    async def _call[T](self, node: str, request: str, body: object, answer: type[T]) -> T | None:
        for machine in (each for each in self._machines() if each.node_name == node):
            with contextlib.suppress(agent_client.AgentError):
                return await agent_client.call(
                    self._session, machine, request, body, answer=answer, timeout=CALL_SECONDS
                )
        return None
