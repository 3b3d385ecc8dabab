"""Sends traffic between pods on several machines, and captures it on the wire."""

import contextlib
import json
import shlex
import socket
import sys
from collections.abc import Iterator

from tests.e2e.echo_pods import ask
from tests.e2e.web_pods import get
from tests.machines.lan import Machine
from tests.waiting import eventually

LIKE_A_CLOUD = "iptables -t mangle -A POSTROUTING -o eth0 -d 10.0.0.0/8 -j DROP"
BULK = """
import socket, sys, threading
with socket.create_connection((sys.argv[1], 81), 60) as peer:
    sent = bytes(range(256)) * 40_000
    threading.Thread(target=lambda: (peer.sendall(sent), peer.shutdown(socket.SHUT_WR))).start()
    print(peer.makefile("rb").read() == sent)
"""
MIRROR = """
import socket
server = socket.create_server(("", 81))
while True:
    with server.accept()[0] as peer:
        peer.sendall(peer.makefile("rb").read())
"""
EVERY_PROTOCOL, RCVBUF_FORCE = socket.htons(3), 33
SECRET = b"attack at dawn"
SENDER = """
import socket, sys
message = b"attack " + b"at dawn"
socket.socket(type=socket.SOCK_DGRAM).sendto(message, (sys.argv[1], 80))
with socket.create_connection((sys.argv[1], 81), 5) as peer:
    peer.sendall(message)
    peer.shutdown(socket.SHUT_WR)
    print(peer.recv(100) == message)
"""


def python(script: str, *arguments: str) -> str:
    return shlex.join([sys.executable, "-Sc", script, *arguments])


def serve(machine: Machine, command: str) -> None:
    """Start a server as root, and return when it listens. It runs until the machine is off."""
    pid = machine.root(f"NAME={machine.name} {command} >/dev/null 2>&1 & echo $!").strip()
    eventually(lambda: f"pid={pid}," in machine.root("ss -Hlntup"), 60, lambda: command)


def deploy(machine: Machine, *objects: object) -> dict[str, str]:
    """The addresses of all pods, once they are Ready."""
    machine.apply(*objects)
    machine("podling kubectl wait --for=condition=Ready pods --all --timeout=90s")
    pods = json.loads(machine("podling kubectl get pods -o json"))["items"]
    return {one["metadata"]["name"]: one["status"]["podIP"] for one in pods}


def in_pod(machine: Machine, name: str, script: str, *arguments: str) -> list[str]:
    """The lines of the script's first run that succeeds."""
    line = (
        f"podling kubectl exec {name} -c c -- {shlex.join(['python3', '-Sc', script, *arguments])}"
    )
    runs = []
    eventually(
        lambda: not (runs.append(machine.run(line)) or runs[-1].returncode),
        60,
        lambda: runs[-1].stdout,
    )
    return runs[-1].stdout.splitlines()


def wait_for_answer(client: Machine, host: str, port: int, start: str) -> None:
    def answers() -> list[str]:
        return [
            client.call(ask, host, port, kind) for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM)
        ]

    eventually(
        lambda: all(one.startswith(start) for one in answers()),
        90,
        lambda: f"{host}:{port}: {answers()}",
    )


def wait_for_page(client, address, port):
    expected = f"200 1 {'127.0.0.1' if address == '127.0.0.1' else client.address}"
    eventually(lambda: client.call(get, address, port, "shop") == expected, 90, lambda: address)


@contextlib.contextmanager
def capture(machine: Machine) -> Iterator[list[bytes]]:
    """Yield a list that afterwards holds the frames which crossed the machine's cable."""
    frames: list[bytes] = []
    with machine.call(socket.socket, socket.AF_PACKET, socket.SOCK_RAW, EVERY_PROTOCOL) as tap:
        tap.setsockopt(socket.SOL_SOCKET, RCVBUF_FORCE, 64 << 20)
        yield frames
        tap.setblocking(False)
        with contextlib.suppress(BlockingIOError):
            while True:
                frame, (interface, *_) = tap.recvfrom(1 << 17)
                frames += [frame] * (interface == "eth0")
