"""Faults of links in a private network, where they act on all traffic."""

import json
import shutil
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.machines import webhook_pod
from tests.machines.lan import ROOTLESS, Lan, Machine, skip_without_private_network, until
from tests.machines.link_probes import SILENCE, Prober, both, caller, probed_pod, service
from tests.machines.pod_traffic import deploy
from tests.proxy.ingress.objects import ingress
from tests.waiting import eventually

MODES = {"root": (0, ""), "rootless": (ROOTLESS, ""), "kernel": (0, "--endpoint-failover=false")}
NODE_1, NODE_2, NODE_3 = (f"10.44.254.{number}" for number in (1, 2, 3))
NODE_PORT, LOCAL_PORT, HOST_PORT = 30001, 30002, 7001
EXAMPLE = Path(__file__).resolve().parents[2] / "examples" / "queue-scaling"
METRIC = "/apis/external.metrics.k8s.io/v1beta1/namespaces/queue/queue_length"
SANDBOXED = {
    "apiVersion": "node.k8s.io/v1",
    "kind": "RuntimeClass",
    "metadata": {"name": "sandboxed"},
    "handler": "sandboxed",
}
BULK = """
import socket, threading
with socket.create_connection(("far", 7000), 60) as peer:
    sent = bytes(range(256)) * 32_000
    threading.Thread(target=peer.sendall, args=(sent,)).start()
    assert peer.makefile("rb").read(len(sent)) == sent
"""


class Scene:
    """Each kind of pod on node-1 and on node-2, and the ways from the first to the second."""

    def __init__(self, machine: Machine, flags: str) -> None:
        self.machine = machine
        machine(
            f"podling up --network 10.44.0.0/16 --replicas 1 --nodes 3 --timings upstream {flags}"
        )
        pods = [probed_pod("beside", "node-1"), probed_pod("third", "node-3")]
        for name, node in ("near", "node-1"), ("far", "node-2"):
            pods.append(probed_pod(name, node, HOST_PORT))
            pods.append(probed_pod(f"{name}-plain", node, runtimeClassName="sandboxed"))
            pods.append(probed_pod(f"{name}-host", node, hostNetwork=True))
        self.at = deploy(
            machine,
            SANDBOXED,
            *pods,
            service("far", "far", NODE_PORT),
            service("local", "far", LOCAL_PORT, externalTrafficPolicy="Local"),
            service("headless", "far", clusterIP="None"),
            service("meshed", "far"),
            *(service(name, name) for name in ("far-plain", "far-host", "beside")),
            ingress("far", "far.test/ far"),
        )
        machine("podling kubectl annotate service meshed mesh.podling.io/enabled=true")
        listed = json.loads(machine("podling kubectl get services -o json"))["items"]
        self.ips = {each["metadata"]["name"]: each["spec"]["clusterIP"] for each in listed}
        path = "{.status.loadBalancer.ingress[0].ip}"
        entrance = until(machine, f"podling kubectl get ingress far -o jsonpath='{path}'", "10.")
        self.ingress = f"http:{entrance}:80"
        self.near = Prober(machine, "near")
        self.to_far = [
            *both(self.at["far"]),
            *both(self.ips["far"]),
            *both(NODE_1, NODE_PORT),
            *both(NODE_2, NODE_PORT),
            *both(NODE_2, LOCAL_PORT),
            *both(NODE_2, HOST_PORT),
            f"http:{self.ips['meshed']}:80",
        ]
        shared = [*self.to_far, self.ingress]
        for name in "far-plain", "far-host":
            shared += both(self.at[name]) + both(self.ips[name])
        pings = [f"icmp:{self.at[name]}:0" for name in ("far", "far-plain", "far-host")]
        self.across = {
            self.near: [*shared, *pings, *both("headless")],
            Prober(machine, "near-plain"): shared,
            Prober(machine, "near-host"): shared,
        }
        self.elsewhere = [*both("beside"), *both(self.at["beside"]), *both(self.at["third"])]
        for prober, ways in self.across.items():
            prober.reaches(*ways)

    def chaos(self, line: str) -> str:
        return self.machine(f"podling chaos {line}")

    def wait_until_nothing_is_left(self) -> None:
        until(self.machine, "! pgrep -f 'podling: link-[f]aults'")
        assert self.chaos("list") == "no fault is in force\n"


