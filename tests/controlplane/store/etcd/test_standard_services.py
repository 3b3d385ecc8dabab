"""gRPC's health protocol and reflection."""

import asyncio

import pytest
from grpc_health.v1.health_pb2 import HealthCheckRequest, HealthCheckResponse
from grpc_reflection.v1alpha.reflection_pb2 import ServerReflectionRequest

from podling.controlplane.store import errors
from podling.controlplane.store.etcd.caller import ANONYMOUS
from podling.controlplane.store.etcd.standard_services import StandardServices
from tests.controlplane.store.etcd.direct import messages
from tests.controlplane.store.simulated import takes
from tests.virtual_time import in_virtual_time


async def test_only_the_whole_server_has_a_status_which_changes_when_it_stops():
    services = StandardServices([])
    check = services.methods["/grpc.health.v1.Health/Check"].handler
    for status in ("SERVING", "NOT_SERVING"):
        assert await check(HealthCheckRequest(), ANONYMOUS) == HealthCheckResponse(status=status)
        services.stopping.set()
    with pytest.raises(errors.StoreError) as refused:
        await check(HealthCheckRequest(service="other"), ANONYMOUS)
    assert refused.value.status == "NOT_FOUND"


@pytest.mark.parametrize(("name", "first"), [("", "SERVING"), ("other", "SERVICE_UNKNOWN")])
@in_virtual_time
async def test_a_watch_of_the_health_lasts_until_the_server_stops(name, first):
    services = StandardServices([])
    asyncio.get_running_loop().call_later(5, services.stopping.set)
    with takes(5):
        seen = [each async for each in services.watch(HealthCheckRequest(service=name), ANONYMOUS)]
    assert seen == [HealthCheckResponse(status=each) for each in (first, "NOT_SERVING")]


async def test_reflection_lists_each_service_once():
    requests = messages([ServerReflectionRequest(list_services="")])
    stream = StandardServices(["/a.B/C", "/a.B/D"]).server_reflection_info(requests, ANONYMOUS)
    names = [s.name async for each in stream for s in each.list_services_response.service]
    assert sorted(names) == [
        "a.B",
        "grpc.health.v1.Health",
        "grpc.reflection.v1alpha.ServerReflection",
    ]
