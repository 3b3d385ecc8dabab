import asyncio

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from podling.controlplane.apiserver.rest.handlers import node_client
from podling.controlplane.apiserver.rest.handlers.logs import NodeAddress
from podling.controlplane.apiserver.rest.handlers.node_client import KubeletClient


async def test_a_node_agent_that_takes_the_connection_and_says_nothing_is_given_up(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(node_client, "ANSWER_SECONDS", 0.05)
    gone = asyncio.Event()

    async def silent(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(-1)
        writer.close()
        gone.set()

    logs = KubeletClient(None)
    await logs.start()
    try:
        async with await asyncio.start_server(silent, "127.0.0.1", 0) as server:
            host, port = server.sockets[0].getsockname()
            address = NodeAddress("node-1", host, port)
            with pytest.raises(OSError, match=f"{host}:{port} did not answer within 0.05 s"):
                async with logs.open(address, "/containerLogs/default/web/web", {}):
                    pass
            await asyncio.wait_for(gone.wait(), 15)
    finally:
        await logs.stop()


async def test_a_node_cannot_redirect_the_api_server() -> None:
    async def redirect(request: web.BaseRequest) -> web.Response:
        return web.Response(
            status=200 if request.path == "/secrets" else 307, headers={"Location": "/secrets"}
        )

    logs = KubeletClient(None)
    await logs.start()
    try:
        async with (
            RawTestServer(redirect) as node,
            logs.open(NodeAddress("node-1", node.host, node.port), "/containerLogs", {}) as answer,
        ):
            assert answer.status == 307
    finally:
        await logs.stop()