@pytest.fixture(scope="module", params=MODES)
def shared_scene(request: pytest.FixtureRequest, tmp_path_factory) -> Iterator[Scene]:
    user, flags = MODES[request.param]
    skip_without_private_network(user)
    with closing(Lan(tmp_path_factory.mktemp("lan"), user)) as lan:
        yield Scene(lan[1], flags)


@pytest.fixture
def scene(shared_scene: Scene) -> Iterator[Scene]:
    yield shared_scene
    shared_scene.chaos("heal")


@pytest.mark.release
def test_a_cut_silences_every_way_between_two_nodes_and_no_other(scene: Scene) -> None:
    assert scene.chaos("cut node-1 node-2") == "cut between node-1 and node-2\n"
    for prober, ways in scene.across.items():
        prober.hears_nothing(*ways)
    scene.near.reaches(*scene.elsewhere, *both(NODE_3, NODE_PORT))
    Prober(scene.machine, "third").hears_nothing(*both(NODE_1, NODE_PORT))
    scene.chaos("heal")
    scene.near.reaches(*scene.across[scene.near])
    scene.wait_until_nothing_is_left()


@pytest.mark.ci_root(only=["rootless"])
def test_a_delay_applies_once_on_every_way(scene: Scene) -> None:
    scene.chaos("delay node-1 node-2 --by 300ms")
    for prober, ways in scene.across.items():
        prober.reaches(*ways, at_least=0.59, below=0.89)
    scene.near.reaches(*scene.elsewhere, below=0.29)


@pytest.mark.release
def test_open_connections_wait_for_the_end_of_a_cut(scene: Scene) -> None:
    callers = {"direct": scene.at["far"], "proxied": "far"}
    scene.machine.apply(*(caller(name, "node-1", host) for name, host in callers.items()))
    for command, word in ("list", "echo"), ("cut node-1 node-2", "silence"), ("heal", "echo"):
        scene.chaos(command)
        for name in callers:
            until(scene.machine, f"podling kubectl logs {name} --tail=1", word)


@pytest.mark.release
def test_a_delayed_link_carries_much_data_at_once(scene: Scene) -> None:
    scene.chaos("delay node-1 node-2 --by 100ms")
    scene.near.run(BULK)


@pytest.mark.release
def test_a_one_way_cut_lets_requests_arrive_and_loses_their_responses(scene: Scene) -> None:
    ways = [f"{way}:one-way" for way in scene.to_far if way.startswith("udp")]
    scene.chaos("cut node-2 node-1 --one-way")
    scene.near.hears_nothing(*ways)
    for way in ways:
        until(scene.machine, "podling kubectl logs far", way)


@pytest.mark.release
def test_loss_takes_some_datagrams(scene: Scene) -> None:
    scene.chaos("delay node-1 node-2 --by 0s --loss 15")
    ways = (f"udp:{scene.at['far']}:7000:{number}" for number in range(50))
    assert 0 < list(scene.near.times(*ways).values()).count(SILENCE) < 50


@pytest.mark.release
def test_a_pod_is_an_end_of_a_link(scene: Scene) -> None:
    assert scene.chaos("cut pod/near pod/far") == "cut between pod/near and pod/far\n"
    scene.near.hears_nothing(*scene.to_far, *both(NODE_3, NODE_PORT))
    scene.near.reaches(*both(scene.at["far-plain"]))
    Prober(scene.machine, "beside").reaches(*scene.to_far)
    assert "cut between pod/near and pod/far" in scene.machine("podling status")
    assert scene.chaos("heal -n kube-system pod/far") == "nothing to heal\n"
    assert "healed" in scene.chaos("heal pod/default/far")
    scene.chaos("delay pod/far --by 300ms")
    scene.near.reaches(*scene.to_far, scene.ingress, at_least=0.59, below=0.89)
    assert "name node-2" in scene.machine.refuses("podling chaos cut pod/far-host")
    assert "no pod other/far" in scene.machine.refuses("podling chaos cut -n other pod/far")


