"""Watches over gRPC, against a real API server core."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from pathlib import Path

import grpc
import grpc.aio
import pytest

from podling.controlplane.apiserver.frontends.grpc.cluster import ClusterReport
from podling.controlplane.apiserver.frontends.grpc.server import (
    GrpcServer,
    GrpcServerConfig,
)
from podling.controlplane.apiserver.frontends.http_server import TlsFiles
from podling.controlplane.apiserver.frontends.inprocess_transport import InProcessTransport
from podling.kube import kinds
from podling.kube.client.transport import HttpResponse, TransportError
from podling.kube.objects import errors
from podling.programs.node.shared_watches import SharedWatches
from tests.controlplane.apiserver.api import ADMIN, PATIENCE, Api, config_map, running_api
from tests.controlplane.apiserver.server import HOST, Certificates

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
MANY = 100


async def report() -> ClusterReport:
    return ClusterReport("replica-1", "replica-1", ())


@pytest.fixture
async def api() -> AsyncIterator[Api]:
    async with running_api() as running:
        yield running


@pytest.fixture
async def server(api: Api, tmp_path: Path) -> AsyncIterator[GrpcServer]:
    pem = Certificates(tmp_path).path
    tls = TlsFiles(str(pem("server.crt")), str(pem("server.key")), str(pem("ca.crt")))
    server = GrpcServer(GrpcServerConfig(f"{HOST}:0", tls, "1.2.3"), api.core, report)
    await server.start()
    yield server
    await server.stop()


class Replaceable(InProcessTransport):
    """A server that can turn into kube-apiserver, as far as its version tells."""

    is_upstream = False

    async def request(self, request, *, timeout):
        if self.is_upstream and request.path == "/version":
            return HttpResponse(200, {}, b'{"gitVersion": "v1.34.3"}')
        return await super().request(request, timeout=timeout)


@pytest.fixture
def transport(api: Api) -> Replaceable:
    return Replaceable(api.core.handler.handle, ADMIN)


@pytest.fixture
async def channel(server: GrpcServer, tmp_path: Path) -> AsyncIterator[grpc.aio.Channel]:
    """As the agent of node-1."""
    files = ("ca.crt", "kubelet.key", "kubelet.crt")
    tls = grpc.ssl_channel_credentials(*((tmp_path / name).read_bytes() for name in files))
    async with grpc.aio.secure_channel(f"{HOST}:{server.port}", tls) as channel:
        yield channel


@pytest.fixture
def node(transport, channel) -> SharedWatches:
    return SharedWatches(transport, lambda: channel, user_agent="test", request_timeout=PATIENCE)


async def mount(api: Api, *names: str) -> str:
    """Have a pod of node-1 refer to new ConfigMaps; returns the revision then."""
    for name in names:
        await api.create(CONFIG_MAPS, config_map(name))
    volumes = [{"name": name, "configMap": {"name": name}} for name in names]
    container = {"name": "c", "image": "none"}
    spec = {"nodeName": "node-1", "containers": [container], "volumes": volumes}
    pod = {"metadata": {"name": "mounts"}, "spec": spec}
    created = await api.create("/api/v1/namespaces/default/pods", pod)
    return str(created["metadata"]["resourceVersion"])


@pytest.mark.ci
async def test_a_node_follows_many_objects_by_name(api: Api, node: SharedWatches) -> None:
    names = [f"m{number}" for number in range(MANY)]
    revision = await mount(api, *names)
    async with AsyncExitStack() as stack, asyncio.timeout(PATIENCE):
        watches = {
            name: await stack.enter_async_context(
                node.watch(
                    kinds.CONFIG_MAP,
                    "default",
                    field_selector=f"metadata.name={name}",
                    resource_version=revision,
                )
            )
            for name in names
        }
        for name in names:
            await api.patch(f"{CONFIG_MAPS}/{name}", {"data": {"new": name}})
        for name, events in watches.items():
            event = await anext(events)
            assert (event.type, event.object["data"]) == ("MODIFIED", {"new": name})


async def test_a_node_lists_single_objects(api: Api, node: SharedWatches) -> None:
    await mount(api, "mine", "other")
    listed = await node.list(kinds.CONFIG_MAP, "default", field_selector="metadata.name=mine")
    assert [each["metadata"]["name"] for each in listed.items] == ["mine"]
    assert int(listed.resource_version) > 0
    with pytest.raises(errors.Forbidden):
        await node.list(kinds.CONFIG_MAP, "default")


async def test_a_node_sees_nothing_else(api: Api, node: SharedWatches) -> None:
    await mount(api, "mine")
    await api.create(CONFIG_MAPS, config_map("other"))
    for selector in ("", "metadata.name=other"):
        with pytest.raises(errors.Forbidden):
            async with node.watch(kinds.CONFIG_MAP, "default", field_selector=selector) as events:
                await anext(events)


@pytest.mark.ci
async def test_a_server_that_goes_breaks_its_watches(
    api: Api, server: GrpcServer, node: SharedWatches
) -> None:
    revision = await mount(api, "mine")
    selected = {"field_selector": "metadata.name=mine", "resource_version": revision}
    async with node.watch(kinds.CONFIG_MAP, "default", **selected) as events:
        await server.stop()
        with pytest.raises(TransportError):
            await anext(events)


async def test_leaving_a_server_breaks_its_watches_and_cancels_no_task(api, channel, node):
    revision = await mount(api, "mine")
    selected = {"field_selector": "metadata.name=mine", "resource_version": revision}
    async with node.watch(kinds.CONFIG_MAP, "default", **selected) as events:
        with pytest.raises(TransportError, match="has left"):
            await asyncio.gather(anext(events), node.leave(channel))


async def test_leaving_a_server_keeps_the_watches_on_another(api, node):
    revision = await mount(api, "mine")
    selected = {"field_selector": "metadata.name=mine", "resource_version": revision}
    async with node.watch(kinds.CONFIG_MAP, "default", **selected) as events:
        former = grpc.aio.insecure_channel(f"{HOST}:0")
        await node.leave(former)
        await api.patch(f"{CONFIG_MAPS}/mine", {"data": {"new": "value"}})
        assert (await anext(events)).object["data"] == {"new": "value"}
    with pytest.raises(grpc.aio.UsageError, match="closed"):
        await former.unary_unary("/any/Method")(b"", timeout=1)


async def test_only_a_server_without_grpc_is_watched_over_http(api, server, transport, node):
    revision = await mount(api, "mine")
    await server.stop()
    for _ in range(3):
        with pytest.raises(TransportError):
            await node.list(kinds.CONFIG_MAP, "default", field_selector="metadata.name=mine")

    transport.is_upstream = True
    assert (await node.list(kinds.CONFIG_MAP, "default", field_selector="metadata.name=mine")).items
    async with node.watch(kinds.CONFIG_MAP, "default", resource_version=revision) as events:
        await api.patch(f"{CONFIG_MAPS}/mine", {"data": {"new": "value"}})
        assert (await anext(events)).object["data"] == {"new": "value"}
