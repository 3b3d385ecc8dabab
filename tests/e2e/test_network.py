"""The pod network of a whole cluster, with network namespaces and in loopback mode."""

import contextlib
import json
import os
import re
import signal
import socket
import subprocess
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import closing
from typing import Any

import pytest

from podling.tools.harness.cluster import TestCluster
from podling.tools.harness.clusters import Clusters
from tests import abilities
from tests.e2e.echo_pods import CLIENT, ask, echo_pod, service
from tests.e2e.shell import PODLING
from tests.e2e.waiting import fetch
from tests.waiting import eventually

pytestmark = [pytest.mark.also_as_root, pytest.mark.e2e]

PORT, HOST_PORT, HOST_NETWORK_PORT = 18080, 18081, 18082
OBJECTS = [
    {
        "apiVersion": "node.k8s.io/v1",
        "kind": "RuntimeClass",
        "metadata": {"name": "plain"},
        "handler": "process",
    },
    echo_pod("a", "node-1", PORT, HOST_PORT),
    echo_pod("b", "node-2", PORT, HOST_PORT),
    echo_pod("process", "node-1", PORT, runtimeClassName="plain"),
    *(echo_pod(f"host-{n}", f"node-{n}", HOST_NETWORK_PORT, hostNetwork=True) for n in (1, 2)),
    service("a", PORT, type="NodePort"),
    service("b", PORT, type="LoadBalancer", externalTrafficPolicy="Local"),
    service("near", PORT, selector={"port": str(PORT)}, internalTrafficPolicy="Local"),
    service("close", PORT, selector={"port": str(PORT)}, trafficDistribution="PreferSameNode"),
    service("sticky", PORT, selector={"app": "echo"}, sessionAffinity="ClientIP"),
]


class Network:
    """A cluster of two nodes with OBJECTS in it."""

    def __init__(self, cluster: TestCluster) -> None:
        self.cluster = cluster
        items = {"apiVersion": "v1", "kind": "List", "items": OBJECTS}
        cluster.kubectl("create", "--validate=false", "-f", "-", stdin=json.dumps(items))
        cluster.kubectl("wait", "--for=condition=Ready", "pods", "--all", "--timeout=100s")
        self.pods = {name: one["status"]["podIP"] for name, one in self._all("pods").items()}
        self.services = self._all("services")
        self.nodes = [node.address for node in cluster.launcher.load().nodes]

    def run(self, name: str, script: str, *arguments: str) -> list[str]:
        return self.cluster.kubectl(
            "exec", name, "--", "python3", "-Sc", script, *arguments
        ).splitlines()

    def _all(self, kind: str) -> dict[str, Any]:
        items = json.loads(self.cluster.kubectl("get", kind, "-o", "json"))["items"]
        return {one["metadata"]["name"]: one for one in items}


@pytest.fixture(scope="module", params=["auto", "loopback"])
def network(request: pytest.FixtureRequest) -> Iterator[Network]:
    if request.param == "auto":
        abilities.require(abilities.MACHINES)
    with closing(Clusters()) as clusters:
        cluster = clusters.shared(1, 2, network=request.param)
        assert cluster.launcher.load().has_private_network == (request.param == "auto")
        yield Network(cluster)


def wait_for_answer(name: str, host: str, port: int) -> None:
    def answers() -> list[str]:
        return [
            ask(host, port, kind).split(" ")[0] for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM)
        ]

    eventually(lambda: answers() == [name, name], 60, lambda: f"{host}:{port}: {answers()}")


@pytest.mark.release
def test_pods_of_all_levels_share_a_port_and_see_each_other(network: Network) -> None:
    names = ("a", "b", "process")
    for caller in ("a", "process"):
        answers = network.run(caller, CLIENT, *(f"{network.pods[name]}:{PORT}" for name in names))
        assert answers == [f"{name} {network.pods[caller]}" for name in names for _ in "12"]


@pytest.mark.ci
def test_only_a_private_network_gives_namespaces(network: Network) -> None:
    script = "import os; print(os.readlink('/proc/self/ns/net'))"
    found = {network.run(name, script)[0] for name in ("a", "b", "process", "host-1")}
    assert len(found) == (1 if network.pods["a"].startswith("127.") else 3)


@pytest.mark.ci
def test_each_node_has_its_own_host_ports_and_node_ports(network: Network) -> None:
    for number, (node, name) in enumerate(zip(network.nodes, "ab", strict=True), 1):
        wait_for_answer(name, node, HOST_PORT)
        wait_for_answer(f"host-{number}", node, HOST_NETWORK_PORT)
        wait_for_answer("a", node, network.services["a"]["spec"]["ports"][0]["nodePort"])
    for port in (HOST_PORT, HOST_NETWORK_PORT):
        assert ask("127.0.0.1", port) == "ConnectionRefusedError", "not on all addresses"


@pytest.mark.ci
def test_a_local_load_balancer_keeps_the_caller_and_is_for_those_outside(network: Network) -> None:
    spec, status = network.services["b"]["spec"], network.services["b"]["status"]
    address = status["loadBalancer"]["ingress"][0]["ip"]
    wait_for_answer("b", address, PORT)
    assert network.run("a", CLIENT, f"{address}:{PORT}") == [f"b {network.pods['a']}"] * 2
    wait_for_answer("b", network.nodes[0], spec["ports"][0]["nodePort"])
    without, with_pod = (f"http://{node}:{spec['healthCheckNodePort']}/" for node in network.nodes)
    assert json.loads(fetch(with_pod))["localEndpoints"] == 1
    with pytest.raises(urllib.error.HTTPError, match="503") as raised:
        urllib.request.urlopen(without, timeout=30)
    raised.value.close()


@pytest.mark.ci
@pytest.mark.parametrize("name", ["near", "close"])
def test_a_local_policy_or_preference_keeps_to_the_callers_node(
    network: Network, name: str
) -> None:
    address = network.services[name]["spec"]["clusterIP"]

    def answering() -> set[str]:
        with contextlib.suppress(Exception):  # A proxy may not know the endpoint yet.
            return {
                line.split()[0] for line in network.run("b", CLIENT, *[f"{address}:{PORT}"] * 8)
            }
        return set()

    eventually(lambda: answering() == {"b"}, 60, lambda: str(answering()))


@pytest.mark.ci
def test_all_proxies_keep_a_client_with_its_pod(network: Network) -> None:
    address = network.services["sticky"]["spec"]["clusterIP"]
    eventually(lambda: " " in ask(address, PORT), 60, lambda: ask(address, PORT))
    assert len({ask(address, PORT) for _ in range(40)}) == 1


@pytest.mark.release
def test_pods_keep_their_network_when_the_agent_is_killed(network: Network) -> None:
    launcher = network.cluster.launcher
    os.kill(launcher.pid("node-1"), signal.SIGKILL)
    eventually(lambda: launcher.pid("node-1") is None, 60, lambda: "the agent to end")
    wait_for_answer("a", network.pods["a"], PORT)
    network.cluster.up()
    wait_for_answer("a", network.nodes[0], HOST_PORT)
    forward = ["--dir", str(launcher.layout.root), "kubectl", "port-forward", "a", ":19999"]
    with subprocess.Popen([PODLING, *forward], stdout=subprocess.PIPE, text=True) as kubectl:
        try:
            assert kubectl.stdout
            (port,) = re.findall(r"127.0.0.1:(\d+)", kubectl.stdout.readline())
            assert ask("127.0.0.1", int(port)).startswith("a "), "the pod's own localhost"
        finally:
            kubectl.terminate()
