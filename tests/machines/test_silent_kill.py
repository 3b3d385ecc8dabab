"""A node that is killed silently closes and refuses no connection."""

import json
from functools import partial

import pytest

from tests import manifests
from tests.machines.lan import USER, Lan, Machine, until
from tests.machines.pod_traffic import deploy
from tests.waiting import eventually

pytestmark = pytest.mark.e2e

SERVER = """
import concurrent.futures, grpc, socketserver, sys
name = grpc.unary_unary_rpc_method_handler(lambda *_: sys.argv[1].encode())
handler = grpc.method_handlers_generic_handler("s", {"name": name})
server = grpc.server(concurrent.futures.ThreadPoolExecutor(4), [handler])
server.add_insecure_port("0.0.0.0:7001")
server.start()
class Echo(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            self.wfile.write(line)
socketserver.ThreadingTCPServer(("", 7000), Echo).serve_forever()
"""
CLIENT = """
import grpc, json, socket, sys, threading, time
pod, service = sys.argv[1:]
seen = {}
def rpc(host, options):
    channel = grpc.insecure_channel(f"{host}:7001", options)
    while True:
        try:
            yield channel.unary_unary("/s/name")(b"", timeout=1).decode()
        except grpc.RpcError as error:
            yield error.code().name
def talk(host, is_idle):
    while (own := socket.socket()).connect_ex((host, 7000)):
        yield "connecting"
    own.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, is_idle)
    for option in socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL, socket.TCP_KEEPCNT:
        own.setsockopt(socket.IPPROTO_TCP, option, 2)
    try:
        while own.send(b"\\n") and own.recv(1):
            yield "open"
            if is_idle:
                own.recv(1)
        yield "closed"
    except OSError as error:
        yield type(error).__name__
def dial(host):
    while True:
        try:
            socket.create_connection((host, 7000), 1).close()
            yield "open"
        except OSError as error:
            yield type(error).__name__
def follow(name, results):
    for seen[name] in results:
        time.sleep(0.2)
pings = [("grpc.keepalive_time_ms", 2000), ("grpc.keepalive_timeout_ms", 2000)]
ways = {"new": dial(pod)}
for name, host in ("pod", pod), ("service", service):
    ways |= {f"grpc {name}": rpc(host, []), f"pinging {name}": rpc(host, pings)}
    ways |= {f"tcp {name}": talk(host, False), f"probing {name}": talk(host, True)}
for way in ways.items():
    threading.Thread(target=follow, args=way).start()
while not time.sleep(0.3):
    print(json.dumps(seen.copy()), flush=True)
"""


pod = partial(manifests.pod, labels=manifests.app_label, container_name="c", image="python")


def both(**results: str) -> dict[str, str]:
    return {f"{way} {to}": result for way, result in results.items() for to in ("pod", "service")}


def sees(machine: Machine, wanted: dict[str, str]) -> None:
    def seen() -> dict[str, str]:
        line = machine("podling kubectl logs client --tail=1")
        return json.loads(line) if line.startswith("{") else {}

    # A reset answers a retransmission, and those can be two minutes apart.
    eventually(lambda: wanted.items() <= seen().items(), 130, lambda: f"{wanted}, not {seen()}")


@pytest.mark.release
@pytest.mark.parametrize(
    ("lan", "failover", "ending"),
    [(USER, "true", "up"), (0, "true", "chaos heal node-2"), (0, "false", "chaos restart node-2")],
    ids=["loopback", "private", "kernel"],
    indirect=["lan"],
)
def test_only_clients_with_keepalive_notice(lan: Lan, failover: str, ending: str) -> None:
    machine = lan[1]
    machine(f"podling up --replicas 1 --nodes 2 --endpoint-failover {failover}")
    deploy(
        machine,
        pod("old", nodeName="node-2", command=["python", "-c", SERVER, "old"]),
        pod("spare", nodeName="node-1", command=["python", "-c", SERVER, "spare"]),
    )
    machine("podling kubectl create service clusterip old --tcp=7000 --tcp=7001")
    old, service = json.loads(machine("podling kubectl get pod/old service/old -o json"))["items"]
    addresses = old["status"]["podIP"], service["spec"]["clusterIP"]
    deploy(machine, pod("client", nodeName="node-1", command=["python", "-c", CLIENT, *addresses]))
    sees(machine, both(grpc="old", pinging="old", tcp="open", probing="open"))
    assert "only a running node" in machine.refuses("podling chaos kill pod/old --silent")

    machine("podling chaos kill node-2 --silent")
    machine("podling kubectl label pod spare app=old --overwrite")
    assert "still in force: killed node-2 silently" in machine("podling chaos heal")
    sees(
        machine,
        both(grpc="DEADLINE_EXCEEDED", tcp="open", probing="TimeoutError")
        | {"pinging service": "spare", "new": "TimeoutError"},
    )

    machine(f"podling {ending}")
    sees(machine, both(tcp="ConnectionResetError") | {"grpc service": "spare"})
    machine("podling chaos kill node-2 --silent --for 100ms")
    until(machine, "podling chaos list", "no fault")
    machine.wait_until_well()
