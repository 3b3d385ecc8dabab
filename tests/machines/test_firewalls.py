"""A firewall in the pods' way is noticed, and the printed remedy works at the first try."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.e2e.echo_pods import CLIENT, SERVER, echo_pod, service
from tests.machines import firewalls
from tests.machines.firewalls import follow, needs_packages
from tests.machines.lan import Lan, Machine, until
from tests.machines.pod_traffic import deploy, in_pod, python, serve, wait_for_answer

UP = "podling up --replicas 1 --nodes 1 --timings upstream"


def assert_pods_work(machine: Machine, outside: Machine) -> None:
    serve(outside, python(SERVER, "80", ""))
    pod = echo_pod("a", "node-1", 80)
    pod["spec"]["containers"][0]["image"] = "python"  # A strict cluster runs no unknown image.
    pods = deploy(machine, pod, service("a", 80))
    wait_for_answer(machine, pods["a"], 80, "a ")
    answers = in_pod(machine, "a", CLIENT, "a:80", f"{outside.address}:80")
    assert [each.split()[0] for each in answers] == ["a", "a", outside.name, outside.name]
    machine.wait_until_well()


def doctor(machine: Machine, prefix: str = "") -> dict[str, dict]:
    printed = machine(f"{prefix} podling doctor --image localhost:1/none -o json")
    return {each["check"]: each for each in json.loads(printed)["checks"]}


@pytest.mark.release
def test_status_and_doctor_notice_a_later_firewall(lan: Lan) -> None:
    machine = lan[1]
    machine(UP)
    machine("iptables -A INPUT -i lo -j ACCEPT && iptables -P INPUT DROP")
    firewalls.like_docker(machine)
    rules = machine("iptables -S")

    checked = machine.run("podling status --check")
    assert checked.returncode == 1
    assert "a reboot loses" in checked.stdout
    found = doctor(machine)
    assert not found["network"]["ok"] and not found["DNS"]["ok"]
    assert found["network"]["remedy"] in checked.stdout
    assert machine("iptables -S") == rules

    follow(machine, checked.stdout)
    assert_pods_work(machine, lan[2])


@pytest.mark.release
def test_there_is_no_false_alarm(lan: Lan) -> None:
    machine = lan[1]
    machine(f"{UP} --nodes 2")
    machine.wait_until_well()
    with ThreadPoolExecutor() as pool:
        assert not any(pool.map(lambda _: machine.status()["problems"], range(4)))
    assert doctor(machine)["network"]["ok"]

    powerless = "setpriv --bounding-set=-all"
    assert "not checked" in machine(f"{powerless} podling status --check")
    assert json.loads(machine(f"{powerless} podling status -o json"))["not_checked"]
    assert "not checked" in doctor(machine, powerless)["network"]["summary"]

    machine("podling chaos cut node-1")
    assert "firewall" not in machine("podling status")
    machine("ip link delete $(ip -br link | grep -o '^podling[0-9-]*')")
    assert any("link is gone" in each for each in machine.status()["problems"])
    machine("podling down")
    assert "firewall" not in machine("podling status")
    assert "not checked" in doctor(machine)["network"]["summary"]
    assert "podling" not in machine("ip link")


@pytest.mark.release
@needs_packages
@pytest.mark.parametrize(
    ("names", "lasts"),
    [
        ("ufw_in_both_directions like_docker", True),
        ("firewalld", True),
        ("firewalld ufw", True),
        ("firewalld like_docker nftables", False),
    ],
)
def test_the_remedy_is_whole_and_says_whether_it_lasts(lan: Lan, names: str, lasts: bool) -> None:
    machine = lan[1]

    def start_firewalls() -> None:
        firewalls.install(machine)
        for name in names.split():
            getattr(firewalls, name)(machine)

    start_firewalls()
    refusal = machine.refuses(f"{UP} --strict")
    assert "gives up" in refusal
    assert ("a reboot loses" not in refusal) == lasts
    follow(machine, refusal)
    machine(f"{UP} --strict")
    machine.wait_until_well()

    machine.power_off()
    machine.boot()
    start_firewalls()
    assert ("firewall" not in machine("podling up")) == lasts
    if not lasts:
        advice = machine("podling status")
        assert "firewall-cmd" not in advice
        follow(machine, advice)
    assert_pods_work(machine, lan[2])


@pytest.mark.release
@needs_packages
@pytest.mark.parametrize(
    ("name", "admit"),
    [("ufw", "ufw allow from "), ("firewalld", "firewall-cmd --zone=trusted --add-source=")],
    ids=["ufw", "firewalld"],
)
def test_the_firewall_of_another_machine_is_named_once(lan: Lan, name: str, admit: str) -> None:
    firewalls.install(lan[2])
    one, two = lan.cluster("node")
    pods = deploy(one, echo_pod("a", "node-vm1", 80), echo_pod("b", "node-vm2", 80))
    getattr(firewalls, name)(two)
    two(admit + one.address)
    advice = until(one, "podling status", "on vm2, the machine's firewall")
    assert "iptables" not in advice
    assert two("podling status").count("the machine's firewall") == 1
    follow(two, advice)
    one.wait_until_well()
    assert in_pod(one, "b", CLIENT, f"{pods['a']}:80") == [f"a {pods['b']}"] * 2
    wait_for_answer(two, pods["a"], 80, "a ")
