"""Raw and ICMP sockets in pods that have a network namespace."""

import shutil

import pytest

from tests import manifests
from tests.machines import busybox_image
from tests.machines.lan import ROOTLESS, Lan, skip_without_private_network, until
from tests.machines.link_probes import Prober, probed_pod
from tests.machines.pod_traffic import deploy

CAPTURE = "import socket; socket.socket(socket.AF_PACKET, socket.SOCK_RAW).bind(('eth0', 3))"


@pytest.mark.ci_root(only=["rootless"])
@pytest.mark.skipif(not shutil.which("busybox"), reason="busybox is not installed")
@pytest.mark.parametrize("lan", [0, ROOTLESS], ids=["root", "rootless"], indirect=True)
def test_pods_ping_and_capture_as_far_as_their_capabilities_allow(lan: Lan) -> None:
    def busybox(name: str, capabilities: object, **spec: object) -> object:
        context = {"capabilities": capabilities}
        container = {"name": "c", "image": busybox_image.IMAGE, "securityContext": context}
        return manifests.pod(name, container, terminationGracePeriodSeconds=0, **spec)

    skip_without_private_network(lan.user)
    machine, run = lan[1], "podling kubectl exec"
    busybox_image.write_image(machine)
    machine("podling up --network 10.44.0.0/16 --replicas 1 --nodes 1 && podling image load image")
    other = deploy(
        machine,
        busybox("usual", {}),
        busybox("dropped", {"drop": ["NET_RAW"]}),
        busybox("admin", {"add": ["NET_ADMIN", "NET_RAW"]}),
        busybox(
            "beyond", {"add": ["NET_RAW"]}, hostNetwork=bool(lan.user), hostUsers=bool(lan.user)
        ),
        probed_pod("root", "node-1", securityContext={"runAsUser": 0}),
        probed_pod("user", "node-1", securityContext={"runAsUser": 1000, "runAsGroup": 1000}),
    )["root"]
    machine(f"{run} usual -- ping -c 1 {other}")
    Prober(machine, "user").reaches(f"icmp:{other}:0")
    Prober(machine, "root").run(CAPTURE)
    machine(f"{run} admin -- ip link set eth0 mtu 1400")
    assert "not permitted" in machine(f"! {run} usual -- ip link set eth0 mtu 1400")
    assert "not permitted" in machine(f"! {run} dropped -- arping -c 1 {other}")
    events = "podling kubectl get events --field-selector reason=FieldsNotApplied"
    assert "pod/admin" not in until(machine, events, "pod/beyond")
