"""`podling deploy` on a real node."""

import contextlib
import http.client
import re
import shutil
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.e2e.shell import PODLING, SMALL, Shell
from tests.proxy.certificates import self_signed, trusting
from tests.waiting import eventually

pytestmark = pytest.mark.e2e

APP = """
import os, signal
from wsgiref.simple_server import make_server

def app(request, respond):
    respond("200 OK", [])
    return [b"first " + os.environb[b"PIN"]]

signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
make_server("0.0.0.0", int(os.environ["PORT"]), app).serve_forever()
"""
PIN = "a$b$$(PORT)"
COMPOSE = """
services:
  db:
    build: .
    command: sh -c 'cd /data; echo >>log; trap exit TERM; python3 -m http.server 7123 & wait'
    volumes: [data:/data]
    healthcheck: {test: python3 call.py localhost, interval: 1s}
  caller:
    build: .
    command: sh -c 'until python3 call.py db; do sleep 1; done; trap exit TERM; sleep inf & wait'
    depends_on: [db]
volumes: {data: }
"""
CALL = """
import sys, urllib.request
print("starts:", len(urllib.request.urlopen(f"http://{sys.argv[1]}:7123/log").readlines()))
"""


@pytest.fixture
def shop(podling: Shell, tmp_path):
    folder = tmp_path / "shop"
    folder.mkdir()
    (folder / "app.py").write_text(APP)
    (folder / ".env").write_text(f"PIN={PIN}\n")
    (folder / "Procfile").write_text("web: python3 app.py\nrelease: true\n")
    podling("up", *SMALL)
    return folder


def serves_the_first_version(output: str) -> None:
    [address] = re.findall(r"web: http://([\d.]+:\d+)", output)

    def answers() -> bool:
        connection = http.client.HTTPConnection(address, timeout=5)
        try:
            connection.request("GET", "/")
            return connection.getresponse().read().decode() == f"first {PIN}"
        except OSError:
            return False
        finally:
            connection.close()

    eventually(answers, 30, lambda: f"an answer of the first version at {address}")


def pods(podling: Shell) -> str:
    uids = "jsonpath={.items[*].metadata.uid}"
    return podling("kubectl", "-n", "shop", "get", "pods", "-o", uids)


@pytest.mark.ci
def test_a_deployed_folder_keeps_its_pods_through_an_unchanged_deploy_and_a_failed_one(
    podling: Shell, shop
):
    output = podling("deploy", str(shop))
    serves_the_first_version(output)
    before = pods(podling)

    podling("deploy", str(shop))
    assert pods(podling) == before

    (shop / "Procfile").write_text("web: false\nrelease: echo no schema; exit 3\n")
    failure = podling("deploy", str(shop), fails=True)
    assert "no schema" in failure and "the previous version is serving" in failure
    serves_the_first_version(output)

    assert "--down --name NAME" in podling("deploy", f"{shop}-gone", "--down", fails=True)

    podling("kubectl", "-n", "shop", "create", "service", "clusterip", "other", "--tcp=80")
    (shop / "Procfile").write_text("other: true\n")
    assert "Service shop/other was not made by" in podling("deploy", str(shop), fails=True)


@pytest.mark.release
def test_a_deploy_waits_until_a_concurrent_failing_deploy_has_rolled_back(
    podling: Shell, shop, tmp_path
):
    (shop / "Procfile").write_text("web: python3 app.py")
    podling("deploy", str(shop))
    good = shutil.copytree(shop, tmp_path / "other" / "shop")
    (good / ".env").write_text(f"PIN={PIN}\nVERSION=2\n")
    (shop / "app.py").write_text("raise SystemExit('a bad edit')")
    with ThreadPoolExecutor() as threads:
        bad = threads.submit(podling, "deploy", str(shop), fails=True)
        eventually(lambda: len(pods(podling).split()) == 2, 60, lambda: "the bad version's pod")
        output = podling("deploy", str(good), "--replace")

    assert "the previous version is serving" in bad.result()
    assert "waiting for another deploy of shop" in output
    secret = podling(
        "kubectl", "-n", "shop", "get", "deploy/web", "-o", "jsonpath={..secretRef.name}"
    )
    assert "VERSION" in podling("kubectl", "-n", "shop", "describe", "secret", secret)


