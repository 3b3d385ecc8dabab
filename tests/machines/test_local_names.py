"""What a project offers only locally is closed to other hosts and projects, but not to its user."""

import re
import shlex

import pytest

from tests.machines.lan import ROOTLESS, until

pytestmark = [pytest.mark.ci_root, pytest.mark.parametrize("lan", [ROOTLESS], indirect=True)]

SERVER = """import http.server, signal
signal.signal(signal.SIGTERM, signal.default_int_handler)
http.server.HTTPServer(("", 8025), http.server.SimpleHTTPRequestHandler).serve_forever()
"""
COMPOSE = """services:
  mail: {build: ., command: python3 app.py, ports: ['8025:8025']}
  cache: {build: ., command: python3 app.py, ports: ['127.0.0.1:8026:8025']}
"""
CALLS = """import sys, urllib.request
for place in sys.argv[1:]:
    try:
        print(urllib.request.urlopen(f"http://{place}", timeout=2).status)
    except OSError:
        print("closed")
"""
DEPLOY = "podling deploy shop --kubeconfig shop.kubeconfig"


def test_only_the_cluster_and_the_project_s_user_reach_a_local_service(lan):
    (machine,), laptop = lan.cluster(), lan[4]
    config = machine("podling kubeconfig --project shop --user jane 2>/dev/null")
    laptop(
        f"""printf %s {shlex.quote(config)} >shop.kubeconfig
        mkdir shop; cd shop; echo internal >index.html
        printf %s {shlex.quote(SERVER)} >app.py; printf %s {shlex.quote(COMPOSE)} >compose.yaml"""
    )
    assert "--trusted-proxy" in laptop.refuses(f"{DEPLOY} --domain mail=a.example --behind-proxy")
    printed = laptop(DEPLOY)

    call = f"curl -s -H Host:shop.localhost http://{machine.address}:10080/"
    until(machine, call, "internal")
    assert "answer only the cluster's own machines" in laptop(call)
    [(url, forward)] = re.findall(r"mail: (\S+), while you run: (.*)", printed)
    with laptop.started(forward):
        until(laptop, f"curl -s {url}", "internal")

    assert machine("curl -s localhost:8026").strip() == "internal"
    places = "mail.shop:8025 cache.shop:8025 host.podling.internal:8025 host.podling.internal:8026"
    machine(
        "podling kubectl run other --image python --restart Never "
        f"-- python -c {shlex.quote(CALLS)} {places}"
    )
    machine("podling kubectl wait pod/other --for jsonpath={.status.phase}=Succeeded --timeout 90s")
    assert machine("podling kubectl logs other").split() == ["200", "closed"] * 2

    # The right to forward ports must not lead to the machine's own servers.
    pod = machine("podling kubectl -n shop get pod -l app.kubernetes.io/name=mail -o name").strip()
    with (
        machine.started("python -m http.server 7777"),
        laptop.started(f"kubectl --kubeconfig shop.kubeconfig port-forward {pod} 7777") as tunnel,
    ):
        until(machine, "curl -sf localhost:7777")
        assert "Forwarding from" in tunnel.stdout.readline()
        assert laptop.run("curl -s localhost:7777").returncode


def test_a_published_port_does_not_make_another_host_the_machine(lan):
    machine, call = lan[1], f"curl -s -H Host:shop.localhost http://{lan[1].address}:8080/"
    machine(f"podling up --replicas 1 --nodes 1 --publish {machine.address}:8080=node-1:80")
    machine("podling kubectl create ingress shop --rule='shop.localhost/*=web:80'")
    until(machine, call, "no ready endpoint")
    assert "answer only the cluster's own machines" in lan[4](call)
