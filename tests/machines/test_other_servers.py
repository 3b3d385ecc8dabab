"""Servers of the machine that start after the cluster, or on only some of its machines."""

import json
import shlex

import pytest

from tests.machines.lan import ROOTLESS, USER, skip_without_private_network, until
from tests.places.peer_objects import PEER, listed, pod, service
from tests.places.servers import PORTS, Servers
from tests.waiting import eventually

pytestmark = pytest.mark.e2e


def expect(machine, caller, answer, ports, *hosts):
    """Wait until a pod, or else the shell, gets this answer over TCP and UDP."""
    line = shlex.join([*PEER, "call", "3", listed(ports), *hosts])
    line = f"podling kubectl exec {caller} -- {line}" if caller else line
    eventually(
        lambda: set(json.loads(until(machine, line)).values()) == {answer},
        90,
        lambda: machine(line) + machine("podling kubectl get events"),
    )


def address_of(machine, name):
    paths = "{.status.podIP}{.spec.clusterIP}"
    return until(machine, f"podling kubectl get {name} -o jsonpath={paths}", ".")


@pytest.mark.release
@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_machines_with_different_servers_reach_each_other_s_pods(lan):
    one, two = lan.cluster("node")
    ports = 5432, 8080, 9000
    first, second = Servers(ports=[5432, 9000]), Servers(ports=[8080, 9000])
    # Like ssh-agent, and like any container just before it starts, this pod forbids inspection.
    hides = "import ctypes, signal; ctypes.CDLL(None).prctl(4, 0); print('hidden'); signal.pause()"
    one.apply(pod("agent", f"node-{two.name}", command=["python", "-uc", hides]))
    until(one, "podling kubectl logs agent", "hidden")
    with first.beside(one.pid), second.beside(two.pid):
        for name, node in (("a", one), ("b", two)):
            one.apply(pod(name, f"node-{node.name}", ports), service(name, name, ports))
        for caller, called in ("ab", "ba", "aa"):
            expect(one, caller, called, ports, called, address_of(one, f"pod/{called}"))
        assert first.take_calls() == second.take_calls() == []
        assert "PodPortUnreachable" not in one("podling kubectl get events -A")


@pytest.mark.release
def test_the_machine_gets_every_port_that_a_private_cluster_uses(lan):
    machine = lan[1]
    machine("podling up --replicas 1 --nodes 1 --network private")
    plain = pod("plain", "node-1", [7000])
    plain["spec"]["runtimeClassName"] = "sandboxed"
    level = {"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "handler": "sandboxed"}
    machine.apply(level | {"metadata": {"name": "sandboxed"}})
    machine.apply(pod("db", "node-1"), service("db", "db"), plain)
    expect(machine, "plain", "db", PORTS, "db")
    with (servers := Servers()).beside(machine.pid):
        expect(machine, "plain", "db", PORTS, "db")
        expect(machine, "db", "nobody", PORTS, address_of(machine, "pod/plain"))
        assert servers.take_calls() == []


@pytest.mark.release
def test_root_s_loopback_cluster_comes_back_after_the_machine_took_its_ports(lan):
    machine = lan[1]
    machine("podling up --replicas 1 --nodes 1 --network loopback")
    machine.apply(pod("db", "node-1"), service("db", "db"), pod("caller", "node-1", [7000]))
    expect(machine, "", "db", PORTS, address_of(machine, "service/db"))
    machine("podling down")
    with (servers := Servers()).beside(machine.pid):
        machine("podling up")
        expect(machine, "caller", "db", PORTS, "db")
        expect(machine, "db", "db", PORTS, "localhost")
        expect(machine, "caller", "nobody", PORTS, "localhost")
        until(machine, f"podling kubectl exec caller -- {shlex.join(PEER)} api", "v1")
        until(
            machine, "podling kubectl get --raw /api/v1/namespaces/default/pods/db:80/proxy/", "db"
        )
        assert servers.take_calls() == []

        servers.stop()
        machine("podling down && podling up")
        expect(machine, "caller", "db", PORTS, "db")
        servers.start()


@pytest.mark.ci_root(only=["1234-loopback"])
@pytest.mark.parametrize(
    ("lan", "network"),
    [(USER, "loopback"), (0, "private"), (ROOTLESS, "private")],
    indirect=["lan"],
)
def test_a_taken_node_port_host_port_or_ingress_port_is_a_problem(lan, network):
    if network == "private":
        skip_without_private_network(lan.user)
    machine = lan[1]
    machine(f"podling up --replicas 1 --nodes 1 --network {network} --ingress-ports 7080,7443")
    taken = 7080, 7001, 30080
    exposed = service("web", "web", [5432], type="NodePort")
    for port in exposed["spec"]["ports"]:
        port["nodePort"] = 30080
    hosted = pod("hosted", "node-1", [7000])
    hosted["spec"]["containers"][0]["ports"] = [{"containerPort": 7000, "hostPort": 7001}]

    def are_reported():
        text = " ".join(machine.status()["problems"])
        return all(f":{port}/TCP" in text for port in taken)

    with Servers(ports=[5432]).beside(machine.pid):
        with Servers(ports=taken).beside(machine.pid):
            machine.apply(pod("web", "node-1", [5432]), exposed, hosted)
            machine("podling kubectl create ingress web --rule=/=web:5432")
            eventually(are_reported, 90, lambda: machine("podling status"))
            assert machine.run("podling status --check").returncode == 1
        machine.wait_until_well()
        moved = [each["address"].split(":") for each in machine.status()["moved_ports"]]
        assert bool(moved) == bool(lan.user)
        host, port = moved[0] if moved else (address_of(machine, "service/web"), 5432)
        expect(machine, "", "web", [port], host)
        until(machine, "curl -s localhost:7080", "web")
