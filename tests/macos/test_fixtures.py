"""The pytest fixtures and envtest, without Linux."""

import json
import ssl
import urllib.request
from pathlib import Path

import pytest

from podling.aiokit.system import portable
from tests.e2e.waiting import fetch_directly
from tests.ports import free_ports
from tests.waiting import eventually

pytestmark = pytest.mark.e2e

DEPLOY = """
def test_it(podling_api):
    podling_api.kubectl("create", "deployment", "web", "--image=nginx")
    with podling_api.fork() as fork:
        fork.wait_for("deployment/web", "Available")
"""
WEBHOOK_BY_NAME = """
import pytest

def test_it(podling_api):
    rule = {"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"]}
    hook = {
        "name": "gone.example.com", "sideEffects": "None", "admissionReviewVersions": ["v1"],
        "clientConfig": {"url": "https://localhost:%d"},
        "rules": [rule | {"resources": ["secrets"]}],
    }
    podling_api.apply({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": "gone"}, "webhooks": [hook],
    })
    podling_api.clock.wait_until_idle()
    with pytest.raises(Exception, match="(?i)calling webhook.*(refused|connect call failed)"):
        podling_api.kubectl("create", "secret", "generic", "s")

def test_real_nodes(podling_clusters):
    with pytest.raises(Exception, match="real nodes needs Linux: run Podling in a Linux VM"):
        podling_clusters.shared()
"""
KILLED = """
import os, signal

def test_it(podling_api):
    with open("pid", "w") as file:
        file.write(str(podling_api.api.control("POST", "forks")["pid"]))
    os.kill(os.getpid(), signal.SIGKILL)
"""


def run_tests(mac, code, fails=False):
    (mac.home / "test_it.py").write_text(code)
    return mac.run(mac.python, "-m", "pytest", "-p", "no:cacheprovider", "test_it.py", fails=fails)


@pytest.mark.ci
def test_podling_api_runs_a_deployment_in_a_fork_and_leaves_nothing(mac):
    assert "1 passed" in run_tests(mac, DEPLOY)
    assert not list(mac.temporary.glob("podling-*"))


@pytest.mark.ci_root
def test_a_fork_looks_up_names_and_a_fixture_with_real_nodes_is_refused(mac):
    assert "2 passed" in run_tests(mac, WEBHOOK_BY_NAME % free_ports(1)[0])


@pytest.mark.ci_root
def test_the_fork_of_a_fork_ends_with_a_killed_pytest(mac):
    run_tests(mac, KILLED, fails=True)
    pid = int((mac.home / "pid").read_text())
    eventually(lambda: portable.process_states([pid]).get(pid, "Z") == "Z", 60, lambda: "its end")
    eventually(lambda: not list(mac.temporary.glob("podling-*")), 60, lambda: "the removal")


@pytest.mark.ci_root
def test_the_programs_of_envtest_serve(mac):
    assets, (etcd, port) = Path(mac.podling("envtest --path").strip()), free_ports(2)
    mac.environment["PODLING_ENVTEST_CONTROLLERS"] = "true"
    (mac.home / "tokens").write_text("secret,admin,1,system:masters\n")
    flags = f"--secure-port={port} --bind-address=127.0.0.1 --cert-dir=. --token-auth-file=tokens"
    url = f"http://127.0.0.1:{etcd}"
    tls = ssl.create_default_context()
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE

    def get(address):
        request = urllib.request.Request(address, headers={"Authorization": "Bearer secret"})
        try:
            return json.loads(fetch_directly(request, tls))
        except OSError:
            return {}

    with (
        mac.start(assets / "etcd", f"--listen-client-urls={url}") as store,
        mac.start(assets / "kube-apiserver", f"--etcd-servers={url}", *flags.split()) as server,
    ):
        try:
            eventually(lambda: get(f"{url}/health"), 60, lambda: "etcd")
            nodes = f"https://127.0.0.1:{port}/api/v1/nodes"
            eventually(lambda: get(nodes).get("items"), 60, lambda: "a simulated node")
        finally:
            store.terminate()
            server.terminate()
    assert server.returncode == 0
