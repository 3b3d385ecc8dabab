"""Who reaches the gRPC API, and what the audit log says about its calls."""

import asyncio
import contextlib

import grpc
import pytest

from podling.controlplane.apiserver.frontends.grpc.server import GrpcServer, GrpcServerConfig
from podling.controlplane.apiserver.frontends.http_server import TlsFiles
from podling.controlplane.clusterpb import cluster_pb2
from tests.controlplane.apiserver.audit.audit_log import Log
from tests.controlplane.apiserver.frontends.grpc.clients import Client, connect, refused, report
from tests.controlplane.apiserver.server import HOST, Certificates

pytestmark = pytest.mark.whole_api

SECRETS = cluster_pb2.ListRequest(kind=cluster_pb2.Kind(api_version="v1", kind="Secret"))


@contextlib.asynccontextmanager
async def client_of(api, folder, **config):
    certificates = Certificates(folder)
    files = (str(certificates.path(name)) for name in ("server.crt", "server.key", "ca.crt"))
    server = GrpcServer(
        GrpcServerConfig(f"{HOST}:0", TlsFiles(*files), "1", **config), api.core, report
    )
    await server.start()
    try:
        async with connect(server, certificates, "admin") as channel:
            yield Client(channel), server.port
    finally:
        await server.stop()


async def test_a_list_of_secrets_is_audited_and_needs_an_allowed_address(tmp_path):
    log, allowed = Log(tmp_path / "audit.log"), set()
    async with (
        log.server() as api,
        client_of(api, tmp_path, allows=allowed.__contains__) as (client, _),
    ):
        assert (await refused(client.objects.List(SECRETS)))[0] == grpc.StatusCode.PERMISSION_DENIED
        assert (await refused(client.cluster.Status(cluster_pb2.StatusRequest())))[1]["code"] == 403
        allowed.add("127.0.0.1")
        await client.objects.List(SECRETS)
    seen = [(e["verb"], e["sourceIPs"], e["responseStatus"]["code"]) for e in log.events()]
    assert seen == [("list", ["127.0.0.1"], 403), ("list", ["127.0.0.1"], 200)]


async def test_an_audit_record_shows_a_selector_and_a_dry_run(tmp_path):
    log = Log(tmp_path / "audit.log")
    async with log.server() as api, client_of(api, tmp_path) as (client, _):
        await client.objects.List(cluster_pb2.ListRequest(kind=SECRETS.kind, label_selector="app"))
        trial = cluster_pb2.PatchRequest(
            kind=SECRETS.kind, namespace="default", name="a", patch=b"{}", dry_run=True
        )
        await refused(client.objects.Patch(trial))
    assert [each["requestURI"] for each in log.events()] == [
        "/api/v1/secrets?labelSelector=app",
        "/api/v1/namespaces/default/secrets/a?dryRun=All",
    ]


async def test_connections_beyond_the_limit_are_closed(api, tmp_path):
    async with client_of(api, tmp_path, connections_max=1) as (client, port):
        await client.objects.List(SECRETS)
        reader, writer = await asyncio.open_connection(HOST, port)
        with contextlib.closing(writer), contextlib.suppress(ConnectionError):
            async with asyncio.timeout(5):  # Less than a handshake may take.
                assert await reader.read() == b""
