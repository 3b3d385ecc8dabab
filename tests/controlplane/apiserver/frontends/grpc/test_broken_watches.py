"""The code of a watch that is broken off tells whether its client is to blame."""

import pytest
from grpc import StatusCode

from podling.controlplane.apiserver.watch_cache.watchers import End, Watcher
from podling.controlplane.clusterpb import cluster_pb2 as pb
from tests.controlplane.apiserver.frontends.grpc.both_ports import both_ports
from tests.controlplane.apiserver.frontends.grpc.clients import CONFIG_MAP
from tests.waiting import until

WATCH = pb.WatchRequest(kind=CONFIG_MAP, field_selector="metadata.name=a")


@pytest.mark.parametrize(
    ("end", "code"),
    [
        (lambda watcher: watcher.end(End.DROPPED), StatusCode.UNAVAILABLE),
        (lambda watcher: watcher.end(End.SLOW), StatusCode.RESOURCE_EXHAUSTED),
        (Watcher.cut_off, StatusCode.RESOURCE_EXHAUSTED),
    ],
    ids=["dropped", "too far behind", "over the budget"],
)
async def test_only_a_slow_reader_has_exhausted_a_resource(end, code):
    async with both_ports() as ports, ports.client("admin") as client:
        call = client.objects.Watch(WATCH)
        (watcher,) = await until(
            lambda: [each for each in ports.api.core.cache.watchers() if each.caller]
        )
        end(watcher)
        assert await call.code() == code
