"""A fourth machine, which has only a project's kubeconfig, deploys to a cluster of three."""

import re
import shlex

import pytest

from tests.machines.lan import ROOTLESS
from tests.waiting import eventually

pytestmark = [
    pytest.mark.release,
    pytest.mark.timeout(900),
    pytest.mark.parametrize("lan", [ROOTLESS], indirect=True),
]

REMOTE = "--kubeconfig shop.kubeconfig"
APP = """import http.server, os, signal
signal.signal(signal.SIGTERM, signal.default_int_handler)
address = "0.0.0.0", int(os.environ["PORT"])
http.server.HTTPServer(address, http.server.SimpleHTTPRequestHandler).serve_forever()
"""
COMPOSE = """services:
  web: {build: ., command: python3 app.py, environment: {PORT: 8000}, ports: ['80:8000']}
"""


@pytest.fixture
def machines(lan):
    cluster, laptop = lan.cluster("both", "both"), lan[4]
    config = cluster[0]("podling kubeconfig --project shop --user ci 2>/dev/null")
    laptop(
        f"""printf %s {shlex.quote(config)} >shop.kubeconfig
        mkdir shop; cd shop; echo one >index.html
        printf %s {shlex.quote(APP)} >app.py; printf %s {shlex.quote(COMPOSE)} >compose.yaml"""
    )
    return *cluster, laptop


def page(machine, path):
    """Return a command for one of the cluster's machines, since only they get this name."""
    return f"curl -sf -H Host:shop.localhost http://{machine.address}:10080{path}"


def test_an_upload_goes_on_at_another_machine_when_its_own_is_lost(machines):
    vm1, vm2, _, laptop = machines
    laptop("head -c 20000000 /dev/urandom >shop/large")
    laptop.root("tc qdisc add dev eth0 root tbf rate 20mbit burst 64k latency 200ms")

    def sent():
        return int(re.findall(r"Sent (\d+)", laptop.root("tc -s qdisc show dev eth0"))[0])

    with laptop.started(f"podling deploy shop {REMOTE}") as deploy:
        eventually(lambda: sent() > 5_000_000, 90, lambda: "the upload to begin")
        vm1.power_off()
        output = deploy.communicate(timeout=400)[0]
    assert deploy.returncode == 0, output
    assert "the upload was interrupted, and continues" in output
    assert "web: http://shop.localhost:8000, while you run: podling project" in output
    served = vm2(f"{page(vm2, '/large')} | cksum")
    assert served == laptop("cksum <shop/large")
    assert "release 1 is serving" in laptop(f"podling deploy shop {REMOTE}")
