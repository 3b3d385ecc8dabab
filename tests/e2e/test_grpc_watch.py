"""The manual's resuming watch, on a cluster that loses its leader."""

import re
from pathlib import Path

import grpc
import pytest

from podling.controlplane.clusterpb import cluster_pb2, cluster_pb2_grpc
from tests.e2e.shell import Shell
from tests.waiting import eventually

pytestmark = [pytest.mark.ci_root, pytest.mark.e2e]

PAGE = Path(__file__).parents[2] / "docs/reference/grpc.md"
KIND = cluster_pb2.Kind(api_version="v1", kind="Secret")


def channel_to_leader(podling):
    files = ((podling.root / "pki" / n).read_bytes() for n in ("ca.crt", "admin.key", "admin.crt"))
    credentials = grpc.ssl_channel_credentials(*files)
    target = podling.status()["grpc_target"]
    while True:  # The kernel picks a replica for each connection.
        channel = grpc.secure_channel(target, credentials, [("grpc.use_local_subchannel_pool", 1)])
        ask = cluster_pb2_grpc.ClusterStub(channel).Status
        status = ask(cluster_pb2.StatusRequest(), 60, wait_for_ready=True)
        if status.replica == status.leader:
            return channel, status.leader
        channel.close()


def create(podling, name):
    def exists():
        try:
            podling("kubectl", "create", "secret", "generic", name)
        except AssertionError as error:
            return "already exists" in str(error)
        return True

    eventually(exists, 120, lambda: f"{name} to be created")


def test_the_manuals_watch_misses_nothing_when_the_leader_is_killed(podling: Shell):
    example = {}
    exec(re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)[-1], example)
    podling("up", "--nodes=0")
    create(podling, "a")
    channel, leader = channel_to_leader(podling)
    with channel:
        states = map(sorted, example["follow"](channel, KIND, "default"))
        assert next(states) == ["a"]
        create(podling, "b")
        assert next(states) == ["a", "b"]

        podling("chaos", "kill", leader)
        create(podling, "c")
        podling("kubectl", "delete", "secret", "a")

        assert [next(states), next(states)] == [["a", "b", "c"], ["b", "c"]]
