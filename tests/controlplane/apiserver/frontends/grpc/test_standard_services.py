"""Tools find the services through both versions of reflection, and can list their health."""

import pytest
from google.protobuf import descriptor_pb2
from grpc import StatusCode
from grpc_health.v1 import health_pb2, health_pb2_grpc
from grpc_reflection.v1alpha import reflection_pb2

from podling.controlplane.apiserver.storage.interface import Unavailable
from tests.controlplane.apiserver.frontends.grpc.both_ports import both_ports

NOT_FOUND = StatusCode.NOT_FOUND.value[0]
OWN = {f"podling.cluster.v1.{name}" for name in ("Cluster", "Objects", "Pods")}


@pytest.mark.parametrize("version", ["v1", "v1alpha"])
async def test_reflection_defines_every_service_that_it_lists_and_finds_methods(version):
    own = f"grpc.reflection.{version}.ServerReflection"
    async with both_ports() as ports, ports.client("admin") as client:
        call = client.channel.stream_stream(f"/{own}/ServerReflectionInfo")()

        async def ask(**question):
            await call.write(reflection_pb2.ServerReflectionRequest(**question).SerializeToString())
            return reflection_pb2.ServerReflectionResponse.FromString(await call.read())

        listed = {
            each.name for each in (await ask(list_services="")).list_services_response.service
        }
        assert listed >= {*OWN, own, "grpc.health.v1.Health"}
        for name in *listed, "google.rpc.ErrorInfo":
            files = (await ask(file_containing_symbol=name)).file_descriptor_response
            file = descriptor_pb2.FileDescriptorProto.FromString(files.file_descriptor_proto[0])
            assert name in {
                f"{file.package}.{each.name}" for each in (*file.service, *file.message_type)
            }
        for name in "podling.cluster.v1.Objects.Apply", f"{own}.ServerReflectionInfo":
            found = await ask(file_containing_symbol=name)
            service = await ask(file_containing_symbol=name.rpartition(".")[0])
            assert found.file_descriptor_response == service.file_descriptor_response
        for name in "podling.cluster.v1.Objects.Missing", "Apply", "":
            assert (await ask(file_containing_symbol=name)).error_response.error_code == NOT_FOUND
        call.cancel()


@pytest.mark.skipif(not hasattr(health_pb2, "HealthListRequest"), reason="grpcio is too old")
async def test_the_health_of_all_services_is_listed():
    async with both_ports() as ports, ports.client("admin") as client:
        health = health_pb2_grpc.HealthStub(client.channel)
        ports.api.storage.fail_next(Unavailable("no leader"))
        for expected in "NOT_SERVING", "SERVING":
            statuses = (await health.List(health_pb2.HealthListRequest())).statuses
            names = {name: each.ServingStatus.Name(each.status) for name, each in statuses.items()}
            assert names == dict.fromkeys({"", *OWN}, expected)
