"""Sends the volume controller's requests, such as to copy a volume, to the machines' agents over
HTTPS.
"""

import asyncio
import contextlib
import itertools
from collections.abc import AsyncIterator, Iterator, Sequence
from http import HTTPStatus
from typing import Any, Final

import aiohttp
import msgspec
from aiohttp.http_exceptions import HttpProcessingError

from podling.aiokit.concurrency.tasks import TaskSet
from podling.cluster.layout import ADMIN, Layout
from podling.cluster.machines import roster
from podling.cluster.machines.roster import Machine, MachineError
from podling.cluster.network.addresses import AGENT_PORT
from podling.controlplane.controllers.storage.copies.disks import (
    Arrival,
    Copied,
    Disk,
    DiskError,
    HolderError,
    Order,
    Replica,
)
from podling.controlplane.controllers.storage.copies.needs import Fitness, Needs
from podling.kube.objects.volume_state import Mark, Version
from podling.operate.machines import agent_client
from podling.operate.volumes.replication.messages import (
    SILENCE_SECONDS,
    Adoption,
    CopyDrop,
    DirectoryDrop,
    Dispatch,
    Reply,
    Ticket,
)

LOOK_SECONDS: Final = 3.0
CONNECT_SECONDS: Final = 10.0
LOOK_MAX: Final = 16 << 20
FOLDERS_AT_ONCE: Final = 200
"""The most volume directories that one request asks about."""
BLAME_SECONDS: Final = 1.0
"""When one side of a transfer fails, how long to wait for the other side's error too."""
_BY_VOLUME: Final = ("owned", "copies", "moments", "ages", "sizes", "following")


class _UnknownRequest(DiskError):
    """The machine's agent does not know the request."""


class RemoteDisks:
    """The implementation of `Disks` that calls the machines' agents. Call `close` after use."""

    def __init__(self, layout: Layout) -> None:
        self._layout = layout
        self._session: aiohttp.ClientSession | None = None

    async def close(self) -> None:
        session, self._session = self._session, None
        if session is not None:
            await session.close()

    def members(self) -> Sequence[str]:
        return [each.node_name for each in self._machines() if each.has_node]

    async def look(self, node: str, folders: Sequence[str] | None = None) -> Disk:
        machine, disk = self._machine(node), None
        batches = (
            itertools.batched(folders, FOLDERS_AT_ONCE, strict=False) if folders else [folders]
        )
        for batch in batches:
            async with self._request(machine, "", batch, LOOK_SECONDS) as answers:
                part = await answers.whole(Disk)
            if disk is not None:
                merged = {each: getattr(disk, each) | getattr(part, each) for each in _BY_VOLUME}
                part = msgspec.structs.replace(part, **merged)
            disk = part
        assert disk is not None
        return disk

    async def examine(self, node: str, needs: Needs) -> Fitness:
        try:
            async with self._request(self._machine(node), "/examine", needs) as answers:
                return await answers.result(Fitness)
        except _UnknownRequest:  # The previous release lacks it, and upgrades drain machines.
            return Fitness()

    async def adopt(self, node: str, folder: str, identity: str) -> None:
        await self._order(node, "/adopt", Adoption(folder, identity))

    async def copy(self, order: Order) -> Copied:
        owner, holder = self._machine(order.owner), self._machine(order.holder, HolderError)
        async with (
            self._request(holder, "/receive", order, kind=HolderError) as answers,
            TaskSet("copy") as tasks,
        ):
            dispatch = Dispatch(order, await answers.result(Ticket))
            sending = tasks.spawn(self._send(owner, dispatch), name="send")
            receiving = tasks.spawn(_versions(answers), name="receive")
            both: list[asyncio.Task[Any]] = [sending, receiving]
            await asyncio.wait(both, return_when=asyncio.FIRST_COMPLETED)
            if (
                sending.done()
                and isinstance(early := sending.result(), DiskError)
                and _is_owners(early)
            ):
                raise early
            if any(each.done() and isinstance(each.result(), DiskError) for each in both):
                # A failure on either side ends the other, so the first one may not be the cause.
                await asyncio.wait(both, timeout=BLAME_SECONDS)
                outcomes = [each.result() for each in both if each.done()]
                errors = [each for each in outcomes if isinstance(each, DiskError)]
                raise next(filter(_is_owners, errors), errors[-1])
            if isinstance(sent := await sending, DiskError):
                raise sent
            if isinstance(versions := await receiving, DiskError):
                raise versions
        if versions != sent.versions:
            raise HolderError(
                f"machine {holder.name}: the stored copy is not the version that was sent"
            )
        return sent

    async def stop_following(self, node: str, folder: str) -> None:
        await self._order(node, "/stop-following", folder)

    async def arrive(self, node: str, arrival: Arrival) -> Version:
        async with self._request(self._machine(node), "/arrive", arrival) as answers:
            return await answers.result(Version)

    async def drop_copy(self, node: str, name: str, replica: Replica, *, sets_aside: bool) -> None:
        await self._order(node, "/drop-copy", CopyDrop(name, replica, sets_aside))

    async def drop_directory(self, node: str, folder: str, mark: Mark, *, sets_aside: bool) -> None:
        await self._order(node, "/drop-directory", DirectoryDrop(folder, mark, sets_aside))

    async def _order(self, node: str, path: str, body: object) -> None:
        async with self._request(self._machine(node), path, body) as answers:
            await answers.reply(object)

    async def _send(self, owner: Machine, dispatch: Dispatch) -> Copied | DiskError:
        try:
            async with self._request(owner, "/send", dispatch) as answers:
                return await answers.result(Copied)
        except DiskError as error:
            return error

    def _machines(self) -> tuple[Machine, ...]:
        try:
            return roster.load(self._layout).machines
        except MachineError as error:
            raise DiskError(str(error)) from None

    def _machine(self, node: str, kind: type[DiskError] = DiskError) -> Machine:
        for machine in self._machines():
            if machine.node_name == node:
                return machine
        raise kind(f"no machine of the cluster has the node {node}")

    @contextlib.asynccontextmanager
    async def _request(
        self,
        machine: Machine,
        path: str,
        body: object,
        seconds: float | None = None,
        kind: type[DiskError] = DiskError,
    ) -> AsyncIterator[_Answers]:
        limit = aiohttp.ClientTimeout(
            seconds, sock_connect=CONNECT_SECONDS, sock_read=SILENCE_SECONDS
        )
        with _blaming(machine, kind):
            if self._session is None:
                self._session = agent_client.session(self._layout, ADMIN, limit=0)
            response = await self._session.post(
                f"https://{machine.address}:{AGENT_PORT}/v1/disk{path}",
                data=msgspec.json.encode(body),
                timeout=limit,
                allow_redirects=False,
            )
        async with response:
            answers = _Answers(machine, response, kind)
            if response.status == HTTPStatus.NOT_FOUND and kind is DiskError:
                raise _UnknownRequest(f"machine {machine.name} does not know the request")
            if response.status != HTTPStatus.OK:
                raise kind(f"machine {machine.name}: {(await answers.whole(Reply[None])).message}")
            yield answers


