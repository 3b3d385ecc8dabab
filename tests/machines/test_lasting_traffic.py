"""Traffic outlives the node process: in an upgrade, and in a restart without the API."""

import contextlib
import gzip
import shlex
import socket
import sys
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import dns.message
import dns.query
import pytest

from podling.cluster.state import cluster_file
from podling.traffic.ports.low_ports import HIGH_PORT_OFFSET
from tests.e2e.echo_pods import ask, echo_pod, service
from tests.e2e.web_pods import web
from tests.machines.lan import USER, Lan
from tests.machines.pod_traffic import deploy, wait_for_answer, wait_for_page
from tests.machines.stories import shop
from tests.machines.stories.customers import SITE, Customers
from tests.proxy.ingress.objects import ingress
from tests.proxy.policy.objects import named, policy
from tests.waiting import eventually

REQUEST = b"GET / HTTP/1.0\r\nHost: shop\r\n\r\n"
HOST_PORT = 8081
NODE_PORT = "podling kubectl get service %s -o jsonpath='{.spec.ports[0].nodePort}'"
RESTART = """
import os, signal, sys
from pathlib import Path
from podling.cluster.layout import Layout
from podling.launcher.cluster_processes import ClusterProcesses
from podling.launcher.forking.fork_client import ForkClient
layout, name = Layout.at(Path(".podling")), sys.argv[1]
os.kill(ClusterProcesses(layout).pid(name), signal.SIGKILL)
ClusterProcesses(layout).stop([name])
ForkClient(layout).start(name)
"""


def status(connection):
    connection.sendall(REQUEST)
    with connection.makefile("rb") as response:
        return response.read()[9:12].decode()


def call_steadily(address, done):
    """Return how often each outcome was seen, and the seconds of the slowest request."""
    outcomes, slowest = Counter(), 0.0
    while not done.wait(0.05):
        began = time.perf_counter()
        try:
            with socket.create_connection(address, 60) as connection:
                outcomes[status(connection)] += 1
        except OSError as error:
            outcomes[type(error).__name__] += 1
        slowest = max(slowest, time.perf_counter() - began)
    return outcomes, slowest


def serve_shop(lan, machines):
    """Return the ports of the NodePort and the Ingress. Their only pod is on vm2."""
    one, http = lan[1], 80 + HIGH_PORT_OFFSET * bool(lan.user)
    objects = web(nodeName="node-vm2")
    (container,) = objects[0]["spec"]["template"]["spec"]["containers"]
    container["ports"] = [{"containerPort": 80, "hostPort": HOST_PORT}]
    one.apply(*objects, ingress("web", "shop/ web"))
    one("""podling kubectl patch service web -p '{"spec": {"type": "NodePort"}}'""")
    for machine in machines:
        wait_for_page(lan[9], machine.address, http)
    return int(one(NODE_PORT % "web")), http


@pytest.mark.release
@pytest.mark.parametrize("lan", [0, USER], indirect=True)
def test_a_rolling_upgrade_refuses_no_connection(lan: Lan) -> None:
    """Run it with -s to see the figures."""
    machines, done = lan.cluster("both", "both"), threading.Event()
    targets = [(one.address, port) for port in serve_shop(lan, machines) for one in machines]
    with ThreadPoolExecutor(len(targets)) as pool:
        calls = [pool.submit(lan[9].call, call_steadily, target, done) for target in targets]
        try:
            for machine in machines:
                machine.wait_until_well()
                machine("podling upgrade")
        finally:
            done.set()
    results = [call.result() for call in calls]
    print(*zip(targets, results, strict=True), sep="\n")  # noqa: T201
    assert not any(outcomes["ConnectionRefusedError"] for outcomes, _ in results)
    assert all(outcomes.keys() == {"200"} for outcomes, _ in results[:3])
    assert all(outcomes["200"] for outcomes, _ in results)


@pytest.mark.release
@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_a_rolling_upgrade_cuts_no_request_that_calls_a_further_service(lan: Lan) -> None:
    machines = lan.cluster("both", "both")
    shop.create_folder(lan[1], "for sale")
    lan[1]("podling deploy shop --scale web=3")
    customers = Customers(machines, SITE)
    with customers.ordering():
        for machine in machines:
            machine.wait_until_well()
            machine("podling upgrade")
            customers.check_all_are_served()
    customers.check_all_orders_are_stored()


@pytest.mark.release
@pytest.mark.parametrize("lan", [0, USER], indirect=True)
def test_a_node_serves_in_an_upgrade_and_without_the_api(lan: Lan) -> None:
    one, two = lan.cluster("node")
    allowed = {"from": [{"ipBlock": {"cidr": f"{lan[9].address}/32"}}]}
    guarded = policy("far", named("far"), ingress=[allowed])
    deploy(one, guarded, echo_pod("far", "node-vm1", 8080), service("far", 8080, type="NodePort"))
    far = int(one(NODE_PORT % "far"))
    node_port, http = serve_shop(lan, [two])
    check_upgrade(lan, (two.address, node_port))
    wait_for_answer(lan[9], two.address, far, "far ")
    wait_for_record(
        two, b'"pods":', b'"ingresses":', b'"ingressclasses":', b"hollow)", b'"namespaces":'
    )

    one("podling chaos kill replica-vm1")
    two(shlex.join([sys.executable, "-c", RESTART, "node-vm2"]))

    wait_for_answer(lan[9], two.address, far, "far ")
    assert lan[8].call(ask, two.address, far).endswith("Error")
    wait_for_page(lan[9], two.address, http)
    cluster = cluster_file.load(two.layout.cluster_file)
    query = dns.message.make_query("far.default.svc.cluster.local", "A")
    server = cluster.machine_dns_address
    found = two.call(dns.query.udp, query, server, 30, cluster.nodes[0].dns_port)
    assert two.call(ask, found.answer[0][0].address, 8080).startswith("far ")
    assert "using the recorded services" in two.layout.log("node-vm2").read_text()


def check_upgrade(lan, address):
    """A connection that is open when the drain begins is served, and so is every new one."""
    done, log = threading.Event(), lan[2].layout.log("node-vm2")
    with ThreadPoolExecutor(3) as pool:
        targets = address, (lan[2].address, HOST_PORT)
        calls = [pool.submit(lan[9].call, call_steadily, target, done) for target in targets]
        try:
            with lan[9].call(socket.create_connection, address, 60) as early:
                upgrade = pool.submit(lan[2], "podling upgrade")
                eventually(lambda: "connections to finish" in log.read_text(), 120, log.read_text)
                assert status(early) == "200"
            upgrade.result()
        finally:
            done.set()
    assert [set(call.result()[0]) for call in calls] == [{"200"}] * 2


def wait_for_record(machine, *parts):
    def content():
        with contextlib.suppress(FileNotFoundError):
            return gzip.decompress(machine.layout.last_view(f"node-{machine.name}").read_bytes())
        return b""

    eventually(lambda: all(part in content() for part in parts), 60, content)
