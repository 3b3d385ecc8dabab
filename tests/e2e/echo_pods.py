"""Pods that bind all addresses and answer, over TCP and UDP, with their name and the caller's."""

import socket
from typing import Any

from tests import manifests

SERVER = """
import contextlib, os, select, signal, socket, sys
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
tcp, udp = socket.create_server(("", int(sys.argv[1]))), socket.socket(type=socket.SOCK_DGRAM)
udp.bind(("", int(sys.argv[1])))
private = socket.create_server(("127.0.0.1", 0 if sys.argv[2] else 19999))
while True:
    for ready in select.select([tcp, udp, private], [], [])[0]:
        client, caller = udp.recvfrom(65535) if ready is udp else ready.accept()
        answer = f"{os.environ['NAME']} {caller[0]}".encode()
        if ready is udp:
            udp.sendto(answer, caller)
        else:
            with client, contextlib.suppress(ConnectionError):
                client.send(answer)
"""
CLIENT = """
import socket, sys
for host, port in (target.split(":") for target in sys.argv[1:]):
    for kind in socket.SOCK_STREAM, socket.SOCK_DGRAM:
        with socket.socket(type=kind) as client:
            client.settimeout(10)
            client.connect((host, int(port)))
            client.send(b"")
            print(client.recv(100).decode())
"""
"""Prints two answers for each HOST:PORT."""
REACH = """
import socket, sys
def answers(host, port, kind):
    with socket.socket(type=kind) as client:
        client.settimeout(5)
        try:
            client.connect((host, int(port)))
            client.send(b"")
            return "yes" if client.recv(100) else "no"
        except OSError:
            return "no"
for target in sys.argv[1:]:
    print(*(answers(*target.split(":"), kind) for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM)))
"""
"""Prints `yes` or `no` for TCP and for UDP, on a line for each HOST:PORT."""


def echo_pod(name: str, node: str, port: int, host_port: int = 0, **spec: Any) -> dict[str, Any]:
    """Labelled with its name, and as `app: echo`. Also serves its own localhost:19999."""
    return manifests.pod(
        name,
        labels={"name": name, "app": "echo", "port": str(port)},
        container_name="c",
        image="python",
        command=["python3", "-Sc", SERVER, str(port), "host" if "hostNetwork" in spec else ""],
        env=[{"name": "NAME", "value": name}],
        ports=[
            {"containerPort": port, "hostPort": host_port, "protocol": p} for p in ("TCP", "UDP")
        ],
        readinessProbe={"tcpSocket": {"port": port}, "periodSeconds": 1, "timeoutSeconds": 10},
        nodeName=node,
        **spec,
    )


def service(name: str, port: int, **spec: Any) -> dict[str, Any]:
    """Of the pod with that name, unless `spec` has a selector."""
    ports = [{"name": p.lower(), "port": port, "protocol": p} for p in ("TCP", "UDP")]
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name},
        "spec": {"selector": {"name": name}, "ports": ports, **spec},
    }


def ask(host: str, port: int, kind: int = socket.SOCK_STREAM) -> str:
    """The answer, or the name of the error."""
    with socket.socket(type=kind) as client:
        client.settimeout(5)
        try:
            client.connect((host, port))
            client.send(b"")
            return client.recv(100).decode()
        except OSError as error:
            return type(error).__name__