class _Answers:
    """Decodes an agent's response, and turns a malformed one into a DiskError."""

    def __init__(
        self, machine: Machine, response: aiohttp.ClientResponse, kind: type[DiskError]
    ) -> None:
        self._machine, self._response, self._kind = machine, response, kind

    async def whole[T](self, answer: type[T]) -> T:
        with _blaming(self._machine, self._kind):
            if not 0 < (self._response.content_length or 0) <= LOOK_MAX:
                raise ValueError("its response has no valid Content-Length")
            return msgspec.json.decode(await self._response.read(), type=answer)

    async def reply[T](self, answer: type[T]) -> T | None:
        with _blaming(self._machine, self._kind):
            while (line := await self._response.content.readline()) == b"\n":
                pass
            if not line:
                raise ValueError("its response has ended early")
            reply = msgspec.json.decode(line, type=Reply[object])
            if not reply.message:
                return None if reply.result is None else msgspec.convert(reply.result, answer)
        error = reply.error(f"machine {self._machine.name}: ")
        raise error if self._kind is DiskError else self._kind(str(error))

    async def result[T](self, answer: type[T]) -> T:
        if (result := await self.reply(answer)) is None:
            raise self._kind(f"machine {self._machine.name}: its answer is empty")
        return result


async def _versions(answers: _Answers) -> dict[str, Version] | DiskError:
    try:
        return await answers.result(dict[str, Version])
    except DiskError as error:
        return error


def _is_owners(error: DiskError) -> bool:
    return not isinstance(error, HolderError)


@contextlib.contextmanager
def _blaming(machine: Machine, kind: type[DiskError]) -> Iterator[None]:
    try:
        yield
    except (aiohttp.ClientError, HttpProcessingError, OSError, ValueError) as error:
        raise kind(agent_client.silence(machine, error)) from None
