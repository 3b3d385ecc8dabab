"""One PostgreSQL server of this machine: its container, and the files in its volume."""

import zlib
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final, Protocol

import msgspec

from podling.aiokit.concurrency.own_threads import in_own_thread
from podling.aiokit.files import room
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.identity.certificates import Authority, Subject
from podling.kube.objects.database_roles import OWN_NAME
from podling.operate.databases import configuration, queries
from podling.operate.databases.configuration import CERTIFICATE, KEY, PASSWORD, RULES, SETTINGS
from podling.operate.databases.data_directory import FILE_MAX, DataDirectory
from podling.operate.databases.plan.observations import Build, Files, Server, Source

QUERY_SECONDS: Final = 3.0
CHANGE_SECONDS: Final = 30.0
CHECKPOINT_SECONDS: Final = 600.0
OLDEST_VERSION: Final = 13
SLOT_LIMITS: Final = (64 << 20, 16 << 30)
"""The least and the most log, in bytes, that a primary keeps for a standby that is behind."""


class Containers(Protocol):
    async def run(self, container: str, command: Sequence[str], seconds: float) -> str:
        """Return the output of a command in a container. Raises OSError if it fails."""
        ...


class Postgres:
    """Its methods raise OSError."""

    def __init__(self, volume: Path, containers: Containers) -> None:
        self._volume = volume
        self._containers = containers
        self._directory: DataDirectory | None = None
        self._port = 0
        self._build = "", Build()
        self.container = ""
        """The ID of the running container, or "". The owner keeps it up to date."""
        self.error = ""
        """Why the server has not answered the last `observe`, or ""."""

    async def files(self) -> Files | None:
        def look() -> Files | None:
            self._directory = DataDirectory.find(self._volume)
            return self._directory.describe() if self._directory else None

        found = await in_own_thread(look)
        self._port = found.port if found else 0
        return found

    async def has_unlogged_tables(self) -> bool:
        return await self._with_files(DataDirectory.has_unlogged_tables)

    async def observe(self) -> Server | None:
        """Return the server's answer, or None if it gives none. Call `files` first."""
        try:
            if self._build[0] != (container := self.container):
                self._build = container, await self._ask(queries.BUILD, Build)
            build = self._build[1]
            if 0 < build.version < OLDEST_VERSION:
                return Server("", 0, 0, obstacle=f"it is older than PostgreSQL {OLDEST_VERSION}")
            server, self.error = await self._ask(queries.OBSERVE, Server), ""
        except OSError as error:
            self.error = str(error)
            return None
        return msgspec.structs.replace(server, build=build)

    async def prepare(self, name: str, password: str) -> int:
        """Make all that a standby needs, and return the size of the databases.

        The role gets `password` only if it has none yet, since an older standby may be using that.
        """
        needs = await self._ask(queries.NEEDS, tuple[bool, bool, int], CHANGE_SECONDS)
        needs_tls, is_unlimited, size = needs

        def write(directory: DataDirectory) -> None:
            if not directory.read(PASSWORD):
                directory.write(PASSWORD, configuration.password_file(password))
            if needs_tls and not directory.read(CERTIFICATE):
                for file, content in _certificate().items():
                    directory.write(file, content)
            text, (least, most) = directory.read(SETTINGS), SLOT_LIMITS
            is_ours = is_unlimited or configuration.has_own_limit(text)
            limit = min(max(room.free(self._volume) // 4, least), most) if is_ours else 0
            text = configuration.prepared(text, needs_tls=needs_tls, slot_limit=limit)
            directory.write(SETTINGS, text)
            directory.write(RULES, configuration.admitting(directory.read(RULES)))

        await self._change(write)
        await self._sql(queries.CREATE_ROLE, CHANGE_SECONDS)
        await self.create_slot(name)
        return size

    async def withdraw(self) -> None:
        """Undo `prepare`, apart from the role, whose password is then known to nobody."""

        def write(directory: DataDirectory) -> None:
            directory.write(SETTINGS, configuration.withdrawn(directory.read(SETTINGS)))
            directory.write(RULES, configuration.without_rule(directory.read(RULES)))
            for name in (CERTIFICATE, KEY, PASSWORD):
                directory.remove(name)

        await self._change(write)

    async def wait_for(self, name: str) -> None:
        await self._edit(lambda text: configuration.awaiting(text, name))

    async def confirm(self) -> int:
        """Return a position after which every commit has obeyed the present settings.

        Commits begin to wait once the checkpointer has read the settings, which it does before it
        begins a checkpoint.
        """
        await self._sql(queries.CHECKPOINT, CHECKPOINT_SECONDS)
        return await self._ask(queries.POSITION, int)

    async def create_slot(self, name: str) -> None:
        await self._sql(queries.create_slot(name), CHANGE_SECONDS)

    async def drop_slot(self, name: str) -> None:
        await self._sql(queries.drop_slot(name), QUERY_SECONDS)

    async def shared_files(self) -> dict[str, bytes]:
        """Return the files of a `Source`."""

        def read(directory: DataDirectory) -> dict[str, bytes]:
            found = {name: directory.read(name) for name in configuration.SHARED}
            found[SETTINGS] = configuration.detached(found[SETTINGS])
            return {name: zlib.compress(it) for name, it in found.items() if it or name == SETTINGS}

        return await self._with_files(read)

    async def follow(self, name: str, source: Source) -> None:
        """Make the directory that of a standby of this primary."""
        files = unpacked(source.files)
        files[SETTINGS] = configuration.following(
            files.get(SETTINGS, b""), name, source.address, source.port
        )

        def write(directory: DataDirectory) -> None:
            for file, content in files.items():
                directory.write(file, content)
            directory.write(configuration.SIGNAL, b"")

        await self._change(write)

    async def demote(self) -> None:
        """Keep the directory of a primary that has shut down from ever starting as one again."""
        await self._with_files(lambda directory: directory.write(configuration.SIGNAL, b""))

    async def stop_receiving(self) -> None:
        await self._edit(configuration.detached)

    async def promote(self) -> None:
        await self._sql(queries.PROMOTE, CHANGE_SECONDS)

    async def reload(self) -> None:
        """Have the server read its files again, if it runs."""
        if self.container and self._port:
            await self._containers.run(self.container, ("sh", "-c", queries.RELOAD), QUERY_SECONDS)

    async def _edit(self, change: Callable[[bytes], bytes]) -> None:
        await self._change(lambda it: it.write(SETTINGS, change(it.read(SETTINGS))))

    async def _change(self, write: Callable[[DataDirectory], None]) -> None:
        await self._with_files(write)
        await self.reload()

    async def _with_files[T](self, work: Callable[[DataDirectory], T]) -> T:
        if (directory := self._directory) is None:
            raise OSError("the volume has no data directory of PostgreSQL")
        return await in_own_thread(lambda: work(directory))

    async def _ask[T](self, sql: str, answer: type[T], seconds: float = QUERY_SECONDS) -> T:
        # Warnings follow the result.
        line = (await self._sql(sql, seconds)).partition("\n")[0]
        try:
            return msgspec.json.decode(line, type=answer)
        except msgspec.DecodeError as error:
            raise OSError(f"the server's answer is malformed: {error}") from None

    async def _sql(self, sql: str, seconds: float) -> str:
        if not (self.container and self._port):
            raise OSError("the server is not running")
        command = "sh", "-c", queries.PSQL, "sh", str(self._port), sql
        return await self._containers.run(self.container, command, seconds)


def unpacked(files: Mapping[str, bytes]) -> dict[str, bytes]:
    """Return the content of the files of a `Source`."""
    known = (name for name in configuration.SHARED if name in files)
    return {name: zlib.decompressobj().decompress(files[name], FILE_MAX) for name in known}


def _certificate() -> dict[str, bytes]:
    """Return a certificate that nobody verifies, so its authority is thrown away."""
    certificate, key = Authority.create("podling", system_wall_clock).sign(Subject(OWN_NAME))
    return {KEY: key, CERTIFICATE: certificate}
