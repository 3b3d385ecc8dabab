"""The admission webhooks of real operators, and a webhook that runs in the cluster."""

import base64
import json
import sys
from pathlib import Path

import pytest

from podling.cluster.identity.certificates import Subject
from podling.tools.harness.cluster import ClusterNamespace, KubectlError
from tests.controlplane.apiserver.admission.dynamic.hooks import rule
from tests.controlplane.apiserver.server import Certificates
from tests.e2e.go_programs import go_program
from tests.e2e.shell import Shell
from tests.waiting import eventually

pytestmark = pytest.mark.e2e

HERE = Path(__file__).parent
DENYING_SERVER = """
import http.server, json, os, ssl, sys

class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["content-length"])))
        review["response"] = {"uid": review.pop("request")["uid"], "status": {"message": "no pods"}}
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(review).encode())

context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(f"{sys.argv[1]}/server.crt", f"{sys.argv[1]}/server.key")
server = http.server.HTTPServer((os.environ["POD_IP"], 9443), Handler)
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""


def refusal(namespace: ClusterNamespace, obj: dict) -> str:
    """Return the error of creating an object as a dry run, or ""."""
    try:
        namespace.kubectl("create", "--dry-run=server", "-f", "-", stdin=json.dumps(obj))
    except KubectlError as error:
        return str(error)
    return ""


def bundle(certificates: Certificates) -> str:
    return base64.b64encode(certificates.path("ca.crt").read_bytes()).decode()


def greeting(**spec: str) -> dict:
    metadata = {"name": "a", "labels": {"guarded": "yes"}}
    return {
        "apiVersion": "test.podling.dev/v1",
        "kind": "Greeting",
        "metadata": metadata,
        "spec": spec,
    }


@pytest.mark.ci
def test_a_kopf_operator_defaults_and_validates(
    podling_namespace: ClusterNamespace, tmp_path: Path
):
    namespace, kopf = podling_namespace, Path(sys.executable).with_name("kopf")
    Certificates(tmp_path)
    namespace.kubectl("apply", "-f", str(HERE / "greetings.yaml"))
    namespace.kubectl("wait", "--for=condition=Established", "crd/greetings.test.podling.dev")
    command = kopf, "run", "--standalone", f"--namespace={namespace.name}", HERE / "gatekeeper.py"
    with namespace.operator(command, env={"CERTIFICATES": str(tmp_path)}):
        for phase in ("mutating", "validating"):
            configuration = f"{phase}webhookconfiguration/gatekeeper.test.podling.dev"
            for condition in ("create", "jsonpath={.webhooks[0].rules[0]}"):
                namespace.kubectl("wait", f"--for={condition}", configuration, "--timeout=80s")
        eventually(lambda: not refusal(namespace, greeting()), 60, lambda: "a default name")
        assert "we do not greet Mallory" in refusal(namespace, greeting(name="Mallory"))
        create = "create", "--dry-run=server", "-f", "-", "-o", "jsonpath={.spec.name}"
        assert namespace.kubectl(*create, stdin=json.dumps(greeting())) == "stranger"


@pytest.mark.foreign("operator")
@pytest.mark.podling(fresh=True, replicas=1, nodes=0)
def test_a_controller_runtime_operator_defaults_validates_and_converts(
    podling_namespace: ClusterNamespace,
) -> None:
    kubectl = podling_namespace.kubectl
    podling_namespace.apply(HERE / "greetings.yaml", HERE / "addresses.yaml")
    # Without a directory, it looks for its certificate where controller-runtime does by default.
    command = [go_program("greeter"), podling_namespace.name, "", "{port}"]
    with podling_namespace.operator(command, webhook_port="{port}"):
        for name, version, fields in (("a", "v1", {"host": "a"}), ("b", "v2", {"hostPort": "b:"})):
            kind = {"apiVersion": f"test.podling.dev/{version}", "kind": "Address"}
            body = json.dumps({**kind, "metadata": {"name": name}, **fields})
            kubectl("apply", "--server-side", "-f", "-", stdin=body)
        v2 = "addresses.v2.test.podling.dev"
        assert kubectl("get", v2, "-o", "jsonpath={.items[*].hostPort}") == "a:443 b:443"
        kubectl("patch", v2, "a", "--type=merge", '--patch={"hostPort": "a:80"}')
        with pytest.raises(KubectlError, match="denied the request: the host cannot change"):
            kubectl("patch", v2, "a", "--type=merge", '--patch={"hostPort": "other:80"}')
        with pytest.raises(KubectlError, match="denied the request: an Address is for good"):
            kubectl("delete", v2, "a")


@pytest.mark.release
@pytest.mark.podling(fresh=True, replicas=1, nodes=1)
def test_a_webhook_behind_a_service_that_blocks_its_own_pod_is_set_free(
    podling_namespace: ClusterNamespace, tmp_path: Path
) -> None:
    namespace, kubectl = podling_namespace, podling_namespace.kubectl
    podling = Shell(namespace.cluster.launcher.layout.root)
    certificates = Certificates(tmp_path)
    certificates.issue("server", Subject("hook", host_names=(f"hook.{namespace.name}.svc",)))
    client = {
        "service": {"namespace": namespace.name, "name": "hook"},
        "caBundle": bundle(certificates),
    }
    webhook = {
        "name": "hook.example.com", "clientConfig": client, "sideEffects": "None",
        "admissionReviewVersions": ["v1"], "rules": [rule("pods", operations="CREATE")],
    }  # fmt: skip
    configuration = {
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": "hook"}, "webhooks": [webhook],
    }  # fmt: skip
    address = {"name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}
    command = [sys.executable, "-c", DENYING_SERVER, str(tmp_path)]
    container = {"name": "a", "image": "python", "command": command, "env": [address]}
    pod = {
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "hook", "labels": {"app": "hook"}},
        "spec": {"containers": [container]},
    }  # fmt: skip
    kubectl("create", "service", "clusterip", "hook", "--tcp=443:9443")
    kubectl("create", "-f", "-", stdin=json.dumps(configuration))
    way_out = "kubectl edit validatingwebhookconfiguration hook"
    assert way_out in refusal(namespace, pod)
    assert way_out in podling("status", "--check", fails=True)

    def set_failure_policy(policy: str) -> None:
        patch = json.dumps({"webhooks": [{"name": webhook["name"], "failurePolicy": policy}]})
        kubectl("patch", "validatingwebhookconfiguration", "hook", f"--patch={patch}")

    set_failure_policy("Ignore")
    kubectl("create", "-f", "-", stdin=json.dumps(pod))
    set_failure_policy("Fail")
    other = {**pod, "metadata": {"name": "other"}}
    eventually(
        lambda: "no pods" in refusal(namespace, other), 60, lambda: refusal(namespace, other)
    )
    assert way_out not in podling("status")
