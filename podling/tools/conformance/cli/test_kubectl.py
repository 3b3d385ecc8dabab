"""kubectl commands. Their output is meant for people, so only the essential words are checked."""

import contextlib
import json
import re
import socket
import subprocess
from collections.abc import Callable, Iterator
from datetime import datetime
from pathlib import Path

import pytest
import urllib3

from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.placement import nodes
from podling.tools.conformance.services import in_slices
from podling.tools.conformance.workloads import (
    IMAGE,
    NOWHERE,
    OTHER_IMAGE,
    container,
    pod,
    pods,
    ready_pods,
    template,
    workload,
)

Kubectl = Callable[..., str]

GUESTBOOK = """
import http.server, json, os, sys, urllib.parse, urllib.request

class Handler(http.server.BaseHTTPRequestHandler):
    entry = ""
    def do_GET(self):
        if len(sys.argv) > 1:
            answer = urllib.request.urlopen(sys.argv[1] + self.path).read()
        else:
            for value in urllib.parse.parse_qs(self.path.partition("?")[2]).get("entry", []):
                Handler.entry = value
            answer = json.dumps({"data": Handler.entry}).encode()
        self.send_response(200)
        self.end_headers()
        self.wfile.write(answer)

http.server.ThreadingHTTPServer((os.environ["POD_IP"], 8080), Handler).serve_forever()
"""


def controller(replicas: int = 1) -> str:
    """A ReplicationController called `primary`."""
    labels = {"app": "store", "role": "primary"}
    spec = {"replicas": replicas, "selector": labels, "template": template(labels)}
    body = {
        "apiVersion": "v1",
        "kind": "ReplicationController",
        "metadata": {"name": "primary", "labels": labels},
    }
    return json.dumps({**body, "spec": spec})


def check_lines(output: str, *wanted: str) -> None:
    """Check that `output` has lines, in this order, that contain all words of each `wanted` string.

    Example: `check_lines(output, "Name: a", "Status: Active")`.
    """
    lines = iter(output.splitlines())
    for words in (line.split() for line in wanted):
        assert any(all(word in line for word in words) for line in lines), (
            f"no {' '.join(words)} in:\n{output}"
        )


def run_sleep(kubectl: Kubectl, *options: str) -> None:
    kubectl("run", "a", f"--image={IMAGE}", *options, "--command", "--", "sleep", "3600")


@pytest.mark.upstream(
    "[sig-cli] Kubectl client Kubectl cluster-info should check if Kubernetes control plane services is included in cluster-info [Conformance]",
    needs="A",
)
def test_cluster_info(kubectl: Kubectl) -> None:
    output = kubectl("cluster-info")
    assert "Kubernetes control plane" in output
    assert "is running at" in output


@pytest.mark.upstream(
    "[sig-cli] Kubectl client Kubectl version should check is all data is printed [Conformance]",
    needs="A",
)
def test_version(kubectl: Kubectl) -> None:
    output = kubectl("version")
    for side in ("Client", "Server"):
        assert re.search(rf"{side} Version: v\d\.\d+\.[\w.+-]+", output), output


DESCRIBED = {
    "pod": """Name: {name}
Namespace: {namespace}
Node:
Labels: app=store
role=primary
Annotations:
Status: Running
IP:
Controlled By: ReplicationController/primary
Image: {image}
State: Running
QoS Class: BestEffort""",
    "rc": """Name: {name}
Namespace: {namespace}
Selector: app=store,role=primary
Labels: app=store
role=primary
Annotations:
Replicas: 1 current 1 desired
Pods Status: 1 Running 0 Waiting 0 Succeeded 0 Failed
Pod Template:
Image: {image}
Events:""",
    "service": """Name: {name}
Namespace: {namespace}
Labels: app=store
Annotations:
Selector: app=store,role=primary
Type: ClusterIP
IP:
Port: <unset> 6379/TCP
Endpoints:
Session Affinity: None""",
    "node": """Name: {name}
Labels:
Annotations:
CreationTimestamp:
Conditions:
Type Status LastHeartbeatTime LastTransitionTime Reason Message
Addresses:
Capacity:
Kernel Version:
OS Image:
Container Runtime Version:
Kubelet Version:
Pods:""",
    "namespace": """Name: {name}
Labels:
Annotations:
Status: Active""",
}
"""The lines that `kubectl describe` must print per kind, in order. Lines may have more words."""


