"""After a failover, connections to the former pod fail at once, although its machine is silent."""

import json
from functools import partial

import pytest

from tests import manifests
from tests.machines.lan import USER, until
from tests.machines.pod_traffic import deploy

pytestmark = pytest.mark.release

SERVER = """
import socket, sys
server, held = socket.create_server(("", 7000)), []
while True:
    held.append(server.accept()[0])
    held[-1].sendall(sys.argv[1].encode())
"""
CLIENT = """
import socket, sys, threading, time
def follow(host):
    while True:
        try:
            with socket.create_connection((host, 7000)) as own:
                while data := own.recv(10):
                    sys.stdout.write(f"{host} greeted by {data.decode()}\\n")
            sys.stdout.write(f"{host} ended cleanly\\n")
        except OSError as error:
            sys.stdout.write(f"{host} failed\\n")
        time.sleep(0.1)
for host in sys.argv[1:]:
    threading.Thread(target=follow, args=[host]).start()
"""
pod = partial(manifests.pod, container_name="c", image="python", labels={})


def service(name, **spec):
    spec = {"selector": {"app": "db"}, "ports": [{"port": 7000}], **spec}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}


def server(name, node, **labels):
    return pod(name, labels=labels, nodeName=node, command=["python", "-c", SERVER, name])


@pytest.mark.parametrize(
    ("lan", "options"),
    [(USER, ""), (0, ""), (0, "--endpoint-failover false")],
    ids=["loopback", "private", "kernel"],
    indirect=["lan"],
)
def test_clients_of_a_fenced_pod_reach_its_successor(lan, options):
    one, two = lan.cluster("node", options=options)
    addresses = deploy(
        one,
        server("old", "node-vm2", app="db"),
        server("new", "node-vm1"),
        service("balanced"),
        service("headless", clusterIP="None"),
    )
    command = ["python", "-uc", CLIENT, "balanced", "headless"]
    deploy(one, pod("client", nodeName="node-vm1", command=command))
    logs = "podling kubectl logs client"
    for host in ("balanced", "headless"):
        until(one, logs, f"{host} greeted by old")
    one("podling kubectl label pod old app-")
    one("podling kubectl label pod new app=db")
    until(one, "podling kubectl get endpointslices", addresses["new"])
    assert "by new" not in one(logs)  # A pod that merely leaves its Service keeps its connections.

    fence = json.dumps(f"podling.io/fenced={addresses['old']} 2")
    two.power_off()
    # The link between machines would end by itself after 8 seconds.
    seen = one(
        f"podling kubectl annotate service balanced headless {fence}; "
        f"timeout 4 {logs} --follow | grep -m2 'by new'"
    )
    assert "balanced greeted by new" in seen and "headless greeted by new" in seen, one(logs)
    assert "ended cleanly" not in one(logs)
