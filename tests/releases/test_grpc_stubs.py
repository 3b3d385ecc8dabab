"""Stubs that were generated from a release's `cluster.proto` work with today's server.

A release's `cluster.descriptor` is that file as protoc has compiled it into the stubs. The stubs
themselves cannot be imported beside today's, which define the same names.
"""

import json
from types import SimpleNamespace

import grpc.aio
import pytest
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

from podling.controlplane.apiserver.frontends.grpc.server import GrpcServer, GrpcServerConfig
from podling.controlplane.apiserver.frontends.http_server import TlsFiles
from podling.controlplane.clusterpb import cluster_pb2
from tests.controlplane.apiserver.api import running_api
from tests.controlplane.apiserver.frontends.grpc.clients import connect, refused, report
from tests.controlplane.apiserver.server import HOST, Certificates
from tests.releases import RELEASES

DESCRIPTORS = {
    (folder / "cluster.descriptor").read_bytes(): release
    for release, folder in sorted(RELEASES.items())
}
"""Releases with the same definition are tested once."""
KIND = {"kind": {"api_version": "v1", "kind": "ConfigMap"}, "namespace": "default"}

pytestmark = pytest.mark.parametrize("descriptor", DESCRIPTORS, ids=DESCRIPTORS.values())


def stub(descriptor, channel):
    """Return all methods of all services. Each takes the fields of its request."""

    def bound(method):
        request, response = map(
            message_factory.GetMessageClass, (method.input_type, method.output_type)
        )
        make = channel.unary_stream if method.server_streaming else channel.unary_unary
        path = f"/{method.containing_service.full_name}/{method.name}"
        call = make(path, request.SerializeToString, response.FromString)
        return lambda **fields: call(request(**fields))

    services = descriptor_pool.DescriptorPool().AddSerializedFile(descriptor).services_by_name
    methods = (method for service in services.values() for method in service.methods)
    return SimpleNamespace(**{method.name: bound(method) for method in methods})


@pytest.fixture
async def old(descriptor, tmp_path):
    certificates = Certificates(tmp_path)
    tls = TlsFiles(*(str(tmp_path / name) for name in ("server.crt", "server.key", "ca.crt")))
    async with running_api() as api:
        server = GrpcServer(GrpcServerConfig(f"{HOST}:0", tls, "1.2.3"), api.core, report)
        await server.start()
        async with connect(server, certificates, "admin") as channel:
            yield stub(descriptor, channel)
        await server.stop()


def body(value):
    return json.dumps({"metadata": {"name": "a"}, "data": {"key": value}}).encode()


def value_in(encoded):
    return json.loads(encoded)["data"]["key"]


async def test_every_call_of_the_first_release_works(old):
    assert value_in((await old.Create(**KIND, object=body("created"))).object) == "created"
    assert value_in((await old.Get(**KIND, name="a")).object) == "created"
    listed = await old.List(**KIND, field_selector="metadata.name=a", limit=1)
    assert list(map(value_in, listed.objects)) == ["created"]

    await old.Update(**KIND, name="a", object=body("updated"))
    patch = b'[{"op": "replace", "path": "/data/key", "value": "patched"}]'
    await old.Patch(**KIND, name="a", patch=patch, type="JSON")
    await old.Delete(**KIND, name="a", grace_period_seconds=0)
    watch = old.Watch(**KIND, resource_version=listed.resource_version)
    events = [await watch.read() for _ in range(3)]
    watch.cancel()
    assert [(each.Type.Name(each.type), value_in(each.object)) for each in events] == [
        ("MODIFIED", "updated"),
        ("MODIFIED", "patched"),
        ("DELETED", "patched"),
    ]

    code, status = await refused(old.Get(**KIND, name="a"))
    assert (code, status["reason"]) == (grpc.StatusCode.NOT_FOUND, "NotFound")
    cluster = await old.Status()
    leader = cluster.replicas[0]
    assert (cluster.leader, leader.role) == (leader.name, leader.LEADER)


def parts(message, path=""):
    """Yield each field, enum value and method of a descriptor, with all that is said about it."""
    for name in ("message_type", "nested_type", "enum_type", "service"):
        for inner in getattr(message, name, ()):
            yield from parts(inner, f"{path}.{inner.name}")
    for name in ("field", "value", "method"):
        yield from (f"{path}: {each}" for each in getattr(message, name, ()))


def test_every_field_value_and_method_is_defined_as_it_was(descriptor):
    old, new = map(
        descriptor_pb2.FileDescriptorProto.FromString,
        (descriptor, cluster_pb2.DESCRIPTOR.serialized_pb),
    )
    assert old.package == new.package
    assert len(set(parts(old))) > 70
    assert not set(parts(old)) - set(parts(new))