@pytest.mark.release
def test_a_bad_edit_fails_with_its_cause_and_the_old_version_keeps_serving(podling: Shell, shop):
    output = podling("deploy", str(shop))
    (shop / "app.py").write_text("print(*range(9), sep='\\n'); raise SystemExit('a bad edit')")

    failure = podling("deploy", str(shop), fails=True)

    assert (
        "shop/web keeps crashing" in failure
        and failure.partition("going back")[2].count("a bad edit") == 1
    )
    assert "Read its log" not in failure
    assert "web does not start; the previous version is serving" in failure
    serves_the_first_version(output)
    assert len(podling("kubectl", "-n", "shop", "get", "replicasets", "-o", "name").split()) == 1

    podling("kubectl", "-n", "shop", "create", "secret", "generic", "mine")
    podling("deploy", str(shop), "--down", "--volumes")
    kinds = "networkpolicies,pods,deployments,jobs,services,ingresses,secrets"
    assert podling("kubectl", "-n", "shop", "get", kinds, "-o", "name").split() == ["secret/mine"]


@pytest.mark.release
def test_deploy_follow_keeps_printing_logs_after_the_pods_are_replaced(
    podling: Shell, shop, tmp_path
):
    def wait_for(text):
        eventually(lambda: text in log.read_text(), 90, log.read_text)

    def claims():
        return podling("kubectl", "-n", "shop", "get", "pvc", "-o", "name").split()

    (shop / "compose.yaml").write_text(COMPOSE)
    (shop / "call.py").write_text(CALL)
    log, follow = tmp_path / "log", [PODLING, "--dir", podling.root, "deploy", shop, "--follow"]
    with log.open("w") as out, subprocess.Popen(follow, stdout=out, stderr=out) as follower:
        try:
            wait_for("/caller] starts: 1")
            (shop / "edit").touch()
            podling("deploy", str(shop))
            wait_for("/caller] starts: 2")
        finally:
            follower.terminate()

    assert "the volume data is kept" in podling("deploy", str(shop), "--down")
    assert claims() == ["persistentvolumeclaim/data"]
    podling("deploy", str(shop), "--down", "--volumes")
    assert not claims()


@pytest.mark.ci
def test_a_domain_is_served_only_with_tls_at_the_printed_url(podling: Shell, shop, tmp_path):
    def get(connection, port):
        with contextlib.closing(connection), contextlib.suppress(OSError):
            connection.sock = socket.create_connection(("127.0.0.1", port), 5)
            if isinstance(connection, http.client.HTTPSConnection):
                connection.sock = trusting(made).wrap_socket(connection.sock, server_hostname=name)
            connection.request("GET", "/a?b")
            response = connection.getresponse()
            return response.getheader("location") or response.read().decode()
        return None

    name = "shop.example.com"
    (shop / "Procfile").write_text("web: python3 app.py")
    assert "there is no certificate" in podling("deploy", str(shop), "--domain", name, fails=True)

    made, file = self_signed(name), tmp_path / "both.pem"
    file.write_bytes(made.chain + made.key)
    podling("kubectl", "create", "namespace", "shop")
    podling(
        "kubectl", "-n", "shop", "create", "secret", "tls", "own", f"--cert={file}", f"--key={file}"
    )
    output = podling("deploy", str(shop), "--domain", name)
    (port,) = map(
        int, re.findall(rf"shop is deployed\n  web: https://{name}:(\d+)\n(?!  )", output)
    )
    assert "only at its own machine's localhost" in output
    assert get(http.client.HTTPSConnection(name), port) == f"first {PIN}"
    assert get(http.client.HTTPConnection(name), port - 1000) == f"https://{name}:{port}/a?b"
