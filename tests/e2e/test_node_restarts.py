"""A node process that starts again disturbs no pod, whatever admission says about Nodes."""

import base64
import json
import os
import signal
import sys
from functools import partial

import pytest

from podling.cluster.identity.certificates import Subject
from tests import manifests
from tests.controlplane.apiserver.server import Certificates
from tests.e2e.shell import Shell
from tests.waiting import eventually

pytestmark = [pytest.mark.ci_root, pytest.mark.e2e]

ALLOWING_SERVER = """
import http.server, json, os, ssl, sys

class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["content-length"])))
        review["response"] = {"uid": review.pop("request")["uid"], "allowed": True}
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(review).encode())

context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(f"{sys.argv[1]}/server.crt", f"{sys.argv[1]}/server.key")
server = http.server.ThreadingHTTPServer((os.environ["POD_IP"], 9443), Handler)
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""
NO_NEW_NODES = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: no-nodes}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [nodes]}]
  validations: [{expression: "false", message: we have enough nodes}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: no-nodes}
spec: {policyName: no-nodes, validationActions: [Deny]}
"""


pod = partial(
    manifests.pod,
    labels=manifests.app_label,
    container_name="a",
    command=["sleep", "1000"],
    terminationGracePeriodSeconds=1,
)


@pytest.mark.podling(fresh=True, replicas=1, nodes=1, timings="upstream")
def test_a_restarted_node_process_changes_the_readiness_of_no_node_and_no_pod(podling_cluster):
    cluster = podling_cluster
    probe = {"exec": {"command": ["true"]}, "periodSeconds": 1, "timeoutSeconds": 60}
    slow = probe | {"initialDelaySeconds": 2, "successThreshold": 2}
    pods = {
        "plain": {},
        "probed": {"readinessProbe": slow, "startupProbe": probe},
        "unready": {"readinessProbe": probe | {"exec": {"command": ["false"]}}},
    }
    cluster.apply(*(pod(name, **probes) for name, probes in pods.items()))
    cluster.wait_for("pod/unready", lambda found: found["status"]["phase"] == "Running")
    cluster.wait_for("pod/probed", "Ready")
    cluster.wait_for("pod/plain", "Ready")
    revision = cluster.api.request("GET", "/api/v1/pods?limit=1")["metadata"]["resourceVersion"]

    killed = cluster.launcher.pid("node-1")
    os.kill(killed, signal.SIGKILL)
    eventually(lambda: cluster.launcher.pid("node-1") != killed, 60, lambda: "its end")
    cluster.up()
    # The new kubelet has probed and reported on all pods by the time that a later one is ready.
    cluster.apply(pod("later", readinessProbe=slow))
    cluster.wait_for("pod/later", "Ready", timeout=90)

    seen = set()
    for path in ("nodes", "namespaces/default/pods"):
        watch = f"/api/v1/{path}?watch=1&timeoutSeconds=1&resourceVersion={revision}"
        for line in cluster.kubectl("get", "--raw", watch).splitlines():
            obj = json.loads(line)["object"]
            conditions = obj["status"].get("conditions", ())
            seen |= {
                (obj["metadata"]["name"], c["status"]) for c in conditions if c["type"] == "Ready"
            }
    assert ("later", "True") in seen
    assert not seen & {
        ("node-1", "False"),
        ("plain", "False"),
        ("probed", "False"),
        ("unready", "True"),
    }


def test_a_policy_against_new_nodes_stops_only_new_ones_and_is_named(podling: Shell, tmp_path):
    (tmp_path / "policy.yaml").write_text(NO_NEW_NODES)
    podling("up", "--replicas=1", "--nodes=1")
    podling("kubectl", "apply", "-f", str(tmp_path / "policy.yaml"))
    podling("down")
    podling("up")

    podling("kubectl", "delete", "node", "node-1")
    podling("up", "--timeout", "1", fails=True)

    def says_why():
        return "we have enough nodes" in podling("up", "--timeout", "3", fails=True)

    eventually(says_why, 120, lambda: "`up` to name the policy")
    assert "we have enough nodes" in podling("status", "--check", fails=True)


def test_a_cluster_comes_back_under_a_webhook_for_everything_that_runs_in_its_own_pod(
    podling: Shell, tmp_path
):
    certificates = Certificates(tmp_path)
    certificates.issue("server", Subject("hook", host_names=("hook.default.svc",)))
    address = {"name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}
    command = [sys.executable, "-c", ALLOWING_SERVER, str(tmp_path)]
    probe = {"tcpSocket": {"port": 9443}, "periodSeconds": 1, "failureThreshold": 60}
    rule = dict.fromkeys(("apiGroups", "apiVersions", "operations", "resources"), ("*",))
    bundle = base64.b64encode(certificates.path("ca.crt").read_bytes()).decode()
    webhook = {
        "name": "all.example.com",
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
        "rules": [rule],
        "clientConfig": {"service": {"namespace": "default", "name": "hook"}, "caBundle": bundle},
    }
    configuration = {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": "all"},
        "webhooks": [webhook],
    }

    def create(obj):
        (tmp_path / "object.json").write_text(json.dumps(obj))
        podling("kubectl", "create", "-f", str(tmp_path / "object.json"))

    def admits():
        try:
            return "created" in podling("kubectl", "create", "configmap", "a", "--dry-run=server")
        except AssertionError:
            return False

    podling("up", "--replicas=1", "--nodes=1")
    podling("kubectl", "wait", "--for=create", "serviceaccount/default")
    podling("kubectl", "create", "service", "clusterip", "hook", "--tcp=443:9443")
    # If addresses were handed out anew after the restart, the webhook's would now be another one.
    create(pod("earlier"))
    podling("kubectl", "wait", "--for=condition=Ready", "pod/earlier", "--timeout=60s")
    create(pod("hook", image="python", command=command, env=[address], readinessProbe=probe))
    ready = "--for=jsonpath={.endpoints[0].conditions.ready}=true"
    slices = ("endpointslice", "-lkubernetes.io/service-name=hook")
    podling("kubectl", "wait", ready, *slices, "--timeout=60s")
    podling("kubectl", "delete", "pod", "earlier")
    create(configuration)
    eventually(admits, 60, lambda: "the webhook to admit")
    podling("down")
    podling("up")
    eventually(admits, 90, lambda: podling("logs")[-3000:])
