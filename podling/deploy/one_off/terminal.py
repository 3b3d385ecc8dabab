"""Joins this process's standard streams to a WebSocket that is attached to a container."""

import asyncio
import contextlib
import os
import select
import signal
import sys
import termios
import tty
from collections.abc import Iterator
from typing import Final

import aiohttp
import orjson

from podling.aiokit.concurrency.own_threads import OwnThreads
from podling.aiokit.concurrency.tasks import TaskSet
from podling.deploy.model import ProjectError

PROTOCOL: Final = "v5.channel.k8s.io"
STDIN, STDOUT, STDERR, STATUS, RESIZE, CLOSE = 0, 1, 2, 3, 4, 255
"""The channel numbers of the attach protocol. The first three are also the file descriptors."""
PIECE: Final = 32 << 10
_THREADS: Final = OwnThreads()
"""The threads that read and write the standard streams.

The event loop cannot wait for regular files, and must not make shared streams non-blocking.
"""


def is_terminal() -> bool:
    return os.isatty(STDIN) and os.isatty(STDOUT)


async def relay(socket: aiohttp.ClientWebSocketResponse, *, is_raw: bool) -> None:
    """Copy between the standard streams and the WebSocket until the command has ended.

    Raises ProjectError, and OSError if writing the output fails.
    """
    async with TaskSet("terminal") as tasks:
        with contextlib.ExitStack() as stack:
            if is_raw:
                resized = stack.enter_context(_raw_mode())
                tasks.spawn(_send_sizes(socket, resized), name="sizes")
            tasks.spawn(_send_input(socket), name="input")
            await _print(socket)


@contextlib.contextmanager
def _raw_mode() -> Iterator[asyncio.Event]:
    """Put the terminal into raw mode, so that all keys reach the command, including Ctrl-C.

    Yields an event that is set when the window is resized.
    """
    loop, resized, before = asyncio.get_running_loop(), asyncio.Event(), termios.tcgetattr(STDIN)
    loop.add_signal_handler(signal.SIGWINCH, resized.set)
    tty.setraw(STDIN, termios.TCSANOW)
    try:
        yield resized
    finally:
        loop.remove_signal_handler(signal.SIGWINCH)
        with contextlib.suppress(termios.error):  # The terminal may have been closed.
            termios.tcsetattr(STDIN, termios.TCSANOW, before)


async def _send_sizes(socket: aiohttp.ClientWebSocketResponse, resized: asyncio.Event) -> None:
    with contextlib.suppress(OSError, aiohttp.ClientError):
        while True:
            width, height = os.get_terminal_size(STDOUT)
            size = orjson.dumps({"Width": width, "Height": height})
            await socket.send_bytes(bytes([RESIZE]) + size)
            await resized.wait()
            resized.clear()


async def _send_input(socket: aiohttp.ClientWebSocketResponse) -> None:
    with contextlib.suppress(OSError, aiohttp.ClientError):
        while piece := await asyncio.get_running_loop().run_in_executor(_THREADS, _read):
            await socket.send_bytes(bytes([STDIN]) + piece)
        await socket.send_bytes(bytes([CLOSE, STDIN]))


async def _print(socket: aiohttp.ClientWebSocketResponse) -> None:
    async for message in socket:
        if message.type is not aiohttp.WSMsgType.BINARY or len(message.data) < 2:
            continue
        channel, data = message.data[0], message.data[1:]
        if channel in (STDOUT, STDERR):
            await asyncio.get_running_loop().run_in_executor(_THREADS, _write, channel, data)
        elif channel == STATUS:
            if (status := orjson.loads(data)).get("status") == "Success":
                return
            raise ProjectError(f"the command's output is cut off: {status.get('message')}")
    raise ProjectError("the connection to the command was lost")


def _read() -> bytes:
    if sys.stdin is None:  # It is closed, so descriptor 0 may belong to another file.
        return b""
    try:
        select.select([STDIN], [], [])
        return os.read(STDIN, PIECE)
    except OSError:  # It may be open only for writing, as under nohup.
        return b""


def _write(descriptor: int, data: bytes) -> None:
    while data:
        try:
            data = data[os.write(descriptor, data) :]
        except BlockingIOError:
            select.select([], [descriptor], [])
