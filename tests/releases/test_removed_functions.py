"""Functions that the manual of an earlier release promised still work in their old modules."""

import grpc

from podling.controlplane.controllers.identity import certificate_rules as rules
from podling.kube import kinds
from podling.launcher import stuck_objects
from podling.node.runtime.cri import container_process
from podling.programs.node import shared_watches
from tests.controlplane.controllers.identity.test_certificates import CLIENT, NODE, request
from tests.manifests import pod
from tests.podling.cluster.fixtures import home, served

__all__ = ["home", "served"]


def test_a_certificate_request_needs_one_permission():
    own = request(rules.KUBELET_CLIENT, CLIENT, username=NODE[0])
    first = request(rules.KUBELET_CLIENT, CLIENT, username="system:bootstrap:abcdef")
    other = request(rules.KUBELET_SERVING, CLIENT, username=NODE[0])
    found = [rules.permission(each, rules.parse(each)) for each in (own, first, other)]
    assert found == ["selfnodeclient", "nodeclient", ""]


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
