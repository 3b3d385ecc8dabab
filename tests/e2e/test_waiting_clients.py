"""Clients of a machine's only node wait through its restart and through an upgrade."""

import json
import signal
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import dns.message
import dns.query
import pytest

from podling.launcher.chaos.signals import send
from podling.traffic.ports.low_ports import shifted_port
from tests.e2e import web_pods
from tests.e2e.shell import SMALL, Shell, pid
from tests.podling.launcher.stand_ins import EARLIER
from tests.waiting import eventually

pytestmark = pytest.mark.e2e

HOST_PORT = 8123


def is_refused(address):
    try:
        socket.create_connection(address, 30).close()
    except ConnectionRefusedError:
        return True
    except ConnectionResetError:
        pass
    return False


def ask_dns(address):
    """Send a query over UDP and TCP, and return what waits for the answers."""
    query = dns.message.make_query("web.default.svc.cluster.local", "A")
    udp, tcp = socket.socket(type=socket.SOCK_DGRAM), socket.create_connection(address, 60)
    udp.settimeout(60)
    udp.connect(address)
    udp.send(query.to_wire())
    tcp.sendall(query.to_wire(prepend_length=True))

    def finish():
        with udp, tcp:
            assert query.is_response(dns.message.from_wire(udp.recv(512)))
            assert query.is_response(dns.query.receive_tcp(tcp)[0])

    return finish


def ask_web(address):
    client = socket.create_connection(address, 60)
    client.sendall(b"GET / HTTP/1.0\r\n\r\n")

    def finish():
        with client, client.makefile("rb") as answer:
            assert b" 200 " in answer.readline()

    return finish


@pytest.mark.ci
def test_clients_wait_for_a_node_process_but_not_for_a_dead_node(podling: Shell, tmp_path):
    podling("up", *SMALL, "--timings=upstream")  # The Node must stay Ready on a busy machine.
    deployment, service = web_pods.web(terminationGracePeriodSeconds=0)
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    container["ports"] = [{"containerPort": 80, "hostPort": HOST_PORT}]
    service["spec"] |= {"type": "NodePort", "ports": [{"port": 8080, "targetPort": 80}]}
    objects = {"apiVersion": "v1", "kind": "List", "items": [deployment, service]}
    (tmp_path / "web.json").write_text(json.dumps(objects))
    podling("kubectl", "apply", "-f", str(tmp_path / "web.json"))
    podling("kubectl", "rollout", "status", "deployment/web", "--timeout=90s")
    found = json.loads(podling("kubectl", "get", "service/web", "node/node-1", "-ojson"))["items"]
    spec, node = found[0]["spec"], found[1]["status"]["addresses"][0]["address"]
    shared = [(spec["clusterIP"], 8080), (node, spec["ports"][0]["nodePort"])]
    webs, names = [*shared, (node, HOST_PORT)], (node, shifted_port(node, 53))
    eventually(lambda: not any(map(is_refused, webs)), 60, lambda: "the Service to open")

    podling("chaos", "kill", "node-1-process")
    waiting = [*map(ask_web, webs), ask_dns(names)]
    podling("up")
    for finish in waiting:
        finish()

    for name in ("forkserver", "node-1"):
        version = podling.root / "run" / f"{name}.version"
        number, _, protocol = version.read_text().split()
        version.write_text(f"{number} {EARLIER} {protocol}")
    old = pid(podling, "node-1")
    with ThreadPoolExecutor() as pool:
        upgraded, done, waiting = pool.submit(podling, "upgrade"), threading.Event(), []
        upgraded.add_done_callback(lambda _: done.set())
        while not done.wait(0.1):
            send([old], signal.SIGCONT)  # The node then reports, which undoes the steering.
            waiting += map(ask_web, shared)
            assert not any(map(is_refused, [*webs, names]))
    assert "restarting it" in upgraded.result()
    for finish in waiting:
        finish()

    podling("chaos", "kill", "node-1")
    assert all(map(is_refused, [*webs, names]))


@pytest.mark.release
def test_a_late_verdict_on_the_absent_node_refuses_no_client(podling: Shell, tmp_path):
    podling("up", *SMALL, "--timings=upstream")
    deployment, service = web_pods.web(terminationGracePeriodSeconds=0)
    deployment["spec"]["replicas"] = 1
    service["spec"]["ports"] = [{"port": 8080, "targetPort": 80}]
    objects = {"apiVersion": "v1", "kind": "List", "items": [deployment, service]}
    (tmp_path / "web.json").write_text(json.dumps(objects))
    podling("kubectl", "apply", "-f", str(tmp_path / "web.json"))
    podling("kubectl", "rollout", "status", "deployment/web", "--timeout=90s")
    pod = podling("kubectl", "get", "pods", "-oname").strip()
    web = podling("kubectl", "get", "service/web", "-ojsonpath={.spec.clusterIP}"), 8080
    eventually(lambda: not is_refused(web), 60, lambda: "the Service to open")
    podling("chaos", "kill", "node-1-process")
    podling("up")

    def mark_as_the_node_controller_does():
        mark = json.dumps({"status": {"conditions": [{"type": "Ready", "status": "False"}]}})
        for _ in range(3):
            podling("kubectl", "patch", pod, "--subresource=status", "-p", mark)
            podling("kubectl", "wait", pod, "--for=condition=Ready", "--timeout=60s")

    with ThreadPoolExecutor() as pool:
        marking, done = pool.submit(mark_as_the_node_controller_does), threading.Event()
        marking.add_done_callback(lambda _: done.set())
        while not done.wait(0.005):
            assert not is_refused(web)
    marking.result()
