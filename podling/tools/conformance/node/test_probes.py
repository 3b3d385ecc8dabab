"""Probes: an unhealthy container is restarted, and an unready one receives no traffic."""

from datetime import datetime

import pytest

from podling.tools.conformance.cases import upstream_cases
from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.containers import WHO, start
from podling.tools.conformance.workloads import condition, container, holds, is_ready, pod

WEB = 'cd "$(mktemp -d)"; touch healthz; (sleep 10; rm healthz) & exec python3 -m http.server --bind "$POD_IP" 8080'
"""A web server command whose /healthz disappears after ten seconds while the server keeps
running.
"""

HEALTH = """
import os, socketserver

def field(name, value):  # HPACK, neither indexed nor compressed
    return bytes([0, len(name)]) + name + bytes([len(value)]) + value

class Health(socketserver.StreamRequestHandler):
    def send(self, kind, flags, stream, content=b""):
        self.wfile.write(len(content).to_bytes(3, "big") + bytes([kind, flags]) + stream + content)

    def handle(self):
        self.rfile.read(24)
        self.send(4, 0, bytes(4))
        while head := self.rfile.read(9):
            content = self.rfile.read(int.from_bytes(head[:3], "big"))
            kind, ends, stream = head[3], head[4] & 1, head[5:]
            if kind in (4, 6) and not ends:  # settings and pings are confirmed
                self.send(kind, 1, stream, content if kind == 6 else b"")
            if kind == 0 and ends:  # the request is whole: the answer is SERVING
                self.send(1, 4, stream, bytes([0x88]) + field(b"content-type", b"application/grpc"))
                self.send(0, 0, stream, bytes([0, 0, 0, 0, 2, 8, 1]))
                self.send(1, 5, stream, field(b"grpc-status", b"0"))

socketserver.ThreadingTCPServer((os.environ["POD_IP"], 5000), Health).serve_forever()
"""
"""A grpc.health.v1 server in plain HTTP/2, because a node may not have a gRPC library."""

COMMANDS = {
    "web": WEB.replace("sleep 10", "sleep 3600"),
    "failing web": WEB,
    "grpc": f"exec python3 -c '{HEALTH}'",
    "file": "touch health; sleep 3600",
    "failing file": "touch health; sleep 5; rm health; sleep 3600",
}
PROBES: dict[str, Json] = {
    "http": {"httpGet": {"path": "/healthz", "port": 8080}},
    "tcp": {"tcpSocket": {"port": 8080}},
    "grpc": {"grpc": {"port": 5000}},
    "wrong grpc": {"grpc": {"port": 2333}},
    "cat": {"exec": {"command": ["cat", "health"]}},
}


def restarts(kube: Client, namespace: str) -> int:
    statuses = kube.get(f"/api/v1/namespaces/{namespace}/pods/a")["status"].get(
        "containerStatuses"
    ) or [{}]
    return int(statuses[0].get("restartCount", 0))


def probed(command: str, first: str, then: str) -> Json:
    """Return a pod spec with the startup probe `first` and the liveness probe `then`."""
    startup = {**PROBES[first], "periodSeconds": 1, "timeoutSeconds": 5, "failureThreshold": 60}
    liveness = {**PROBES[then], "periodSeconds": 1, "timeoutSeconds": 5, "failureThreshold": 2}
    return pod(container(COMMANDS[command], env=WHO, startupProbe=startup, livenessProbe=liveness))


@upstream_cases(
    ("command", "probe"),
    (
        "[sig-node] Probing container should *not* be restarted with a /healthz http liveness probe [Conformance] [NodeConformance]",
        "web",
        "http",
    ),
    (
        "[sig-node] Probing container should *not* be restarted with a GRPC liveness probe [Conformance] [NodeConformance]",
        "grpc",
        "grpc",
    ),
    (
        "[sig-node] Probing container should *not* be restarted with a tcp:8080 liveness probe [Conformance] [NodeConformance]",
        "failing web",
        "tcp",
    ),
    (
        '[sig-node] Probing container should *not* be restarted with a exec "cat /tmp/health" liveness probe [Conformance] [NodeConformance]',
        "file",
        "cat",
    ),
    needs="P",
)
def test_well(kube: Client, namespace: str, command: str, probe: str) -> None:
    start(kube, namespace, "a", probed(command, probe, probe))
    holds(lambda: restarts(kube, namespace) == 0, "never restarted", 12)


@upstream_cases(
    ("command", "first", "then"),
    (
        "[sig-node] Probing container should be restarted with a /healthz http liveness probe [Conformance] [NodeConformance]",
        "failing web",
        "http",
        "http",
    ),
    (
        "[sig-node] Probing container should be restarted with a GRPC liveness probe [Conformance] [NodeConformance]",
        "grpc",
        "grpc",
        "wrong grpc",
    ),
    (
        '[sig-node] Probing container should be restarted with a exec "cat /tmp/health" liveness probe [Conformance] [NodeConformance]',
        "failing file",
        "cat",
        "cat",
    ),
    needs="P",
)
def test_unwell(kube: Client, namespace: str, command: str, first: str, then: str) -> None:
    start(kube, namespace, "a", probed(command, first, then))
    eventually(lambda: restarts(kube, namespace) == 1, "restarted", within=60)


@pytest.mark.upstream(
    "[sig-node] Probing container should have monotonically increasing restart count [Conformance] [NodeConformance]",
    needs="P",
)
def test_restarts_are_counted(kube: Client, namespace: str) -> None:
    start(kube, namespace, "a", probed("failing file", "cat", "cat"))
    counts = [0]

    def look() -> bool:
        counts.append(restarts(kube, namespace))
        return counts[-1] >= 3

    eventually(look, "three restarts", within=150)
    assert counts == sorted(counts)


@pytest.mark.upstream(
    "[sig-node] Probing container with readiness probe should not be ready before initial delay and never restart [Conformance] [NodeConformance]",
    needs="P",
)
def test_ready_after_the_delay(kube: Client, namespace: str) -> None:
    probe = {"exec": {"command": ["true"]}, "initialDelaySeconds": 6, "periodSeconds": 1}
    found = start(kube, namespace, "a", pod(container(readinessProbe=probe)))
    started = found["status"]["containerStatuses"][0]["state"]["running"]["startedAt"]
    ready = condition(found, "Ready")["lastTransitionTime"]
    assert (datetime.fromisoformat(ready) - datetime.fromisoformat(started)).total_seconds() >= 5
    assert restarts(kube, namespace) == 0


@pytest.mark.upstream(
    "[sig-node] Probing container with readiness probe that fails should never be ready and never restart [Conformance] [NodeConformance]",
    needs="P",
)
def test_never_ready(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/pods"
    probe = {"exec": {"command": ["false"]}, "periodSeconds": 1}
    kube.create(path, {"metadata": {"name": "a"}, "spec": pod(container(readinessProbe=probe))})
    eventually(lambda: kube.get(f"{path}/a")["status"]["phase"] == "Running", "it runs")
    holds(lambda: not is_ready(kube.get(f"{path}/a")), "not ready", 10)
    assert restarts(kube, namespace) == 0
