"""The whole Node that a kubelet describes. Reasons and messages are upstream's."""

import os
import platform
from dataclasses import replace
from pathlib import Path

import pytest

from podling.kube.objects import quantity
from podling.kube.objects.node_selection import POLICIES_NOT_ENFORCED
from podling.node.kubelet.registration import machine, node_object
from tests.node.kubelet.registration.reports import LABELS, MACHINE, REPORT

HEALTHY = [
    "MemoryPressure False KubeletHasSufficientMemory kubelet has sufficient memory available",
    "DiskPressure False KubeletHasNoDiskPressure kubelet has no disk pressure",
    "PIDPressure False KubeletHasSufficientPID kubelet has sufficient PID available",
    "Ready True KubeletReady kubelet is posting ready status",
]
TROUBLED = [
    "MemoryPressure True KubeletHasInsufficientMemory kubelet has insufficient memory available",
    "DiskPressure True KubeletHasDiskPressure kubelet has disk pressure",
    "PIDPressure True KubeletHasInsufficientPID kubelet has insufficient PID available",
    f"Ready False KubeletNotReady {node_object.NO_POD_CIDR}",
]


def condition(text, since, heartbeat):
    return dict(zip(("type", "status", "reason", "message"), text.split(" ", 3), strict=True)) | {
        "lastTransitionTime": f"1970-01-01T00:00:0{since}Z",
        "lastHeartbeatTime": f"1970-01-01T00:00:0{heartbeat}Z",
    }


def test_a_status_has_only_what_is_known_and_keeps_extended_resources():
    least = {
        "capacity": {"cpu": "3"},
        "allocatable": {"cpu": "2"},
        "addresses": [{"type": "Hostname", "address": "n"}],
        "conditions": [condition(text, 1, 1) for text in HEALTHY],
        "nodeInfo": {
            "architecture": "arm64",
            "bootID": "boot",
            "containerRuntimeVersion": "r://1",
            "kernelVersion": "6.1",
            "kubeProxyVersion": "",
            "kubeletVersion": "v1",
            "machineID": "machine",
            "operatingSystem": "linux",
            "osImage": "Debian",
            "systemUUID": "machine",
        },
    }
    assert node_object.status(REPORT, {}, 1) == least
    full = replace(REPORT, addresses=("b", "a"), port=7, runtime_handlers=({"name": "h"},))
    assert node_object.status(full, {"capacity": {"cpu": "9", "a.b/c": "4"}}, 1) == least | {
        "capacity": {"cpu": "3", "a.b/c": "4"},
        "allocatable": {"cpu": "2", "a.b/c": "4"},
        "addresses": [{"type": "InternalIP", "address": ip} for ip in "ba"] + least["addresses"],
        "runtimeHandlers": [{"name": "h"}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": 7}},
    }


@pytest.mark.parametrize("index", range(4))
def test_a_trouble_changes_only_its_own_condition(index):
    foreign = {"type": "Other", "status": "True"}
    kind = TROUBLED[index].split()[0]
    change = {"readiness": node_object.STARTING} if kind == "Ready" else {"pressure": {kind}}
    old = node_object.status(REPORT, {"conditions": [foreign]}, 1)
    new = node_object.status(replace(REPORT, **change), old, 2)
    expected = [condition(text, 1, 2) for text in HEALTHY]
    expected[index] = condition(TROUBLED[index], 2, 2)
    assert new["conditions"] == [foreign, *expected]
    assert node_object.differs(old, new)


def test_anything_but_a_heartbeat_or_a_foreign_field_is_a_difference():
    old = node_object.status(REPORT, {}, 1)
    new = node_object.status(REPORT, old, 2)
    assert not node_object.differs(old | {"volumesInUse": ["a"]}, new)
    assert all(node_object.differs(old | {key: None}, new) for key in new)


def test_labels_and_spec_leave_out_what_is_not_set():
    weak = replace(REPORT, isolation_level="process", enforces_policies=False)
    assert node_object.labels(REPORT) == LABELS
    assert node_object.labels(weak) == LABELS | {
        "podling.io/isolation": "process",
        POLICIES_NOT_ENFORCED: "true",
    }
    assert node_object.spec("p", "") == {"providerID": "p"}
    assert node_object.spec("", "c") == {"podCIDR": "c", "podCIDRs": ["c"]}


def test_reservations_come_off_the_capacity_down_to_zero():
    whole = {"cpu": "3", "memory": "8388608Ki", "ephemeral-storage": "1073741824Ki", "pods": "9"}
    assert node_object.capacity(MACHINE, 9, {}) == whole
    assert node_object.capacity(MACHINE, 9, {"cpu": "1"}) == whole | {"cpu": "1"}
    texts = {"cpu": "500m", "memory": "1Ti", "pid": "1"}
    reserved = {name: quantity.parse(text) for name, text in texts.items()}
    assert node_object.allocatable(whole, reserved) == whole | {"cpu": "2500m", "memory": "0"}


def test_a_machine_is_named_as_it_names_itself(tmp_path):
    found = machine.read(tmp_path)
    own_id = Path("/etc/machine-id")
    assert (found.operating_system, found.kernel_version) == ("linux", os.uname().release)
    assert found.machine_id == (own_id.read_text().strip() if own_id.exists() else "")
    assert found.boot_id == Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    if os.path.exists("/etc/os-release"):
        assert found.os_image == platform.freedesktop_os_release()["PRETTY_NAME"]


def test_a_file_of_the_machine_may_be_missing_or_no_text(tmp_path):
    (tmp_path / "a").write_bytes(b" \xc3\xa9\xff\n")
    assert [machine.text_of(f"{tmp_path}/{name}") for name in "ab"] == ["é\ufffd", ""]
