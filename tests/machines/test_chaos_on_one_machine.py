"""The links of nodes on the loopback network, broken by an ordinary user."""

import json
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from tests import manifests
from tests.machines import link_probes, webhook_pod
from tests.machines.lan import USER, Lan, Machine, until
from tests.machines.pod_traffic import deploy
from tests.proxy.ingress.objects import ingress
from tests.waiting import eventually

pytestmark = [pytest.mark.release, pytest.mark.e2e]

ECHO = """
import socketserver
class Echo(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            self.wfile.write(line)
socketserver.ThreadingTCPServer(("", 7000), Echo).serve_forever()
"""


pod = partial(
    manifests.pod,
    labels=manifests.app_label,
    container_name="c",
    image="python",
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
    machine.apply(pod("echo", nodeName="node-1", command=["python", "-c", ECHO]))
    machine("podling kubectl expose pod echo --port 7000")
    machine("podling kubectl wait --for=condition=Ready pod/echo --timeout=60s")
    found = json.loads(machine("podling kubectl get pod/echo service/echo -o json"))["items"]
    at = {"pod": found[0]["status"]["podIP"], "service": found[1]["spec"]["clusterIP"]}
    machine.apply(
        *(
            pod(name, nodeName=node, command=["python", "-c", link_probes.CALLER, at[what]])
            for name, (node, what) in callers.items()
        )
    )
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


@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_on_loopback_the_proxies_obey_and_the_command_names_the_rest(lan: Lan, tmp_path) -> None:
    machine, near = lan[1], link_probes.Prober(lan[1], "near")
    machine("podling up --replicas 1 --nodes 2 --timings upstream")
    *hook, configuration = webhook_pod.objects(tmp_path)
    configuration["webhooks"][0]["timeoutSeconds"] = 2
    machine.apply(*hook, configuration, ingress("far", "far.test/ far"))
    machine.apply(link_probes.service("far", "far", 30001), link_probes.service("meshed", "far"))
    machine("podling kubectl annotate service meshed mesh.podling.io/enabled=true")
    deploy(
        machine, link_probes.probed_pod("near", "node-1"), link_probes.probed_pod("far", "node-2")
    )
    path = "{.status.loadBalancer.ingress[0].ip}"
    entrance = until(machine, f"podling kubectl get ingress far -o jsonpath='{path}'", "127.")
    node = machine("podling kubectl get pod far -o jsonpath={.status.hostIP}")
    ways = [f"http:{entrance}:80", "http:meshed:80", "udp:far:7000", f"tcp:{node}:30001"]
    near.reaches(*ways)
    said = machine("podling chaos delay pod/far --by 300ms")
    assert "traffic to pod addresses" in said and "podling up --network" in said
    near.reaches(*ways, at_least=0.59, below=0.89)
    machine("podling chaos cut pod/far")
    near.hears_nothing(*ways)
    create = "! podling kubectl create quota a --dry-run=server"
    until(machine, create, "not today")
    machine("podling chaos cut replica-1 pod/hook")
    assert "deadline exceeded" in machine(create)
    machine("podling chaos heal")
    near.reaches(*ways)