@pytest.mark.upstream(
    "[sig-cli] Kubectl client Kubectl describe should check if kubectl describe prints relevant information for rc and pods [Conformance]",
    needs="S",
)
def test_describe(kube: Client, namespace: str, kubectl: Kubectl) -> None:
    kubectl("create", "-f", "-", stdin=controller())
    (running,) = ready_pods(kube, namespace, 1)
    kubectl("expose", "rc", "primary", "--port=6379", "--labels=app=store")
    eventually(
        lambda: "1 Running" in kubectl("describe", "rc", "primary"), "the controller counts its pod"
    )
    names = {
        "pod": running["metadata"]["name"],
        "rc": "primary",
        "service": "primary",
        "node": nodes(kube)[0],
        "namespace": namespace,
    }
    for kind, name in names.items():
        wanted = DESCRIBED[kind].format(name=name, namespace=namespace, image=IMAGE)
        check_lines(kubectl("describe", kind, name), *wanted.splitlines())


@pytest.mark.upstream(
    "[sig-cli] Kubectl client Kubectl label should update the label on a resource [Conformance]",
    needs="S",
)
def test_label(kube: Client, namespace: str, kubectl: Kubectl) -> None:
    run_sleep(kubectl)
    ready_pods(kube, namespace, 1)
    kubectl("label", "pods", "a", "testing-label=testing-label-value")
    assert "testing-label-value" in kubectl("get", "pod", "a", "-L", "testing-label")
    kubectl("label", "pods", "a", "testing-label-")
    assert "testing-label-value" not in kubectl("get", "pod", "a", "-L", "testing-label")


@pytest.mark.upstream(
    "[sig-cli] Kubectl client Kubectl patch should add annotations for pods in rc [Conformance]",
    needs="S",
)
def test_patch(kube: Client, namespace: str, kubectl: Kubectl) -> None:
    kubectl("create", "-f", "-", stdin=controller())
    (running,) = ready_pods(kube, namespace, 1)
    kubectl(
        "patch",
        "pod",
        running["metadata"]["name"],
        "-p",
        '{"metadata": {"annotations": {"x": "y"}}}',
    )
    (patched,) = pods(kube, namespace)
    assert patched["metadata"]["annotations"]["x"] == "y"


@pytest.mark.upstream(
    "[sig-cli] Kubectl client Kubectl replace should update a single-container pod's image [Conformance]",
    needs="S",
)
def test_replace(kube: Client, namespace: str, kubectl: Kubectl) -> None:
    run_sleep(kubectl, "--labels=run=a")
    ready_pods(kube, namespace, 1, labelSelector="run=a")
    kubectl(
        "replace",
        "-f",
        "-",
        stdin=kubectl("get", "pod", "a", "-o", "json").replace(IMAGE, OTHER_IMAGE, 1),
    )
    (replaced,) = pods(kube, namespace)
    assert [one["image"] for one in replaced["spec"]["containers"]] == [OTHER_IMAGE]


@pytest.mark.upstream(
    "[sig-cli] Kubectl client Kubectl run pod should create a pod from an image when restart is Never [Conformance]",
    needs="S",
)
def test_run(kube: Client, namespace: str, kubectl: Kubectl) -> None:
    run_sleep(kubectl, "--restart=Never")
    (made,) = pods(kube, namespace)
    assert [one["image"] for one in made["spec"]["containers"]] == [IMAGE]
    assert made["spec"]["restartPolicy"] == "Never"


