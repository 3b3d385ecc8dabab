"""Runs a command in a container of this machine, and reads its output as a file."""

import asyncio
import contextlib
import io
from collections.abc import Buffer, Callable, Iterator, Sequence
from typing import Any, Final, override

import aiohttp
import grpc

from podling.cluster.layout import Layout
from podling.node.cripb import api_pb2 as cri
from podling.node.cripb.api_pb2_grpc import RuntimeServiceStub
from podling.node.kubelet.containers.container_config import POD_UID

CALL_SECONDS: Final = 10.0
ERRORS_MAX: Final = 4096
_PROTOCOL: Final = "v4.channel.k8s.io"
_OUTPUT, _ERRORS = b"\1", b"\2"


class Output(io.RawIOBase):
    """A command's standard output. A slow reader slows the command."""

    def __init__(self, receive: Callable[[], aiohttp.WSMessage]) -> None:
        self._receive = receive
        self._rest = memoryview(b"")
        self.errors = b""
        """The end of what the command has written to its standard error so far."""

    @override
    def readable(self) -> bool:
        return True

    @override
    def readinto(self, buffer: Buffer, /) -> int:
        while not self._rest:
            message = self._receive()
            if message.type is not aiohttp.WSMsgType.BINARY:
                return 0
            if message.data[:1] == _OUTPUT:
                self._rest = memoryview(message.data)[1:]
            elif message.data[:1] == _ERRORS:
                self.errors = (self.errors + message.data[1:])[-ERRORS_MAX:]
        target = memoryview(buffer)
        piece, self._rest = self._rest[: len(target)], self._rest[len(target) :]
        target[: len(piece)] = piece
        return len(piece)


def containers(layout: Layout, node: str, pod: str) -> list[str]:
    """Return the running containers of the pod with this UID. Raises OSError."""
    wanted = {POD_UID: pod}
    running = cri.ContainerStateValue(state=cri.CONTAINER_RUNNING)
    with _runtime(layout, node) as runtime:
        among = cri.ContainerFilter(label_selector=wanted, state=running)
        request = cri.ListContainersRequest(filter=among)
        return [
            each.id for each in runtime.ListContainers(request, timeout=CALL_SECONDS).containers
        ]


@contextlib.contextmanager
def started(layout: Layout, node: str, container: str, command: Sequence[str]) -> Iterator[Output]:
    """Run a command, which is ended with the block. Raises OSError."""
    with _runtime(layout, node) as runtime:
        request = cri.ExecRequest(container_id=container, cmd=command, stdout=True, stderr=True)
        url = runtime.Exec(request, timeout=CALL_SECONDS).url
    stack = contextlib.AsyncExitStack()

    async def connect() -> aiohttp.ClientWebSocketResponse:
        session = await stack.enter_async_context(aiohttp.ClientSession())
        return await session.ws_connect(url, protocols=[_PROTOCOL])

    with asyncio.Runner() as runner:
        run = runner.get_loop().run_until_complete
        try:
            socket = run(connect())
            yield Output(lambda: run(socket.receive()))
        except aiohttp.ClientError as error:
            raise OSError(f"the container does not answer: {error}") from None
        finally:
            run(stack.aclose())


@contextlib.contextmanager
def _runtime(layout: Layout, node: str) -> Iterator[Any]:
    """The stub's declared types are those of an asynchronous channel."""
    try:
        with layout.reach(f"{node}-cri") as path, grpc.insecure_channel(f"unix:{path}") as channel:
            yield RuntimeServiceStub(channel)  # type: ignore[arg-type]
    except grpc.RpcError:
        raise OSError("its node does not answer") from None
