"""A request for a stream becomes the right CRI call, and then a connection to the runtime."""

import asyncio
from types import SimpleNamespace

import grpc
import pytest
from aiohttp import WSServerHandshakeError, test_utils, web

from podling.node.cripb import api_pb2 as cri
from podling.node.inprocess_channel import channel_to
from podling.node.kubelet.cri.runtime_cache import RuntimeCache, Snapshot
from podling.node.kubelet.cri.runtime_client import RuntimeClient
from podling.node.kubelet.server.stream_handlers import StreamHandlers
from podling.node.kubelet.server.stream_requests import StreamRequests
from tests.node.kubelet.builders import container_spec, exited, pod, running, sandbox
from tests.node.kubelet.virtual_node import Wire, clock

APP, TUNNEL = {"container_id": "app-1"}, "SPDY/3.1+portforward.k8s.io"
UPGRADE = b"Connection: Upgrade\r\nUpgrade: SPDY/3.1\r\nX-Stream-Protocol-Version: v4\r\n\r\n"


@pytest.fixture
async def node():
    """Its runtime's streaming server sends `answer`, and then four bytes back in capitals."""
    node = SimpleNamespace(wire=Wire(), entered=[], answer=b"HTTP/1.1 101 OK\r\n" + UPGRADE)

    async def stream(reader, writer) -> None:
        node.head = await reader.readuntil(b"\r\n\r\n")
        writer.write(node.answer)
        if b"101" in node.answer:
            writer.write((await reader.readexactly(4)).upper())
        writer.close()

    containers = [container_spec(name) for name in ("app", "ended", "waiting")]
    pods = {("n", name): pod(uid=name, containers=containers) for name in ("web", "new", "lost")}
    cache, app = RuntimeCache(), web.Application()
    cache.apply(
        Snapshot(
            "web",
            "n",
            "web",
            sandbox(),
            (exited(), running("app", 1), exited("ended"), running("stray")),
            1,
        )
    )
    cache.apply(Snapshot("lost", "n", "lost", sandbox(1, ready=False), (), 1))
    runtime = RuntimeClient(channel_to(node.wire), clock)
    StreamHandlers(
        StreamRequests(lambda *key: pods.get(key), cache, runtime, node.entered.append)
    ).add_to(app.router)
    async with (
        await asyncio.start_server(stream, "127.0.0.1", 0) as server,
        test_utils.TestClient(test_utils.TestServer(app)) as node.client,
    ):
        url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/token"
        for method in ("Exec", "Attach", "PortForward"):
            node.wire.answers[method] = getattr(cri, f"{method}Response")(url=url)
        yield node


@pytest.mark.parametrize(
    ("path", "expected"),
    [
        (
            "exec/n/web/app?command=a&command=b&input=1&output=0",
            cri.ExecRequest(**APP, cmd=["a", "b"], stdin=True),
        ),
        (
            "exec/n/web/uid/app?command=a&output=true&error=1&tty=1",
            cri.ExecRequest(**APP, cmd=["a"], stdout=True, tty=True),
        ),
        ("attach/n/web/app?error=1", cri.AttachRequest(**APP, stderr=True)),
        (
            "portForward/n/web?port=1,2&port=65535",
            cri.PortForwardRequest(pod_sandbox_id="sandbox-0", port=[1, 2, 65535]),
        ),
        ("portForward/n/web/uid", cri.PortForwardRequest(pod_sandbox_id="sandbox-0")),
    ],
)
async def test_an_upgrade_is_relayed(node, path, expected) -> None:
    for method in ("GET", "POST"):
        reader, writer = await asyncio.open_connection("127.0.0.1", node.client.port)
        writer.write(f"{method} /{path} HTTP/1.1\r\nHost: h\r\n".encode() + UPGRADE)
        assert b": v4\r\n" in await reader.readuntil(b"\r\n\r\n")
        writer.write(b"ping")
        assert await reader.read() == b"PING"
        writer.close()
        assert node.head.startswith(f"{method} /token ".encode())
        assert b": v4\r\n" in node.head
        assert node.wire.calls.pop()[2] == expected
        assert node.entered.pop()["metadata"]["uid"] == "web"


async def test_a_tunneled_port_forward_reaches_the_runtime_as_plain_spdy(node) -> None:
    async with node.client.ws_connect("/portForward/n/web", protocols=[TUNNEL]) as socket:
        await socket.send_bytes(b"ping")
        assert b"".join([message.data async for message in socket]) == b"PING"
        assert (socket.protocol, socket.close_code) == (TUNNEL, 1000)
    assert node.head.startswith(b"POST /token ")
    assert set(UPGRADE.replace(b"v4", b"portforward.k8s.io").splitlines()) < set(
        node.head.splitlines()
    )


async def answer(node, path: str) -> str:
    async with node.client.post(path) as response:
        return f"{response.status} {await response.text()}"


async def test_a_request_that_cannot_be_served_does_not_reach_the_runtime(node) -> None:
    for path, expected in {
        "/exec/n/web/app?output=1": "400 you must specify a command to run",
        "/attach/n/web/app?tty=1": "400 you must specify at least 1 of stdin, stdout, stderr",
        "/portForward/n/web?port=x": "400 no ports: ['x']",
        "/portForward/n/web?port=100000": "400 no ports: ['100000']",
        "/portForward/other/web": '404 pod "web" does not exist',
        "/portForward/n/lost": '404 pod "lost" is not running',
        "/run/n/new/app": '404 pod "new" is not running',
        **{
            f"/run/n/web/{name}": f'404 container not found ("{name}")'
            for name in ("ended", "waiting", "stray")
        },
    }.items():
        assert await answer(node, path) == expected
    assert not node.wire.calls


async def test_the_outcome_of_a_command_becomes_the_status(node) -> None:
    for outcome, expected in [
        (cri.ExecSyncResponse(stdout=b"hi"), "200 hi"),
        (
            cri.ExecSyncResponse(stdout=b"hi", exit_code=2),
            "500 command terminated with exit code 2: hi",
        ),
        (grpc.StatusCode.UNIMPLEMENTED, "501 ExecSync: broken"),
        (grpc.StatusCode.NOT_FOUND, "404 ExecSync: broken"),
        (grpc.StatusCode.INVALID_ARGUMENT, "400 ExecSync: broken"),
        (grpc.StatusCode.UNKNOWN, "500 ExecSync: broken"),
    ]:
        node.wire.answers["ExecSync"] = outcome
        assert await answer(node, "/run/n/web/app?cmd=a+b") == expected
        assert node.wire.calls.pop()[2] == cri.ExecSyncRequest(**APP, cmd=["a", "b"])


async def test_a_refusal_of_the_streaming_server_is_passed_on(node) -> None:
    node.answer = b"HTTP/1.1 403 No\r\nContent-Length: 2\r\n\r\nno"
    assert await answer(node, "/portForward/n/web") == "403 no"
    with pytest.raises(WSServerHandshakeError, match=r"^403"):
        await node.client.ws_connect("/portForward/n/web", protocols=[TUNNEL])
    node.answer = b""
    assert (await answer(node, "/portForward/n/web")).startswith("502 the container runtime's")
