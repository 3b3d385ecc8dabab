"""A web server and two callers with ServiceAccounts of their own, and requests from both sides."""

import contextlib
import http.client
from urllib.parse import urlsplit

from tests.e2e import web_pods

SERVER = web_pods.SERVER.replace(
    """f"{os.environ['VERSION']} {self.headers['X-Forwarded-For']}\"""", "self.client_address[0]"
)
"""Responds with the address of its client."""
CALLS = """
import http.client, sys
for target in sys.argv[1:]:
    try:
        connection = http.client.HTTPConnection(target, timeout=3)
        connection.request("GET", "/", headers={"X-Order": "attack " + "at dawn"})
        response = connection.getresponse()
        print(*[response.status, response.read().decode()][: 1 + (response.status == 200)])
    except OSError:
        print("failed")
"""


def calls(*targets):
    """Return a command that prints the outcome of a request to each HOST:PORT."""
    return ["python3", "-Sc", CALLS, *targets]


def _named(kind, name, **fields):
    metadata = {"name": name, "labels": {"name": name}}
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata, **fields}


def _pod(name, command, port=0, **spec):
    probe = {"tcpSocket": {"port": port}, "periodSeconds": 1, "timeoutSeconds": 10}
    container = {"name": "c", "image": "python", "command": command}
    container |= {"readinessProbe": probe} if port else {}
    spec |= {"containers": [container], "terminationGracePeriodSeconds": 1}
    return _named("Pod", name, spec=spec)


def service(name, pod="web", port=80, **spec):
    return _named(
        "Service", name, spec={"selector": {"name": pod}, "ports": [{"port": port}], **spec}
    )


def objects(near, far):
    """Return the pods `shop` and `other` on one node, and `web` with its Service on another."""
    callers = ("shop", "other")
    return [
        *(_named("ServiceAccount", name) for name in callers),
        *(_pod(one, ["sleep", "9999"], nodeName=near, serviceAccountName=one) for one in callers),
        _pod("web", ["python3", "-Sc", SERVER], 80, nodeName=far),
        service("web", type="NodePort"),
    ]


def jaeger(program):
    """Return a pod that shares the file system, so that it finds the program, and a Service."""
    runtime = {"apiVersion": "node.k8s.io/v1", "handler": "sandboxed"}
    command = [program, "--collector.otlp.http.host-port=0.0.0.0:4318"]
    return [
        _named("RuntimeClass", "plain") | runtime,
        _pod("jaeger", command, 4318, runtimeClassName="plain"),
        service("jaeger", "jaeger", 4318),
    ]


def _get(url, headers):
    parts = urlsplit(url)
    with contextlib.closing(http.client.HTTPConnection(parts.netloc, timeout=10)) as connection:
        try:
            connection.request("GET", parts.path or "/", headers=headers)
            response = connection.getresponse()
            return response.status, response.read().decode()
        except OSError:
            return 0, ""


def status(url, host=""):
    """Return the status of a request from this machine; 0 if the connection fails."""
    return _get(url, {"Host": host} if host else {})[0]


def body(url, headers=None):
    code, text = _get(url, headers or {})
    return text if code == 200 else f"status {code}"
