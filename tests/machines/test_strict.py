"""A strict cluster shows the failures that Kubernetes would show."""

import json
import shlex
import shutil

import pytest

from tests import manifests
from tests.machines.lan import ROOTLESS, USER, Lan, Machine, until

needs_helper = pytest.mark.skipif(
    not (shutil.which("pasta") or shutil.which("slirp4netns")), reason="needs a network helper"
)

KUBECTL = "podling kubectl"
SERVER = """
import select, socket
tcp, udp = socket.create_server(("", 80)), socket.socket(type=socket.SOCK_DGRAM)
udp.bind(("", 80))
while True:
    if tcp in select.select([tcp, udp], [], [])[0]:
        tcp.accept()[0].send(b"ok")
    else:
        udp.sendto(*udp.recvfrom(9))
"""
TCP_CALLS = """
import socket
from concurrent.futures import ThreadPoolExecutor
def call(_):
    try:
        return socket.create_connection(("web", 80), 1).recv(2).decode()
    except OSError as error:
        return type(error).__name__
with ThreadPoolExecutor(20) as pool:
    print(sorted(set(pool.map(call, range(20)))))
"""
UDP_FLOWS = """
import select, socket
def call(flow):
    flow.sendto(b"ok", ("web", 80))
    return select.select([flow], [], [], 0.5)[0]
flows = [socket.socket(type=socket.SOCK_DGRAM) for _ in range(4)]
print(sorted({any(call(flow) for _ in range(3)) for flow in flows}))
"""
MARKED = """
import pytest
@pytest.mark.podling(strict=True)
def test_it(podling_cluster, podling_api):
    cluster = podling_cluster.launcher.load()
    assert cluster.has_private_network and not cluster.exceptions_to_strict()
"""


def python_pod(name: str, app: str, script: str = "import signal; signal.pause()") -> object:
    container = {"name": "main", "image": "python", "command": ["python", "-c", script]}
    return manifests.pod(name, container, metadata={"labels": {"app": app}}, nodeName="node-1")


def client_sees(machine: Machine, script: str, expected: str) -> None:
    until(machine, f"{KUBECTL} exec client -- python -c {shlex.quote(script)}", expected)


@pytest.mark.ci_root(only=["1235"])
@needs_helper
@pytest.mark.parametrize("lan", [0, ROOTLESS], indirect=True)
def test_nothing_is_hidden_until_the_switch_is_turned_off(lan: Lan) -> None:
    machine = lan[1]
    machine("podling up --strict --replicas 1 --nodes 2")
    assert "the cluster is strict\n" in machine("podling up; podling status")
    named = {"metadata": {"name": "web"}}
    ports = [{"name": each.lower(), "port": 80, "protocol": each} for each in ("TCP", "UDP")]
    service = {"selector": {"app": "web"}, "ports": ports}
    machine.apply(
        python_pod("good", "web", SERVER),
        python_pod("deaf", "web"),
        python_pod("client", "client"),
        named | {"apiVersion": "v1", "kind": "Service", "spec": service},
    )
    placed = shlex.quote(json.dumps({"spec": {"nodeName": "node-2"}}))
    machine(f"{KUBECTL} run typo --image=127.0.0.1:1/a:1 --overrides={placed} --command -- true")
    until(machine, f"{KUBECTL} get pod typo", "ImagePull")
    machine("podling chaos kill node-2")
    client_sees(machine, TCP_CALLS, "['ConnectionRefusedError', 'ok']")
    client_sees(machine, UDP_FLOWS, "[False, True]")
    until(machine, f"{KUBECTL} get pod typo", "Terminating")
    policy = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy"}
    machine.apply(named | policy | {"spec": {"podSelector": {}}})
    client_sees(machine, TCP_CALLS, "['TimeoutError']")
    until(machine, f"{KUBECTL} events", "NetworkPolicyDenied")
    assert "Terminating" in machine(f"{KUBECTL} get pod typo")

    machine("podling up --strict=false")
    assert not machine.status()["strict"]
    client_sees(machine, TCP_CALLS, "['ConnectionRefusedError']")
    machine(f"{KUBECTL} delete networkpolicy web")
    client_sees(machine, TCP_CALLS, "['ok']")
    until(machine, f"{KUBECTL} events --for service/web", "EndpointHidden")
    client_sees(machine, UDP_FLOWS, "[True]")


@pytest.mark.release
@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_it_fails_at_the_start_unless_real_pods_can_be_isolated(lan: Lan) -> None:
    machine = lan[1]
    assert "has no range" in machine.refuses("podling up --strict")
    assert "leave out --network" in machine.refuses("podling up --strict --network loopback")
    assert not machine.layout.root.exists()
    assert "has no range" in machine.run("podling kind --strict create cluster").stdout
    machine("podling up --strict --in-memory && podling down --purge")
    machine("podling up --replicas 1 --nodes 1")
    assert "has the loopback network" in machine.refuses("podling up --strict")
    assert not machine.status()["strict"]


@pytest.mark.release
@needs_helper
@pytest.mark.parametrize("lan", [ROOTLESS], indirect=True)
def test_the_marker_and_kind_give_an_ordinary_user_a_private_network(lan: Lan) -> None:
    machine = lan[1]
    (machine.home / "test_it.py").write_text(MARKED)
    machine("pytest test_it.py")
    machine('eval "$(podling kind --strict)"; kind create cluster')
    assert " 10." in machine("podling --dir .podling-kind/kind kubectl get service kubernetes")
