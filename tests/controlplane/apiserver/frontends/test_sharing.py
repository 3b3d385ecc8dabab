"""A frontend leaves the shared address and returns, while its own address goes on."""

import asyncio
import socket

import aiohttp
import grpc
import pytest

from podling.controlplane.apiserver.frontends.grpc import server as grpc_server
from podling.controlplane.apiserver.frontends.http_server import (
    HttpServer,
    HttpServerConfig,
    TlsFiles,
)
from podling.controlplane.apiserver.request.messages import ApiResponse
from podling.controlplane.clusterpb import cluster_pb2
from tests.controlplane.apiserver.api import PATIENCE, config_map
from tests.controlplane.apiserver.frontends.grpc.clients import CONFIG_MAP, Client, report
from tests.controlplane.apiserver.server import HOST, Certificates
from tests.ports import free_ports


async def test_grpc_calls_of_the_shared_address_end_as_unavailable(api, tmp_path, monkeypatch):
    monkeypatch.setattr(grpc_server, "STOP_GRACE", 0)
    monkeypatch.setattr(grpc_server, "STATUS_GRACE", PATIENCE)
    pem = Certificates(tmp_path).path
    tls = TlsFiles(*(str(pem(name)) for name in ("server.crt", "server.key", "ca.crt")))
    keys = (pem(name).read_bytes() for name in ("ca.crt", "admin.key", "admin.crt"))
    credentials = grpc.ssl_channel_credentials(*keys)
    ports = free_ports(2)
    own, shared = (f"{HOST}:{port}" for port in ports)
    config = grpc_server.GrpcServerConfig(own, tls, "1", shared_address=shared)
    server = grpc_server.GrpcServer(config, api.core, report)
    await server.start()
    try:
        async with (
            grpc.aio.secure_channel(own, credentials) as direct,
            grpc.aio.secure_channel(shared, credentials) as common,
        ):
            request = cluster_pb2.WatchRequest(kind=CONFIG_MAP, field_selector="metadata.name=a")
            kept, ended = (Client(each).objects.Watch(request) for each in (direct, common))
            await asyncio.gather(kept.initial_metadata(), ended.initial_metadata())

            await server.share(False)
            assert await ended.code() == grpc.StatusCode.UNAVAILABLE
            assert "stopped serving" in await ended.details()
            with pytest.raises(ConnectionRefusedError):
                await asyncio.open_connection(HOST, ports[1])

            await server.share(True)
            await common.channel_ready()
            await Client(common).create(config_map("a"))
            assert (await kept.read()).type == cluster_pb2.WatchEvent.ADDED
    finally:
        await server.stop()


async def test_http_watches_of_the_shared_address_end_but_logs_go_on(api):
    has_left = asyncio.Event()

    async def stream(sink):
        await has_left.wait()
        sink.write(b"more")

    async def handle(request, body):
        return ApiResponse(200, stream=stream)

    listener = socket.create_server((HOST, 0))
    shared = f"http://{HOST}:{listener.getsockname()[1]}"
    config = HttpServerConfig(None, HOST, listener_fd=listener.detach())
    server = HttpServer(config, handle, api.core.authentication.callers.request)
    await server.start()
    try:
        async with aiohttp.ClientSession() as client:
            ended = await client.get(f"{shared}/pods")
            log = await client.get(f"{shared}/pods/a/log")
            direct = await client.get(f"http://{HOST}:{server.port}/pods")

            await server.share(False)
            has_left.set()
            with pytest.raises(aiohttp.ClientError):
                await ended.read()
            assert await log.read() == await direct.read() == b"more"
        async with aiohttp.ClientSession() as client:
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(client.get(shared), 0.1)

            await server.share(True)
            assert await (await client.get(shared)).read() == b"more"
    finally:
        await server.stop()
