"""A site that writes to a volume fails no request in a release, a move or a drain."""

import http.client
import os
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.machines.lan import USER, until

pytestmark = [pytest.mark.release, pytest.mark.parametrize("lan", [USER], indirect=True)]

COMPOSE = """
services:
  web:
    image: python
    environment: {A: a}
    command: [python, -c, "%s"]
    ports: ["8000:8000"]
    volumes: [data:/data]
volumes: {data: }
"""
SERVER = r"""
import http.server, signal, threading, time
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
time.sleep(1)
server = http.server.HTTPServer(('', 8000), Handler)
signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=server.shutdown).start())
server.serve_forever(0.01)
""".replace("\n", r"\n")


def visit(address, seconds=60):
    connection = http.client.HTTPConnection(address, 10080, timeout=seconds)
    try:
        connection.request("GET", "/", headers={"Host": "shop.localhost"})
        with connection.getresponse() as response:
            return response.status, response.read().decode()
    finally:
        connection.close()


def visit_steadily(address, done):
    outcomes = Counter()
    while not done.wait(0.02):
        outcomes[visit(address)] += 1
    return outcomes


def test_no_request_fails_while_a_pod_with_a_volume_is_replaced(lan):
    one, two = machines = lan.cluster("node")
    (folder := one.home / "shop").mkdir()
    os.chown(folder, USER, USER)
    (folder / "compose.yaml").write_text(COMPOSE % SERVER)
    one("podling deploy shop")
    for machine in machines:
        until(machine, f"curl -fH 'Host: shop.localhost' {machine.address}:10080")
    first = one("podling kubectl -n shop get pods -o jsonpath={..nodeName}")
    (other,) = {"node-vm1", "node-vm2"} - {first}
    for command in (
        "project env shop A=b",
        "project rollback shop",
        f"volume move shop/data {other}",
        f"kubectl drain {other} --ignore-daemonsets",
    ):
        done = threading.Event()
        with ThreadPoolExecutor(2) as pool:
            runs = [pool.submit(it.call, visit_steadily, it.address, done) for it in machines]
            try:
                one(f"podling {command}")
                one("podling kubectl -n shop rollout status deployment/web")
            finally:
                done.set()
        outcomes = sum((run.result() for run in runs), Counter())
        print(command, outcomes)  # noqa: T201
        assert outcomes.keys() == {(200, "")}, command

    one("podling kubectl -n shop scale deployment/web --replicas 0")
    until(one, "podling kubectl -n shop get pods", "No resources")
    assert two.call(visit, two.address, 5) == (503, "the backend has no ready endpoint\n")
