"""The CRI server's client of the shim: sends calls, receives process exits, and reconnects."""

import asyncio
import base64
import logging
import os
import random
import socket
import struct
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.timing.backoff import Backoff
from podling.node.runtime.cri.shim_watchdog import ShimWatchdog
from podling.node.runtime.shim import process_table, protocol
from podling.node.runtime.shim.protocol import (
    ExecResult,
    ExecSpec,
    ProcessRecord,
    ProcessSpec,
    ProtocolError,
    SandboxSpec,
    ShimError,
)

log = logging.getLogger(__name__)

HUNG = "the node's shim, which owns its pods, has stopped answering"
REPLACE_SHIM = "run: podling down; podling up"
PING = protocol.encode({"call": -1, "do": "cancel", "cancelled": -1})
"""A call that does nothing."""


class ShimGone(Exception):
    """The shim cannot be reached, or went away before it responded."""


class ShimClient:
    """The client of one shim, which reconnects with back-off when the connection ends.

    `on_snapshot` gets all of the shim's processes after each connect, and `on_exited` each exit
    after that, so together they miss nothing.
    """

    def __init__(
        self,
        path: Path,
        rng: random.Random,
        on_snapshot: Callable[[list[ProcessRecord]], None],
        on_exited: Callable[[ProcessRecord], None],
        lenient: bool = True,
    ) -> None:
        self._path = path
        self._lenient = lenient
        self._backoff = Backoff(first=0.02, cap=1.0, rng=rng)
        self._on_snapshot = on_snapshot
        self._on_exited = on_exited
        self._tasks = TaskSet("shim-client")
        self._writer: asyncio.StreamWriter | None = None
        self._waiting: dict[int, asyncio.Future[dict[str, Any]]] = {}
        self._calls = 0
        self._connected = asyncio.Event()
        self._pid = 0
        self._watchdog = ShimWatchdog(self._ping, lambda: process_table.stat(self._pid))
        self.trouble = "not connected yet"
        """The reason why the shim cannot be used; empty if it can."""
        self.capabilities: dict[str, str] = {}
        self.sandboxes: frozenset[str] = frozenset()
        """The IDs of the sandboxes that the shim had in its last snapshot."""

    async def start(self, timeout: float) -> None:
        """Connect to the shim. Raises ShimGone after `timeout` seconds."""
        self._tasks.spawn(self._stay_connected(), name="connection")
        try:
            async with asyncio.timeout(timeout):
                await self._connected.wait()
        except TimeoutError:
            raise ShimGone(f"no shim at {self._path}: {self.trouble}") from None

    async def stop(self) -> None:
        await self._tasks.close()
        self._disconnected()

    def check(self) -> str:
        """Return why the shim can start nothing, or "". A hang shows only at a later check.

        Calls to a hung shim keep waiting, because it carries them out if it continues.
        """
        if self.trouble:
            return self.trouble
        self._watchdog.check(owes_answer=bool(self._waiting))
        return HUNG if self._watchdog.is_hung else ""

    def _ping(self) -> None:
        if self._writer is not None and not self._writer.is_closing():
            self._writer.write(PING)

    async def create_sandbox(self, sandbox_id: str, spec: SandboxSpec) -> None:
        await self._call("create_sandbox", id=sandbox_id, spec=spec)

    async def delete_sandbox(self, sandbox_id: str) -> None:
        await self._call("delete_sandbox", id=sandbox_id)

    async def start_process(self, process_id: str, spec: ProcessSpec) -> ProcessRecord:
        """Start a container's process. Raises ShimError or ShimGone, as all calls here do."""
        if spec.host_network and not self._lenient:
            spec = replace(spec, guards_low_ports=True)
        answer = await self._call("start", id=process_id, spec=spec)
        return protocol.record_from_json(answer["process"])

    async def stop_process(self, process_id: str, number: int, grace: float) -> ProcessRecord:
        answer = await self._call("stop", id=process_id, signal=number, grace=grace)
        return protocol.record_from_json(answer["process"])

    async def exec(self, process_id: str, spec: ExecSpec) -> ExecResult:
        """Run a command in a container, and return its result. Canceling the call ends the
        command.
        """
        answer = await self._call("exec", id=process_id, spec=spec)
        return ExecResult(
            exit_code=answer["exit_code"],
            stdout=base64.b64decode(answer["stdout"]),
            stderr=base64.b64decode(answer["stderr"]),
            timed_out=answer["timed_out"],
        )

    async def exec_on(
        self, process_id: str, spec: ExecSpec, stdin: int, stdout: int, stderr: int
    ) -> int:
        """Run a command on these descriptors, handing them over, and return its exit code.

        Canceling this call ends the command, as does the end of this process.
        """
        streams = [stdin, stdout, stderr]
        answer = await self._call_with(streams, "exec", id=process_id, spec=spec)
        exit_code: int = answer["exit_code"]
        return exit_code

    async def attach(
        self, process_id: str, stdin: int, stdout: int, stderr: int, *, types: bool
    ) -> None:
        """Connect these descriptors to a process's own, until it ends or this call is canceled.

        Without `types` nothing is read from `stdin`.
        """
        await self._call_with([stdin, stdout, stderr], "attach", id=process_id, types=types)

    async def resize(self, process_id: str, width: int, height: int) -> None:
        """Set the size of a process's terminal, in characters."""
        await self._call("resize", id=process_id, width=width, height=height)

    async def _call_with(self, streams: list[int], do: str, **values: Any) -> dict[str, Any]:
        """Make a call on a new connection that passes descriptors to the shim, and close them
        here.
        """
        call = protocol.encode({"call": 1, "do": do, **values})
        try:
            connection = await self._connect()
            # A transport of asyncio's passes none, so they go before there is one.
            socket.send_fds(connection, [call[:1]], streams)
        finally:
            for fd in set(streams):
                os.close(fd)
        reader, writer = await asyncio.open_unix_connection(sock=connection)
        try:
            await self._read(reader)  # The shim's greeting.
            writer.write(call[1:])
            message = await self._read(reader)
        except OSError, asyncio.IncompleteReadError:
            raise ShimGone("the node's shim went away while a command ran") from None
        finally:
            writer.close()
        if "error" in message:
            raise ShimError(message["error"]["code"], message["error"]["message"])
        result: dict[str, Any] = message["result"]
        return result

    async def forget(self, process_id: str) -> None:
        await self._call("forget", id=process_id)

    async def reopen_log(self, process_id: str) -> None:
        await self._call("reopen_log", id=process_id)

    async def _connect(self) -> socket.socket:
        connection = socket.socket(socket.AF_UNIX)
        connection.setblocking(False)
        try:
            await asyncio.get_running_loop().sock_connect(connection, str(self._path))
        except OSError as error:
            connection.close()
            raise ShimGone(f"the node's shim does not answer: {error}") from None
        return connection

    async def _call(self, do: str, **values: Any) -> dict[str, Any]:
        writer = self._writer
        if writer is None:
            raise ShimGone(self.trouble)
        self._calls += 1
        number = self._calls
        answer: asyncio.Future[dict[str, Any]] = asyncio.get_running_loop().create_future()
        self._waiting[number] = answer
        try:
            writer.write(protocol.encode({"call": number, "do": do, **values}))
            return await answer
        except asyncio.CancelledError:
            if do == "exec" and not writer.is_closing():
                self._calls += 1
                writer.write(
                    protocol.encode({"call": self._calls, "do": "cancel", "cancelled": number})
                )
            raise
        finally:
            self._waiting.pop(number, None)

    async def _stay_connected(self) -> None:
        while True:
            try:
                await self._connection()
            except (OSError, asyncio.IncompleteReadError) as error:
                self.trouble = (
                    f"the node's shim, which owns its pods, does not answer ({error}): "
                    "start it again"
                )
            except ProtocolError as error:
                self.trouble = str(error)
                log.error("the shim at %s: %s", self._path, error)
            finally:
                self._disconnected()
            await asyncio.sleep(self._backoff.next())

    async def _connection(self) -> None:
        reader, writer = await asyncio.open_unix_connection(self._path)
        self._writer = writer
        self._pid = _peer_pid(writer.get_extra_info("socket"))
        hello = await self._read(reader)
        if hello.get("shim") != protocol.VERSION:
            raise ProtocolError(
                f"the shim has version {hello.get('shim')!r}, but {protocol.VERSION} is required: "
                "restart the node so that it runs the shim of this release"
            )
        self.capabilities = hello["capabilities"]
        writer.write(protocol.encode({"call": 0, "do": "watch"}))
        while True:
            message = await self._read(reader)
            self._watchdog.reset()
            if message.get("call") == 0:
                self._snapshot(message)
            elif "exited" in message:
                self._on_exited(protocol.record_from_json(message["exited"]))
            else:
                self._answered(message)

    async def _read(self, reader: asyncio.StreamReader) -> dict[str, Any]:
        header = await reader.readexactly(protocol.HEADER_SIZE)
        return protocol.decode(await reader.readexactly(protocol.body_size(header)))

    def _snapshot(self, message: dict[str, Any]) -> None:
        records = [protocol.record_from_json(item) for item in message["result"]["processes"]]
        self.sandboxes = frozenset(message["result"]["sandboxes"])
        self._on_snapshot(records)
        self.trouble = ""
        self._backoff.reset()
        self._connected.set()

    def _answered(self, message: dict[str, Any]) -> None:
        answer = self._waiting.get(message.get("call", -1))
        if answer is None or answer.done():
            return  # The call was canceled, or it is the answer to a `cancel`.
        if "error" in message:
            error = message["error"]
            answer.set_exception(ShimError(error["code"], error["message"]))
        else:
            answer.set_result(message["result"])

    def _disconnected(self) -> None:
        self._watchdog.reset()
        if self._writer is not None:
            self._writer.close()
            self._writer = None
        for answer in self._waiting.values():
            if not answer.done():
                answer.set_exception(ShimGone("the node's shim went away before it answered"))


def _peer_pid(connection: socket.socket) -> int:
    """Return the PID of the other end, or 0 if it is outside of this PID namespace."""
    credentials = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12)
    return int(struct.unpack("3i", credentials)[0])
