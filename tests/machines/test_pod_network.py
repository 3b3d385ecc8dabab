"""Pods reach pods of other machines, and the outside reaches Services."""

from functools import partial

import pytest

from tests.e2e.echo_pods import CLIENT, ask, echo_pod, service
from tests.machines.lan import USER, Lan, Machine
from tests.machines.pod_traffic import BULK, LIKE_A_CLOUD, MIRROR, deploy, in_pod, wait_for_answer
from tests.waiting import eventually


@pytest.mark.ci_root(only=["vxlan"])
@pytest.mark.parametrize(
    ("lan", "way", "flags"),
    [
        pytest.param(0, "dev eth0", "", id="routes"),
        pytest.param(0, "dev eth0", "--endpoint-failover=false", id="kernel"),
        pytest.param(0, "dev podling", "", id="vxlan"),
        pytest.param(USER, "dev lo", "", id="link"),
    ],
    indirect=["lan"],
)
def test_pods_reach_pods_and_services_on_other_machines(lan: Lan, way: str, flags: str) -> None:
    if way == "dev podling":
        lan[2].root(LIKE_A_CLOUD)
    state = "ip -br link; ip -4 route show table all"
    before = lan[2].root(state)
    one, two = lan.cluster("node", options=flags)
    b = echo_pod("b", "node-vm2", 80)
    b["spec"]["containers"].append(
        {"name": "m", "image": "python", "command": ["python3", "-Sc", MIRROR]}
    )
    pods = deploy(one, echo_pod("a", "node-vm1", 80), b, service("b", 80))
    eventually(
        lambda: way in one.root(f"ip route get {pods['b']} || true"), 60, lambda: one.root(state)
    )
    for caller, called in ("ab", "ba"):
        assert in_pod(one, caller, CLIENT, f"{pods[called]}:80") == [f"{called} {pods[caller]}"] * 2
    assert in_pod(one, "a", CLIENT, "b:80") == [f"b {pods['a']}"] * 2
    assert in_pod(one, "a", BULK, pods["b"]) == ["True"]
    assert one.call(ask, pods["b"], 5555) == "ConnectionRefusedError"
    for holder in two.layout.root.glob("run/network/[0-9]*"):  # a crash of all that hold it
        two.run(f"kill -KILL {holder.name}")
    eventually(lambda: two.root(state) == before, 60, lambda: two.root(state))


@pytest.mark.release
def test_the_outside_reaches_services_also_when_a_machine_is_lost(lan: Lan) -> None:
    one, two = lan.cluster("node", options="--load-balancer-pool 192.168.77.240/28")
    outside, shared, own = lan[9], "192.168.77.242", "192.168.77.250"
    deploy(
        one,
        echo_pod("a", "node-vm1", 80),
        echo_pod("b", "node-vm2", 80, 8080),
        service("a", 80, type="LoadBalancer", loadBalancerIP=shared, externalIPs=[two.address]),
        service("b", 80, type="LoadBalancer", loadBalancerIP=own, externalTrafficPolicy="Local"),
    )
    node_port = int(one("podling kubectl get service a -o jsonpath='{.spec.ports[0].nodePort}'"))
    for way_in in (
        (one.address, node_port),
        (two.address, node_port),
        (two.address, 80),
        (shared, 80),
    ):
        wait_for_answer(outside, *way_in, "a ")
    for way_in in ((own, 80), (two.address, 8080)):
        wait_for_answer(outside, *way_in, f"b {outside.address}")
    local_port = int(one("podling kubectl get service b -o jsonpath='{.spec.ports[0].nodePort}'"))
    wait_for_answer(one, one.address, local_port, "b ")
    assert outside.call(ask, one.address, local_port) == "TimeoutError"
    assert outside.call(ask, one.address, 53) == "ConnectionRefusedError", "no open resolver"
    assert [shared in each.root("ip route show table local") for each in (one, two)] == [
        False,
        True,
    ]
    two.power_off()
    wait_for_answer(outside, shared, 80, "a ")


@pytest.mark.release
@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_without_root_node_ports_work_and_events_say_what_does_not(lan: Lan) -> None:
    one, two = lan.cluster("node", options="--load-balancer-pool 192.168.77.240/28")
    local = service("local", 80, type="NodePort", externalTrafficPolicy="Local")
    local["spec"]["selector"] = {"name": "a"}
    deploy(one, echo_pod("a", "node-vm1", 80), service("a", 80, type="LoadBalancer"), local)
    for name, machine in (("a", one), ("a", two), ("local", one)):
        port = one(f"podling kubectl get service {name} -o jsonpath='{{.spec.ports[0].nodePort}}'")
        wait_for_answer(lan[9], machine.address, int(port), "a ")
    events = partial(one, "podling kubectl get events")
    reasons = "AnnounceFailed", "SourceAddressNotPreserved"
    eventually(lambda: all(map(events().count, reasons)), 60, events)


@pytest.mark.release
@pytest.mark.parametrize("network", ["auto", "loopback"])
def test_on_each_side_of_a_cut_a_service_answers_from_what_is_there(lan: Lan, network: str) -> None:
    one, two = lan.cluster("node", options=f"--network {network}")
    both = service("both", 80, selector={"app": "echo"})
    deploy(one, echo_pod("a", "node-vm1", 80), echo_pod("b", "node-vm2", 80), both)
    address = one("podling kubectl get service both -o jsonpath='{.spec.clusterIP}'")

    def wait_for_pods(machine: Machine, names: str) -> None:
        def answering() -> set[str]:
            return {machine.call(ask, address, 80).partition(" ")[0] for _ in range(4)}

        eventually(lambda: answering() == set(names), 60, lambda: f"{names}: {answering()}")

    wait_for_pods(two, "ab")
    one("podling chaos cut vm2")
    wait_for_pods(one, "a")
    wait_for_pods(two, "b")
    assert one("podling chaos list") == "cut between vm1 and vm2\n"
    one("podling chaos delay vm2 --for 1s")
    eventually(lambda: "no fault" in one("podling chaos list"), 60, lambda: "the delay to end")
    wait_for_pods(one, "ab")


@pytest.mark.release
@pytest.mark.timeout(600)
@pytest.mark.parametrize("lan", [0, USER], ids=["root", "user"], indirect=True)
def test_the_network_of_two_machines_conforms(lan: Lan) -> None:
    one, _ = lan.cluster("node")
    one("podling conformance --needs N --patience 2 --workers 3 -- --tb=short")
