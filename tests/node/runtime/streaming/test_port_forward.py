"""Ports of a pod over both protocols."""

import asyncio
import struct
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import grpc
import pytest

from podling.aiokit.web import spdy_frames as frames
from podling.node.cripb import api_pb2 as cri
from podling.traffic import http_upgrade
from tests.node.runtime.launched import shares_shim
from tests.node.runtime.served import Node
from tests.node.runtime.streaming.sessions import connected
from tests.node.runtime.streaming.spdy_client import SPDY, Client
from tests.waiting import until

pytestmark = pytest.mark.also_as_root


async def url(node: Node, sandbox: str, *ports: int) -> str:
    request = cri.PortForwardRequest(pod_sandbox_id=sandbox, port=ports)
    return (await node.cri.PortForward(request)).url


@asynccontextmanager
async def shouting(node: Node, sandbox: str) -> AsyncIterator[int]:
    """A server at the pod's address that answers in capitals; its port.

    No connection to it may outlive the client's.
    """
    serving: set[asyncio.StreamWriter] = set()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        serving.add(writer)
        while line := await reader.readline():
            writer.write(line.upper())
        writer.close()
        serving.remove(writer)

    status = await node.cri.PodSandboxStatus(cri.PodSandboxStatusRequest(pod_sandbox_id=sandbox))
    async with await asyncio.start_server(serve, status.status.network.ip, 0) as server:
        yield server.sockets[0].getsockname()[1]
        await until(lambda: not serving, "the pod's connections to end")


@shares_shim
@pytest.mark.parametrize("protocol", ["v4.channel.k8s.io", None])
async def test_web_socket(node: Node, protocol: str | None) -> None:
    sandbox = await node.sandbox()
    async with shouting(node, sandbox) as port:
        at = await url(node, sandbox, port, 1)
        async with connected(at, protocol) as session:
            await session.say(0, b"hello\n")
            await session.hear(0, struct.pack("<H", port) + b"HELLO\n")
            assert session.heard[1] == struct.pack("<H", port)
            await session.hear(3, b"cannot connect to port 1 ")
            await session.say(0, b"without an end of line")
            await session.say(255, b"\0")
            await session.hear(0, b"WITHOUT AN END OF LINE")


@shares_shim
async def test_spdy(node: Node) -> None:
    sandbox = await node.sandbox()
    async with shouting(node, sandbox) as port:
        upgrade = await http_upgrade.request("POST", await url(node, sandbox), SPDY)
        assert upgrade.accepted, upgrade
        client = Client(upgrade.connection)
        for number, wanted in ((1, port), (5, 1)):
            client.open(number, "error", wanted, str(number))
            client.open(number + 2, "data", wanted, str(number))
        client.say(3, b"hello\n" * 10_000)
        client.say(3, b"", frames.FIN)
        await client.until_ended(1, 3, 5, 7)
        upgrade.connection.writer.close()
    assert client.heard[3] == b"HELLO\n" * 10_000
    assert client.heard[1] == b""
    assert client.heard[5].startswith(b"cannot connect to port 1 ")


@shares_shim
async def test_no_url_for_a_pod_that_is_stopped(node: Node) -> None:
    sandbox = await node.sandbox()
    await node.cri.StopPodSandbox(cri.StopPodSandboxRequest(pod_sandbox_id=sandbox))
    with pytest.raises(grpc.aio.AioRpcError, match="stopped"):
        await url(node, sandbox)


SERVE_ON_LOOPBACK = """
import socket
server = socket.create_server(("127.0.0.1", 0))
print(server.getsockname()[1], flush=True)
while True:
    connection, _ = server.accept()
    connection.sendall(b"hello")
    connection.close()
"""


@pytest.mark.ci_root
async def test_a_server_on_loopback_is_reached_through_its_own_pod_only(node: Node) -> None:
    own, other = await node.sandbox("own"), await node.sandbox("other")
    container = await node.create(own, sys.executable, "-c", SERVE_ON_LOOPBACK)
    await node.start_container(container)
    await until(lambda: node.log().endswith("\n"), "the server to tell its port")
    port = int(node.log().split()[-1])
    async with connected(await url(node, own, port), None) as session:
        await session.hear(0, struct.pack("<H", port) + b"hello")
    async with connected(await url(node, other, port), None) as session:
        await session.hear(1, struct.pack("<H", port) + b"cannot connect to port %d " % port)