@contextlib.contextmanager
def proxy(program: str, *options: str) -> Iterator[str]:
    """Run `kubectl proxy` and yield its first output line, which contains the listening address."""
    with subprocess.Popen(
        [program, "proxy", *options], stdout=subprocess.PIPE, text=True
    ) as running:
        try:
            yield running.stdout.readline() if running.stdout else ""
        finally:
            running.terminate()


@pytest.mark.upstream(
    "[sig-cli] Kubectl client Proxy server should support proxy with --port 0 [Conformance]",
    needs="A",
)
def test_proxy_on_any_port(kubectl_program: str) -> None:
    with proxy(kubectl_program, "--port=0", "--disable-filter") as line:
        address = re.search(r"127\.0\.0\.1:\d+", line)
        assert address, line
        assert "v1" in urllib3.request("GET", f"http://{address[0]}/api/").json()["versions"]


@pytest.mark.upstream(
    "[sig-cli] Kubectl client Proxy server should support --unix-socket=/path [Conformance]",
    needs="A",
)
def test_proxy_on_a_socket(kubectl_program: str, tmp_path: Path) -> None:
    class Connection(urllib3.connection.HTTPConnection):
        def _new_conn(self) -> socket.socket:
            connection = socket.socket(socket.AF_UNIX)
            connection.connect(str(tmp_path / "api"))
            return connection

    with proxy(kubectl_program, f"--unix-socket={tmp_path / 'api'}"):
        connection = Connection("localhost")
        connection.request("GET", "/api")
        assert "v1" in connection.getresponse().json()["versions"]


@pytest.mark.upstream(
    "[sig-cli] Kubectl client Update Demo should create and stop a replication controller [Conformance]",
    needs="S",
)
def test_create_and_stop(kube: Client, namespace: str, kubectl: Kubectl) -> None:
    kubectl("create", "-f", "-", stdin=controller(replicas=2))
    ready_pods(kube, namespace, 2)
    kubectl("delete", "--grace-period=0", "--force", "-f", "-", stdin=controller(replicas=2))
    assert not kubectl("get", "rc", "--no-headers")
    eventually(lambda: not pods(kube, namespace), "no pods are left")


@pytest.mark.upstream(
    "[sig-cli] Kubectl client Update Demo should scale a replication controller [Conformance]",
    needs="S",
)
def test_scale(kube: Client, namespace: str, kubectl: Kubectl) -> None:
    kubectl("create", "-f", "-", stdin=controller(replicas=2))
    ready_pods(kube, namespace, 2)
    for count in (1, 2):
        kubectl("scale", "rc", "primary", f"--replicas={count}", "--timeout=1m")
        ready_pods(kube, namespace, count)


@pytest.mark.upstream(
    "[sig-cli] Kubectl logs logs should be able to retrieve and filter logs [Conformance]",
    needs="P",
)
def test_logs(kube: Client, namespace: str, kubectl: Kubectl) -> None:
    lines = "for line in $(seq 20); do echo line $line; done; sleep 3600"
    kubectl("run", "a", f"--image={IMAGE}", "--restart=Never", "--command", "--", "sh", "-c", lines)
    eventually(lambda: "line 20\n" in kubectl("logs", "a"), "all lines are there", within=60)
    assert kubectl("logs", "a", "--tail=1") == "line 20\n"
    assert kubectl("logs", "a", "--limit-bytes=1") == "l"
    when, *words = kubectl("logs", "a", "--tail=1", "--timestamps").split()
    assert words == ["line", "20"]
    assert datetime.fromisoformat(when).tzinfo
    eventually(lambda: not kubectl("logs", "a", "--since=1s"), "nothing new for a second")
    assert len(kubectl("logs", "a", "--since=24h").splitlines()) == 20


