"""Functions that the manual of an earlier release promised still work in their old modules."""

import grpc

from podling.kube import kinds
from podling.launcher import stuck_objects
from podling.node.runtime.cri import container_process
from podling.programs.node import shared_watches
from tests.manifests import pod
from tests.podling.cluster.fixtures import home, served

__all__ = ["home", "served"]


def test_bytes_that_are_no_text_survive():
    assert container_process.text("é".encode() + b"\xff") == "é\udcff"


def test_pending_pods_are_noted(served):
    assert stuck_objects.notes(served.layout, served.cluster) == []
    served.api.add(kinds.POD, pod("a") | {"status": {"phase": "Pending"}})
    assert stuck_objects.notes(served.layout, served.cluster) == [
        "1 pod(s) are pending; see: podling kubectl get pods -A"
    ]


async def test_a_channel_to_the_replicas_is_made(served):
    async with shared_watches.replicas_channel(served.layout, served.cluster, "admin") as channel:
        assert channel.get_state() is grpc.ChannelConnectivity.IDLE
