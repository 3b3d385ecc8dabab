"""The sockets of an ordinary user's pods on the loopback network, with and without a cut."""

import shlex

import pytest

from tests import manifests
from tests.machines.lan import USER, Lan, Machine, until

pytestmark = [pytest.mark.ci_root, pytest.mark.e2e]

SERVER = """
import socket, socketserver, threading
class Echo(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            self.wfile.write(line)
streams = socketserver.ThreadingTCPServer(("", 70), Echo)
streams.socket.setsockopt(socket.SOL_IP, socket.IP_TTL, 255)  # No minimum can exclude it.
threading.Thread(target=streams.serve_forever).start()
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("", 70))
while True:
    peer = server.recvfrom(9)[1]
    server.sendto(peer[0].encode(), peer)
"""
#: Keeps printing which kinds of calls are answered. An error ends it.
CALLER = """
import select, socket, sys, time
address = sys.argv[1], 70
while (opened := socket.socket()).connect_ex(address):
    time.sleep(0.1)
connected, unconnected = socket.socket(type=2), socket.socket(type=2)
connected.connect(address)
new = None
while True:
    if new is None:
        new = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        new.connect_ex(address)
    opened.send(b"!\\n"), connected.send(b"!"), unconnected.sendto(b"!", address)
    time.sleep(0.2)
    readable, writable, _ = select.select([opened, connected, unconnected], [new], [], 0)
    assert all(each.recv(9999) for each in readable)
    if writable:
        new.getpeername()
        new = None
    print("answered", len(readable + writable), flush=True)
"""
ASK = """
import dns.resolver, socket
service = dns.resolver.resolve("echo", search=True)[0].address, 70
client = socket.socket(type=socket.SOCK_DGRAM)
client.settimeout(5)
client.sendmsg([b"!"], [], 0, service)
source, _, _, replier = client.recvmsg(99)
print(source.decode(), replier == service)
"""


def start(machine: Machine, name: str, node: str, *program: str) -> str:
    container = {"name": "c", "image": "python", "command": ["python", "-c", *program]}
    fields = {"nodeName": node, "restartPolicy": "Never", "metadata": {"labels": {"app": name}}}
    machine.apply(manifests.pod(name, container, **fields))
    machine(f"podling kubectl wait --for=condition=Ready pod/{name} --timeout=100s")
    return machine(f"podling kubectl get pod {name} -o jsonpath={{.status.podIP}}")


@pytest.mark.release
@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_replies_come_from_low_ports_and_a_cut_is_silence(lan: Lan) -> None:
    machine = lan[1]
    assert "loopback network" in machine("podling up --replicas 1 --nodes 2")
    echo = start(machine, "echo", "node-1", SERVER)
    machine("podling kubectl expose pod echo --port 70 --protocol UDP")
    until(machine, f"podling kubectl exec echo -- python -c {shlex.quote(ASK)}", "True")
    far = start(machine, "far", "node-2", CALLER, echo)
    start(machine, "near", "node-1", CALLER, echo)
    until(machine, f"podling kubectl exec far -- python -c {shlex.quote(ASK)}", f"{far} True")
    until(machine, "podling kubectl logs far --tail=1", "answered 4")

    for ends in ("node-1 node-2", "node-1 node-2 --one-way", "node-2 node-1 --one-way"):
        machine(f"podling chaos cut {ends}")
        until(machine, "podling kubectl logs far --tail=5", "answered 0\n" * 5)
        until(machine, "podling kubectl logs near --tail=1", "answered 4")
        machine("podling chaos heal")
        until(machine, "podling kubectl logs far --tail=1", "answered 4")