@pytest.mark.release
def test_a_cut_off_pod_is_still_probed_and_its_fault_ends_with_it(scene: Scene) -> None:
    machine, brief = scene.machine, probed_pod("brief", "node-1")
    brief["metadata"]["namespace"] = "kube-public"
    machine.apply(brief)
    get = "podling kubectl get -n kube-public pod brief"
    until(machine, get, "1/1")
    address = machine(f"{get} -o jsonpath={{.status.podIP}}")
    assert "pod/kube-public/brief and everybody" in scene.chaos("cut -n kube-public pod/brief")
    scene.chaos("kill -n kube-public pod/brief")
    until(machine, get, "1/1     Running   1")
    scene.near.hears_nothing(*both(address))
    machine("podling kubectl delete -n kube-public pod brief")
    scene.wait_until_nothing_is_left()


@pytest.mark.release
def test_a_fault_ends_by_itself(scene: Scene) -> None:
    scene.chaos("cut node-1 node-2 --for 2s")
    scene.wait_until_nothing_is_left()
    scene.near.reaches(*scene.to_far)


@pytest.mark.release
def test_a_replica_calls_a_webhook_over_its_own_link(scene: Scene, tmp_path: Path) -> None:
    secret, server, entrance, hook = webhook_pod.objects(tmp_path)
    server["spec"]["nodeName"] = "node-2"
    hook["webhooks"][0]["timeoutSeconds"] = 2
    scene.machine.apply(secret, server, entrance, hook)
    create = "! podling kubectl create quota a --dry-run=server"
    until(scene.machine, create, "not today")
    scene.chaos("cut replica-1 node-2")
    assert "deadline exceeded" in scene.machine(create)
    scene.chaos("heal")
    scene.chaos("cut node-2 node-1 node-3")
    until(scene.machine, create, "not today")


@pytest.mark.release
@pytest.mark.skipif(not shutil.which("openssl"), reason="openssl is not installed")
def test_a_replica_calls_an_aggregated_api_over_its_own_link(scene: Scene) -> None:
    ask = f"podling kubectl get --raw {METRIC} --request-timeout=2s"
    scene.machine(f"podling kubectl apply -k {EXAMPLE}")
    until(scene.machine, ask, "value")
    scene.chaos("cut replica-1")
    assert scene.machine.run(ask).returncode
    scene.chaos("heal")
    until(scene.machine, ask, "value")


@pytest.mark.release
def test_a_fault_outlasts_every_process_but_not_down(lan: Lan) -> None:
    machine = lan[1]
    machine("podling up --replicas 1 --nodes 3 --timings upstream")
    ways = both(deploy(machine, probed_pod("near", "node-2"), probed_pod("far", "node-3"))["far"])
    near = Prober(machine, "near")

    def kill(name: str) -> None:
        machine(f"kill -9 {json.loads(machine.layout.lock(name).read_text())['pid']}")

    machine("podling chaos delay node-2 node-3 --by 200ms && podling chaos kill node-1")
    kill("node-3")
    near.reaches(*ways, at_least=0.39)
    kill("link-faults")
    eventually(lambda: "link-faults" in str(machine.status()["problems"]), 30, machine.status)
    machine("podling up")
    near.reaches(*ways, at_least=0.39)
    machine("podling down && ! pgrep -f 'podling: link-[f]aults'")
    assert machine("cat /proc/net/netfilter/nfnetlink_queue") == ""


@pytest.mark.release
def test_a_pod_is_an_end_of_a_link_on_several_machines(lan: Lan) -> None:
    one, two = lan.cluster("both")
    pods = (
        probed_pod("near", "node-vm1"),
        probed_pod("beside", "node-vm1"),
        probed_pod("far", "node-vm2"),
    )
    ways = both(deploy(one, *pods, service("far", "far"))["far"]) + both("far")
    near = Prober(one, "near")
    near.reaches(*ways)
    assert "on the pod's machine" in one.refuses("podling chaos cut pod/far")
    one("podling chaos delay pod/near vm2 --by 300ms")
    near.reaches(*ways, at_least=0.59, below=0.89)
    two("podling chaos cut pod/far pod/near")
    near.hears_nothing(*ways)
    Prober(one, "beside").reaches(*ways, below=0.29)
