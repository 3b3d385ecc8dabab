"""Pod traffic between machines where something is in its way."""

import shlex
import socket

import pytest

from tests.e2e.echo_pods import CLIENT, echo_pod, service
from tests.machines.lan import USER, Lan, Machine, join_line
from tests.machines.pod_traffic import LIKE_A_CLOUD, deploy, in_pod, wait_for_answer
from tests.waiting import eventually

pytestmark = pytest.mark.release

without_root = pytest.mark.parametrize("lan", [USER], indirect=True)

PASSIVE_SERVER = """
import socket
server = socket.create_server(("", 21))
while True:
    with server.accept()[0] as control, socket.create_server(("", 0)) as data:
        control.send(b"%d" % data.getsockname()[1])
        control.recv(1)
"""
PASSIVE_CLIENT = """
import socket, sys
for _ in range(15):
    with socket.create_connection((sys.argv[1], 21)) as control, socket.socket() as data:
        print(data.connect_ex((sys.argv[1], int(control.recv(9)))))
"""
WITHOUT_SECCOMP = """
import ctypes, os, struct, sys
from podling.node.runtime.shim import linux
from podling.node.runtime.shim.sockets.seccomp import NUMBERS
rows = (0x20, 0, 0, 0), (0x15, 0, 1, NUMBERS.seccomp), (6, 0, 0, 0x50026), (6, 0, 0, 0x7FFF0000)
program = ctypes.create_string_buffer(b"".join(struct.pack("=HBBI", *row) for row in rows))
linux.forbid_new_privileges()
linux.syscall(NUMBERS.seccomp, 1, 0, struct.pack("HP", 4, ctypes.addressof(program)))
os.execvp(sys.argv[1], sys.argv[1:])
"""


def wait_for_event(machine: Machine, reason: str, text: str) -> None:
    events = f"podling kubectl get events --field-selector reason={reason}"
    eventually(lambda: text in machine(events), 90, lambda: machine("podling kubectl get events"))


@without_root
def test_ports_that_are_new_or_taken_here_are_reached(lan: Lan) -> None:
    one, two = lan.cluster("node")
    b, front = echo_pod("b", "node-vm2", 5432, 7000), service("b", 81, externalIPs=[two.address])
    ftp = {"name": "ftp", "image": "python", "command": ["python3", "-Sc", PASSIVE_SERVER]}
    b["spec"]["containers"].append(ftp)
    for port in front["spec"]["ports"]:
        port |= {"port": 8081, "targetPort": 5432}
    with one.call(socket.create_server, ("", 5432)):
        pods = deploy(one, echo_pod("a", "node-vm1", 80), b, front)
        for target in ("b:8081", f"{pods['b']}:5432"):
            assert in_pod(one, "a", CLIENT, target) == [f"b {pods['a']}"] * 2
    assert in_pod(one, "a", PASSIVE_CLIENT, pods["b"]) == ["0"] * 15
    for port in (7000, 8081):  # never as 127.0.0.1
        wait_for_answer(lan[9], two.address, port, f"b {two.address}")


@without_root
def test_without_redirection_services_cross_machines_and_an_event_says_so(lan: Lan) -> None:
    one, restricted = lan[1], f"python -c {shlex.quote(WITHOUT_SECCOMP)}"
    lan[2](f"{restricted} {join_line(one(f'podling up --advertise {one.address}'))} --role node")
    wait_for_event(one, "PodAddressesNotRouted", "bare pod addresses do not")
    for name, node, client in (("a", "node-vm1", lan[2]), ("b", "node-vm2", one)):
        front = service(name, 9090)
        for port in front["spec"]["ports"]:
            port["targetPort"] = 8080
        deploy(one, echo_pod(name, node, 8080), front)
        address = one(f"podling kubectl get service {name} -o jsonpath={{.spec.clusterIP}}")
        wait_for_answer(client, address, 9090, f"{name} ")


def test_a_tunnel_that_is_closed_after_joining_is_an_event(lan: Lan) -> None:
    lan[2].root(LIKE_A_CLOUD)
    one, two = lan.cluster("node")
    two.root("iptables -A INPUT -p udp --dport 8472 -j DROP")
    wait_for_event(one, "PeerUnreachable", "allow UDP port 8472")


@without_root
def test_a_node_gets_neither_the_range_nor_the_address_of_another(lan: Lan) -> None:
    one, two, three = lan.cluster("node", "node")
    pods = deploy(one, echo_pod("a", "node-vm1", 80), echo_pod("b", "node-vm2", 80))
    three("podling down")
    taken = pods["b"].rpartition(".")[0]
    free = f"{taken.rpartition('.')[0]}.99"
    for address, pod_range in ((two.address, free), (three.address, taken)):
        one("podling kubectl delete node node-vm3")
        spec = {"podCIDR": f"{pod_range}.0/24"}
        status = {"addresses": [{"type": "InternalIP", "address": address}]}
        node = {"metadata": {"name": "node-vm3"}, "spec": spec, "status": status}
        one.apply({"apiVersion": "v1", "kind": "Node", **node})
        two("podling upgrade --certificates")  # The link must be made again.
        assert in_pod(one, "a", CLIENT, f"{pods['b']}:80") == [f"b {pods['a']}"] * 2
    wait_for_event(one, "PodRangesOverlap", "overlaps that of node-vm2")
