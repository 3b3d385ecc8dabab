"""Pods that answer in several protocols, and measure how long the answers of others take."""

import json
import shlex
from typing import Any

from tests import manifests
from tests.machines.lan import Machine
from tests.waiting import eventually

ECHO, HTTP = 7000, 8000
SERVER = """
import http.server, socket, socketserver, threading
class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        while data := self.request.recv(1 << 16):
            self.request.sendall(data)
class Page(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        self.wfile.write(b"HTTP/1.1 200 OK\\r\\nContent-Length: 0\\r\\n\\r\\n")
udp = socket.socket(type=socket.SOCK_DGRAM)
udp.bind(("", 7000))
socketserver.TCPServer.allow_reuse_address, socketserver.TCPServer.request_queue_size = True, 99
for port, handler in (8000, Page), (7000, Echo):
    server = socketserver.ThreadingTCPServer(("", port), handler)
    threading.Thread(target=server.serve_forever).start()
while True:
    data, client = udp.recvfrom(100)
    print(data.decode(), flush=True)
    udp.sendto(data, client)
"""
CLIENT = """
import concurrent.futures, json, socket, sys, time
KINDS = {"udp": (socket.SOCK_DGRAM, 0), "icmp": (socket.SOCK_DGRAM, socket.IPPROTO_ICMP)}
REQUESTS = {"icmp": b"\\x08" + bytes(7), "http": b"GET / HTTP/1.1\\r\\nHost: far.test\\r\\n\\r\\n"}
def round_trip(way):
    protocol, host, port, *_ = way.split(":")
    with socket.socket(socket.AF_INET, *KINDS.get(protocol, ())) as client:
        client.settimeout(float(sys.argv[1]))
        try:
            client.connect((host, int(port)))
            for _ in range(2):  # The first one also waits for a proxy's own connection.
                began = time.monotonic()
                client.send(REQUESTS.get(protocol, way.encode()))
                answer = client.recv(4096)
                if not answer or (protocol == "http" and b" 200 " not in answer):
                    return repr(answer)
        except OSError as error:
            return type(error).__name__
        return time.monotonic() - began
with concurrent.futures.ThreadPoolExecutor(50) as pool:
    print(json.dumps(dict(zip(sys.argv[2:], pool.map(round_trip, sys.argv[2:])))))
"""
#: Prints the number of each echo over its one connection, and when it waits for one in vain.
CALLER = """
import itertools, select, socket, sys, time
while (server := socket.socket()).connect_ex((sys.argv[1], 7000)):
    time.sleep(0.1)
for number in itertools.count():
    server.send(b"hello\\n")
    while not select.select([server], [], [], 0.5)[0]:
        print("silence", flush=True)
    assert server.recv(100)
    print("echo", number, flush=True)
    time.sleep(0.1)
"""
SILENCE = "TimeoutError"


def probed_pod(name: str, node: str, host_port: int = 0, **spec: Any) -> dict[str, Any]:
    return manifests.pod(
        name,
        labels={"name": name},
        container_name="c",
        image="python",
        command=["python3", "-Sc", SERVER],
        ports=[
            {"containerPort": ECHO, "hostPort": host_port, "protocol": p} for p in ("TCP", "UDP")
        ],
        readinessProbe={"tcpSocket": {"port": ECHO}, "periodSeconds": 1},
        nodeName=node,
        terminationGracePeriodSeconds=1,
        **spec,
    )


def caller(name: str, node: str, host: str) -> dict[str, Any]:
    container = {"name": "c", "image": "python", "command": ["python3", "-Sc", CALLER, host]}
    return manifests.pod(name, container, nodeName=node, restartPolicy="Never")


def service(name: str, of: str, node_port: int = 0, **spec: Any) -> dict[str, Any]:
    ports = [
        {"name": "tcp", "port": ECHO, "nodePort": node_port},
        {"name": "udp", "port": ECHO, "nodePort": node_port, "protocol": "UDP"},
        {"name": "http", "port": 80, "targetPort": HTTP},
    ]
    spec |= {"selector": {"name": of}, "ports": ports}
    spec |= {"type": "NodePort"} if node_port else {}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}


def both(host: str, port: int = ECHO) -> list[str]:
    """Return the ways to an echo server over TCP and UDP."""
    return [f"tcp:{host}:{port}", f"udp:{host}:{port}"]


class Prober:
    """Calls from one pod. A way is `PROTOCOL:HOST:PORT`."""

    def __init__(self, machine: Machine, name: str) -> None:
        self._machine = machine
        self._name = name

    def run(self, script: str, *arguments: str) -> str:
        command = shlex.join(["python3", "-Sc", script, *arguments])
        return self._machine(f"podling kubectl exec {self._name} -- {command}")

    def times(self, *ways: str, patience: float = 5) -> dict[str, Any]:
        """Return the seconds of a round trip on each way, or else what went wrong."""
        return dict(json.loads(self.run(CLIENT, str(patience), *ways)))

    def reaches(self, *ways: str, at_least: float = 0, below: float = 60) -> None:
        """A busy machine only adds time, so a way that is too slow is tried again."""
        left: dict[str, Any] = dict.fromkeys(ways)

        def all_answered() -> bool:
            left.update(self.times(*left))
            for way, seconds in list(left.items()):
                if isinstance(seconds, float) and seconds < below:
                    assert left.pop(way) >= at_least, f"{self._name} to {way}"
            return not left

        eventually(all_answered, 60, lambda: f"answers for {self._name}, not {left}")

    def hears_nothing(self, *ways: str) -> None:
        found = self.times(*ways, patience=1)
        assert found == dict.fromkeys(ways, SILENCE), f"{self._name}: {found}"