@pytest.mark.upstream(
    "[sig-cli] Kubectl client Guestbook application should create and stop a working application [Conformance]",
    needs="N",
)
def test_guestbook(kube: Client, namespace: str, kubectl: Kubectl) -> None:
    address = {"name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}

    def tier(name: str, replicas: int, *arguments: str) -> list[Json]:
        """A Deployment and its Service."""
        serving = {**container(env=[address]), "command": ["python3", "-c", GUESTBOOK, *arguments]}
        service = {"selector": {"app": name}, "ports": [{"port": 80, "targetPort": 8080}]}
        return [
            {
                "apiVersion": "apps/v1",
                "kind": "Deployment",
                **workload(name, pod(serving), replicas=replicas),
            },
            {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": service},
        ]

    items = [*tier("primary", 1), *tier("frontend", 3, "http://primary")]
    application = json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
    kubectl("create", "-f", "-", stdin=application)
    frontend = f"/api/v1/namespaces/{namespace}/services/frontend/proxy/guestbook"
    ready_pods(kube, namespace, 4)
    eventually(lambda: kube.get(frontend) == {"data": ""}, "the frontend answers")
    eventually(lambda: kube.get(frontend, entry="hello") == {"data": "hello"}, "it takes an entry")
    assert [kube.get(frontend) for _ in range(5)] == [{"data": "hello"}] * 5
    kubectl("delete", "--grace-period=0", "--force", "-f", "-", stdin=application)
    eventually(lambda: not pods(kube, namespace), "no pods are left")


@pytest.mark.upstream(
    "[sig-cli] Kubectl client Kubectl api-versions should check if v1 is in available api versions [Conformance]",
    needs="A",
)
def test_api_versions(kubectl: Kubectl) -> None:
    assert "v1" in kubectl("api-versions").split()


@pytest.mark.upstream(
    "[sig-cli] Kubectl client Kubectl diff should check if kubectl diff finds a difference for Deployments [Conformance]",
    needs="A",
)
def test_diff(kubectl: Kubectl) -> None:
    def deployment(image: str) -> str:
        body = workload("web", pod({**container(), "image": image}, **NOWHERE), replicas=1)
        return json.dumps({"apiVersion": "apps/v1", "kind": "Deployment", **body})

    kubectl("create", "-f", "-", stdin=deployment(IMAGE))
    said = kubectl("diff", "-f", "-", stdin=deployment(OTHER_IMAGE), ok=False)
    check_lines(said, f"- image: {IMAGE}", f"+ image: {OTHER_IMAGE}")


@pytest.mark.upstream(
    "[sig-cli] Kubectl client Kubectl server-side dry-run should check if kubectl can dry-run update Pods [Conformance]",
    needs="S",
)
def test_dry_run(kube: Client, namespace: str, kubectl: Kubectl) -> None:
    run_sleep(kubectl, "--labels=run=a")
    ready_pods(kube, namespace, 1, labelSelector="run=a")
    patch = {"spec": {"containers": [{"name": "a", "image": OTHER_IMAGE}]}}
    kubectl("patch", "pod", "a", "-p", json.dumps(patch), "--dry-run=server")
    (found,) = pods(kube, namespace)
    assert [one["image"] for one in found["spec"]["containers"]] == [IMAGE]


@pytest.mark.upstream(
    "[sig-cli] Kubectl client Kubectl expose should create services for rc [Conformance]", needs="S"
)
def test_expose(kube: Client, namespace: str, kubectl: Kubectl) -> None:
    kubectl("create", "-f", "-", stdin=controller())
    (running,) = ready_pods(kube, namespace, 1)
    place = {(running["status"]["podIP"], 6379)}
    for name, source, port in (("rm2", "rc/primary", 1234), ("rm3", "service/rm2", 2345)):
        kubectl("expose", source, f"--name={name}", f"--port={port}", "--target-port=6379")
        eventually(
            lambda name=name: in_slices(kube, namespace, name) == place, f"{name} leads there"
        )
        found = kube.get(f"/api/v1/namespaces/{namespace}/services/{name}")
        assert [one["port"] for one in found["spec"]["ports"]] == [port]
