"""Test pods: pods run for their output, echo servers, and client pods that query those servers."""

import json
import re

from podling.tools.conformance.client import Client, Json, StatusError, eventually
from podling.tools.conformance.workloads import IMAGE, is_ready, pod

AGNHOST = "registry.k8s.io/e2e-test-images/agnhost:2.53"
"""The upstream test image, which has its own files (`/agnhost`) and a default command.

Without arguments it prints `Paused` and keeps running. With `entrypoint-tester a b` it prints its
whole command line. A cluster that does not pull images must provide it some other way.
"""

WHO = [
    {"name": name, "valueFrom": {"fieldRef": {"fieldPath": field}}}
    for name, field in (("POD_NAME", "metadata.name"), ("POD_IP", "status.podIP"))
]

SERVER = """
import http.server, json, os, socketserver, sys, threading

class Web(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        asked = {"method": self.command, "path": self.path, "pod": os.environ["POD_NAME"]}
        length = int(self.headers.get("content-length") or 0)
        answer = json.dumps({**asked, "body": self.rfile.read(length).decode()}).encode()
        self.send_response(200)
        self.send_header("content-length", str(len(answer)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(answer)
    do_DELETE = do_HEAD = do_OPTIONS = do_PATCH = do_POST = do_PUT = do_GET

class Datagrams(socketserver.BaseRequestHandler):
    def handle(self):
        self.request[1].sendto(json.dumps({"pod": os.environ["POD_NAME"]}).encode(), self.client_address)

for port in map(int, sys.argv[1:]):
    at = os.environ["POD_IP"], port
    for server in http.server.ThreadingHTTPServer(at, Web), socketserver.UDPServer(at, Datagrams):
        threading.Thread(target=server.serve_forever).start()
"""

ASK = """
import socket, sys, urllib.parse, urllib.request

url, times = sys.argv[1:]
to = urllib.parse.urlsplit(url)
for _ in range(int(times)):
    if to.scheme == "http":
        print(urllib.request.urlopen(url, timeout=3).read().decode())
    else:
        with socket.socket(type=socket.SOCK_DGRAM) as out:
            out.settimeout(3)
            out.sendto(b"who?", (to.hostname, to.port))
            print(out.recv(9999).decode())
"""


def pods(namespace: str) -> str:
    return f"/api/v1/namespaces/{namespace}/pods"


def server(*ports: int, **fields: object) -> Json:
    """Return a container that responds on each port, over HTTP and UDP, with its pod and the
    request.
    """
    return {
        "name": "main",
        "image": IMAGE,
        "command": ["python3", "-uc", SERVER, *map(str, ports)],
        "env": WHO,
        "readinessProbe": {"tcpSocket": {"port": ports[0]}, "periodSeconds": 1},
        **fields,
    }


def create_data(kube: Client, namespace: str, resource: str, name: str, data: Json) -> str:
    """Store text for pods to read in one of `configmaps` or `secrets`, and return its API path."""
    path = f"/api/v1/namespaces/{namespace}/{resource}"
    field = "stringData" if resource == "secrets" else "data"
    kube.create(path, {"metadata": {"name": name}, field: data})
    return f"{path}/{name}"


def start(kube: Client, namespace: str, name: str, spec: Json, **metadata: object) -> Json:
    """Create a pod, wait until it is ready, and return it."""
    path = pods(namespace)
    kube.create(path, {"metadata": {"name": name, **metadata}, "spec": spec})

    def look() -> Json:
        found = kube.get(f"{path}/{name}")
        assert is_ready(found), found["status"]
        return found

    return eventually(look, f"{name} is ready", within=60)


def log(kube: Client, namespace: str, name: str, **query: object) -> str:
    path = f"/api/v1/namespaces/{namespace}/pods/{name}/log"
    reply = kube.request("GET", path, query=query)
    if reply.status != 200:
        raise StatusError("GET", path, reply.status, reply.data)
    return reply.data.decode(errors="backslashreplace")


def finish(
    kube: Client, namespace: str, spec: Json, phase: str = "Succeeded", **metadata: object
) -> Json:
    """Run a pod once, wait until it reaches `phase`, and return it."""
    path = pods(namespace)
    body = {
        "metadata": {"generateName": "once-", **metadata},
        "spec": {"restartPolicy": "Never", **spec},
    }
    name = kube.create(path, body)["metadata"]["name"]

    def look() -> Json:
        found = kube.get(f"{path}/{name}")
        status = found["status"]
        states = [each.get("state") for each in status.get("containerStatuses", ())]
        assert status.get("phase") in ("Succeeded", "Failed"), str(states or status)
        return found

    ended = eventually(look, f"{name} has ended", within=60)
    assert ended["status"]["phase"] == phase, f"{ended['status']}\n{log(kube, namespace, name)}"
    return ended


def output(kube: Client, namespace: str, *containers: Json, **spec: object) -> str:
    """Run a pod until it succeeds and return its log: `output(kube, namespace,
    container("env"))`.
    """
    ended = finish(kube, namespace, pod(*containers, **spec))
    return log(kube, namespace, ended["metadata"]["name"], container=containers[0]["name"])


def ask(kube: Client, namespace: str, url: str, times: int = 1, **spec: object) -> list[Json]:
    """Query a `server` from a pod and return the responses. `url` is http://host:port/path or
    udp://....
    """
    asker = {"name": "main", "image": IMAGE, "command": ["python3", "-c", ASK, url, str(times)]}
    return [json.loads(line) for line in output(kube, namespace, asker, **spec).splitlines()]


def answers(kube: Client, namespace: str, url: str, *names: str, **spec: object) -> None:
    """Wait until exactly the pods `names` respond at `url`."""
    times = 1 if len(names) == 1 else 10 * len(names)
    eventually(
        lambda: (
            {answer["pod"] for answer in ask(kube, namespace, url, times, **spec)} == set(names)
        ),
        f"{url} answered by {names}",
        within=60,
    )


def amount(quantity: str) -> float:
    """A Kubernetes quantity as a number: amount("250m") is 0.25."""
    units = {
        "": 1,
        "m": 0.001,
        "k": 10**3,
        "M": 10**6,
        "G": 10**9,
        "Ki": 2**10,
        "Mi": 2**20,
        "Gi": 2**30,
    }
    number, unit = re.fullmatch(r"([\d.]+)(\w*)", quantity).groups()  # type: ignore[union-attr]
    return float(number) * units[unit]
