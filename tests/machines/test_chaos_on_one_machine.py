"""The links of nodes on one machine, broken by an ordinary user and by root."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests import manifests
from tests.machines.lan import USER, Lan, Machine
from tests.waiting import eventually

pytestmark = [pytest.mark.e2e, pytest.mark.slow]

ECHO = """
import socketserver
class Echo(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            self.wfile.write(line)
socketserver.ThreadingTCPServer(("", 7000), Echo).serve_forever()
"""
#: Prints the number of each echo over its one connection, and when it waits for one in vain.
CALLER = """
import itertools, select, socket, sys, time
while (server := socket.socket()).connect_ex((sys.argv[1], 7000)):
    time.sleep(0.1)
for number in itertools.count():
    server.send(b"hello\\n")
    while not select.select([server], [], [], 0.5)[0]:
        print("silence", flush=True)
    assert server.recv(100)
    print("echo", number, flush=True)
    time.sleep(0.1)
"""


def pod(name: str, node: str, *program: str) -> object:
    container = {"name": "c", "image": "python", "command": ["python", "-c", *program]}
    return manifests.pod(
        name,
        container,
        metadata={"labels": {"app": name}},
        nodeName=node,
        tolerations=[{"operator": "Exists"}],
        restartPolicy="Never",
        terminationGracePeriodSeconds=0,
    )


def wait_for_line(machine: Machine, name: str, word: str) -> None:
    def last() -> str:
        return machine.run(f"podling kubectl logs {name} --tail=1").stdout

    eventually(lambda: last().startswith(word), 60, lambda: f"{word} from {name}, not {last()}")


def start(machine: Machine, callers: dict[str, tuple[str, str]]) -> None:
    """Start an echo server on node-1, and each caller on its node, calling `pod` or `service`."""
    machine("podling up --replicas 1 --nodes 2")
    machine.apply(pod("echo", "node-1", ECHO))
    machine("podling kubectl expose pod echo --port 7000")
    machine("podling kubectl wait --for=condition=Ready pod/echo --timeout=60s")
    found = json.loads(machine("podling kubectl get pod/echo service/echo -o json"))["items"]
    at = {"pod": found[0]["status"]["podIP"], "service": found[1]["spec"]["clusterIP"]}
    machine.apply(*(pod(name, node, CALLER, at[what]) for name, (node, what) in callers.items()))
    for name in callers:
        wait_for_line(machine, name, "echo")


@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_an_ordinary_user_cuts_the_open_connections_of_a_node(lan: Lan) -> None:
    machine = lan[1]
    start(machine, {"far": ("node-2", "service"), "near": ("node-1", "service")})
    machine("podling chaos cut node-1 node-2")
    wait_for_line(machine, "far", "silence")
    wait_for_line(machine, "near", "echo")
    machine("podling chaos delay node-1 node-2 --by 400ms")
    wait_for_line(machine, "far", "echo")
    wait_for_line(machine, "far", "silence")
    machine("podling chaos heal")
    wait_for_line(machine, "far", "echo")

    def ready() -> list[str]:
        return [node["ready"] for node in machine.status()["nodes"]]

    machine("podling chaos cut node-2 replica-1")
    with ThreadPoolExecutor() as pool:
        asked = pool.map(
            machine.run, ("podling kubectl logs far", "podling kubectl exec far -- id")
        )
        assert all("did not answer" in each.stdout for each in asked)
    eventually(lambda: ready() == ["True", "Unknown"], 60, lambda: f"a lost node: {ready()}")
    machine("podling chaos heal node-2")
    machine.wait_until_well()
    wait_for_line(machine, "far", "echo")


def test_root_also_cuts_connections_to_pod_addresses(lan: Lan) -> None:
    machine = lan[1]
    start(machine, {"far": ("node-2", "pod"), "near": ("node-1", "pod")})
    assert "not affected" not in machine("podling chaos cut node-1 node-2")
    wait_for_line(machine, "far", "silence")
    wait_for_line(machine, "near", "echo")
    machine("podling chaos heal")
    wait_for_line(machine, "far", "echo")
