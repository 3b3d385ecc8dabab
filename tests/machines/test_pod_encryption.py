"""As root, pod traffic between machines can be encrypted."""

import pytest

from tests.e2e.echo_pods import CLIENT, echo_pod, service
from tests.machines.lan import Lan
from tests.machines.pod_traffic import (
    BULK,
    MIRROR,
    SECRET,
    SENDER,
    capture,
    deploy,
    in_pod,
)
from tests.waiting import eventually


@pytest.mark.release
def test_with_encryption_the_cable_shows_nothing_of_the_pods(lan: Lan) -> None:
    lan[2].root("iptables -A INPUT -p udp --dport 8472 -j DROP")  # It needs no VXLAN port.
    one, two = lan.cluster("node", options="--pod-encryption tls")
    b = echo_pod("b", "node-vm2", 80)
    mirror = {"name": "m", "image": "python", "command": ["python3", "-Sc", MIRROR]}
    b["spec"]["containers"].append(mirror)
    pods = deploy(one, echo_pod("a", "node-vm1", 80), b, service("b", 80))

    def is_readable() -> bool:
        with capture(one) as frames:
            assert in_pod(one, "a", SENDER, pods["b"]) == ["True"]
        assert frames
        return any(SECRET in frame for frame in frames)

    def switch_to(encryption: str) -> None:
        for machine in (one, two):
            machine(f"podling up --pod-encryption {encryption}")

    assert not is_readable()
    for caller, called in ("ab", "ba"):
        assert in_pod(one, caller, CLIENT, f"{pods[called]}:80") == [f"{called} {pods[caller]}"] * 2
    assert in_pod(one, "a", CLIENT, "b:80")[0].startswith("b ")
    assert in_pod(one, "a", BULK, pods["b"]) == ["True"]
    own = "import os; print(os.readlink('/proc/self/ns/net'))"
    assert in_pod(one, "a", own) != one.root("readlink /proc/self/ns/net").split()
    assert "eth0" not in one.root(f"ip route get {pods['b']}")

    switch_to("none")
    eventually(is_readable, 60, lambda: "the capture to show plain text")
    switch_to("tls")
    assert not is_readable()
