"""Behind a proxy, and in a pod of another cluster, clients still reach only Podling's cluster."""

import os
import re
import socketserver
import sys
import threading

import pytest

from podling.tools.judging.outer_pod.sitecustomize import ACCOUNT
from tests import abilities
from tests.e2e.inner_pytest import inner_pytest
from tests.e2e.shell import EXAMPLES

pytestmark = pytest.mark.e2e

CLIENTS = """
import kr8s, kubernetes, lightkube
from lightkube.resources.core_v1 import ConfigMap

def use(path=None):
    kubernetes.config.load_kube_config(path)
    assert kubernetes.client.CoreV1Api().list_namespace().items
    assert list(kr8s.api(kubeconfig=path).get("configmaps"))
    assert list(lightkube.Client(path and lightkube.KubeConfig.from_file(path)).list(ConfigMap))
"""
OPERATOR = """
import kopf

@kopf.on.login()
def login(settings, **others):  # as kopf does where no client library is installed
    settings.networking.trust_env = True
    assert not kopf.login_with_service_account(settings=settings, **others)
    return kopf.login_with_kubeconfig(settings=settings, **others)

@kopf.on.event("configmaps")
def see(**_): ...
"""
SUITE = """
import os, subprocess, sys
import clients, pytest

@pytest.fixture(autouse=True)
def the_environment_is_restored():
    before = os.environ | {"PYTEST_CURRENT_TEST": ""}
    yield
    assert os.environ | {"PYTEST_CURRENT_TEST": ""} == before

def test_by_path(podling_api, podling_cluster):
    for cluster in podling_api, podling_cluster:
        clients.use(str(cluster.kubeconfig))
        command = cluster.kubectl_command("create", "configmap", "made")
        subprocess.run(command, env=cluster.kubectl_environment(), check=True)
        assert cluster.get("configmap/made")

def test_by_default(podling_namespace, podling_kubeconfig):
    clients.use()

def test_without_fixtures():
    from podling.testing import Clusters
    clusters = Clusters()
    clients.use(str(clusters.in_memory().kubeconfig))
    clusters.close()

def test_an_operator(podling_api):
    own = {"PYTHONPATH": ".", "no_proxy": "example.com"}
    with podling_api.operator("kopf run --standalone -A watcher.py", env=own):
        pass

def test_a_preview(podling_cluster):
    podling = [sys.executable, "-m", "podling", f"--dir={podling_cluster.kubeconfig.parent}"]
    command = [sys.executable, "-c", "import clients; clients.use()"]
    subprocess.run([*podling, "preview", "--", *command], check=True)
"""
ONLY_IN_A_POD = """
TOKEN = "/var/run/secrets/kubernetes.io/serviceaccount/token"

def test_other_tests_still_have_the_token():
    assert os.path.exists(TOKEN) and open(TOKEN).read() == "outer"

def test_the_user_s_sitecustomize_still_runs(podling_api, tmp_path, monkeypatch):
    (tmp_path / "sitecustomize.py").write_text("print('mine')")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    command = [sys.executable, "-c", ""]
    done = subprocess.run(command, env=podling_api.environment(), capture_output=True)
    assert done.stdout + done.stderr == b"mine\\n"

def test_a_pod(podling_namespace):
    run = ["run", "p", "--image=busybox", "--restart=Never"]
    run.append('--overrides={"spec": {"automountServiceAccountToken": false}}')
    podling_namespace.kubectl(*run, "--", "sh", "-c", f"env; cat {TOKEN} || echo no token")
    podling_namespace.wait_for("pod/p", lambda p: p["status"]["phase"] == "Succeeded", timeout=90)
    log = podling_namespace.kubectl("logs", "p").splitlines()
    assert "no token" in log and "KUBERNETES_SERVICE_HOST=127.0.0.1" not in log
"""
MOUNT_AN_ACCOUNT = f"""
mount -n -t tmpfs none /var/run && mkdir -p {ACCOUNT} &&
printf outer | tee {ACCOUNT}/token {ACCOUNT}/namespace > {ACCOUNT}/ca.crt && exec "$@"
"""


@pytest.fixture
def wrong_port():
    """The port of a server that plays the proxy or the outer API, and that nobody may call."""
    calls = []
    with socketserver.TCPServer(("127.0.0.1", 0), lambda *call: calls.append(call[1])) as server:
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        yield server.server_address[1]
        server.shutdown()
    assert not calls


@pytest.fixture
def proxy(wrong_port, monkeypatch):
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    for name in ("HTTPS_PROXY", "http_proxy", "ALL_PROXY"):
        monkeypatch.setenv(name, f"http://127.0.0.1:{wrong_port}")


def assert_passes(folder, suite, through=()):
    (folder / "clients.py").write_text(CLIENTS)
    (folder / "watcher.py").write_text(OPERATOR)
    with inner_pytest(folder, suite, "-x", "--tb=short", through=through) as (inner, _):
        report, _ = inner.communicate(timeout=600)
    assert inner.returncode == 0, report


@pytest.mark.ci_root
def test_no_client_calls_the_proxy(proxy, tmp_path):
    assert_passes(tmp_path, SUITE)


@pytest.mark.release
@abilities.needs(abilities.CONTAINERS)
def test_no_client_or_pod_uses_the_outer_cluster(wrong_port, tmp_path, monkeypatch):
    in_a_pod = ["unshare", "--mount", "sh", "-c", MOUNT_AN_ACCOUNT, "sh"]
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", str(wrong_port))
    assert_passes(tmp_path, SUITE + ONLY_IN_A_POD, in_a_pod)


@pytest.mark.release
def test_the_commands_of_a_drill_reach_services_without_the_proxy(podling_namespace, proxy):
    shop = podling_namespace
    shop.kubectl("apply", "-k", str(EXAMPLES / "flawed-shop/no-prestop"))
    shop.kubectl("rollout", "status", "deployment/web", "--timeout=80s")
    code = "import urllib.request as r; r.urlopen('http://$WEB_SERVICE_HOST:$WEB_SERVICE_PORT/')"
    options = {"check": f'{sys.executable} -c "{code}"', "only": "crash"}
    report = shop.cluster.chaos.drill(namespace=shop.name, request_timeout=30, **options)
    assert not report.error


@pytest.mark.release
def test_up_says_what_to_export_until_that_is_done(proxy, podling, monkeypatch):
    monkeypatch.setenv("NO_PROXY", "localhost,127.0.0.1")
    said = podling("up", "--replicas=1", "--nodes=0", "--network=loopback")
    network = re.search(r"https://(127\.\d+)", said)[1]
    wanted = f"localhost,127.0.0.1,{network}.0.1,{network}.0.0/16"
    assert wanted in podling("unshare", "printenv", "no_proxy")
    for name in ("NO_PROXY", "no_proxy"):
        assert f"export {name}={wanted}\n" in said
        monkeypatch.setenv(name, wanted)
    assert "your proxy" not in podling("up")
