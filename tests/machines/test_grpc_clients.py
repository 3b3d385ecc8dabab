"""gRPC clients reach a cluster of several machines, and outlive the loss of each of them."""

import shlex
import subprocess
from contextlib import ExitStack

import pytest

from tests import manifests
from tests.e2e import grpc_clients
from tests.e2e.grpc_clients import COMMANDS
from tests.machines.lan import (
    HOME,
    ROOTLESS,
    USER,
    Lan,
    join_line,
    skip_without_private_network,
    until,
)
from tests.waiting import eventually

pytestmark = pytest.mark.timeout(900)

WRITES_IN_A_ROW = 12
"""That many writes take a client through all its addresses several times."""
REPLICAS = """
import sys
from podling.connect import grpc_channel
from podling.controlplane.clusterpb import cluster_pb2 as pb, cluster_pb2_grpc as rpc

names = set()
with grpc_channel(*sys.argv[2:]) as channel:
    while len(names) < int(sys.argv[1]):
        names.add(rpc.ClusterStub(channel).Status(pb.StatusRequest(), wait_for_ready=True).replica)
print("answered:", *sorted(names))
"""
"""Makes calls until the given number of replicas has answered."""


def replicas(machine, number, *source):
    return machine(shlex.join(["python", "-c", REPLICAS, str(number), *source])).split()[-number:]


def wait_for_writes(*logs):
    """Wait until each client has made a series of new writes without a failure."""
    before = {log: len(log.read_text().splitlines()) for log in logs}
    for log in logs:

        def latest(log=log):
            return log.read_text().splitlines()[before[log] :][-WRITES_IN_A_ROW:]

        eventually(
            lambda: latest() == ["wrote"] * WRITES_IN_A_ROW,
            120,
            lambda log=log: f"writes of {log.name}: {latest()}",
        )


@pytest.mark.parametrize(
    "languages",
    [
        pytest.param(["python"], id="python", marks=pytest.mark.release),
        pytest.param(list(COMMANDS), id="all", marks=pytest.mark.foreign("grpc")),
    ],
)
def test_clients_outside_survive_the_loss_of_any_machine(lan: Lan, languages, tmp_path):
    """The Python client is told only of the first machine."""
    three, outside = lan.cluster("both", "both"), lan[4]
    addresses = [f"{each.address}:6443" for each in three]
    grpc_clients.prepare(outside.home, three[0].layout, addresses[0], "unused")
    logs = [tmp_path / each for each in languages]
    with ExitStack() as stack:
        for log in logs:
            command = *COMMANDS[log.name], "write", ",".join(addresses), HOME, "default", "0"
            output = stack.enter_context(log.open("w"))
            stack.enter_context(subprocess.Popen([*outside.enter(), *command], stdout=output))
        stack.callback(outside.power_off)
        wait_for_writes(*logs)
        for lost in three:
            lost.power_off()
            wait_for_writes(*logs)
            lost.boot()
            lost("podling up")
            lost.wait_until_well()
        wait_for_writes(*logs)


@pytest.mark.release
@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_a_channel_is_made_on_any_machine_while_the_kubeconfigs_server_is_lost(lan: Lan):
    first, second, _ = lan.cluster("both", "both")
    node, outside = lan[4], lan[5]
    node(join_line(first("podling token create")) + " --role node")
    (outside.home / "config").write_text(first("podling kubeconfig"))
    assert replicas(node, 3) == ["replica-vm1", "replica-vm2", "replica-vm3"]
    first.power_off()
    for machine, source in (second, ()), (node, ()), (outside, ("config",)):
        assert replicas(machine, 2, *source) == ["replica-vm2", "replica-vm3"]


@pytest.mark.release
@pytest.mark.parametrize("lan", [0, ROOTLESS], indirect=True)
def test_a_private_network_is_reached_from_the_machine_and_from_a_pod(lan: Lan):
    skip_without_private_network(lan.user)
    here = lan[1]
    here("podling up --network 10.44.0.0/16 --nodes 1")
    for source in (".podling", ".podling/kubeconfig"):
        assert replicas(here, 3, source) == ["replica-1", "replica-2", "replica-3"]
    command = ["python", "-c", REPLICAS, "1"]
    here.apply(manifests.pod(image="python", command=command, restartPolicy="Never"))
    until(here, "podling kubectl logs p", "answered: replica-")
