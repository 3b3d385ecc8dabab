"""A cluster of several machines behaves as an earlier version, and is raised machine by machine."""

import json

import pytest

from tests.waiting import eventually

pytestmark = pytest.mark.release


def get(machine, kind):
    return json.loads(machine(f"podling kubectl get {kind} -o json"))["items"]


def test_machines_copy_the_version_and_each_is_raised_while_its_pods_keep_running(lan):
    one, two = lan.cluster("node", options="--kubernetes-version 1.30 --network 10.44.0.0/16")

    def versions():
        return [each["status"]["nodeInfo"]["kubeletVersion"][:5] for each in get(one, "nodes")]

    def containers():
        return [pod["status"]["containerStatuses"][0]["containerID"] for pod in get(one, "pods")]

    assert versions() == ["v1.30", "v1.30"]
    on_two = json.dumps({"spec": {"nodeName": "node-vm2"}})
    one(f"podling kubectl run a --image=busybox --overrides='{on_two}' -- sleep 1000")
    one("podling kubectl wait --for=condition=Ready pod/a --timeout=90s")
    before = containers()
    one("podling up --kubernetes-version 1.34")
    assert get(one, "servicecidrs")
    eventually(lambda: versions() == ["v1.34", "v1.30"], 60, versions)
    two("podling up --kubernetes-version 1.34")
    eventually(lambda: versions() == ["v1.34", "v1.34"], 60, versions)
    assert "cannot be lowered" in two.refuses("podling up --kubernetes-version 1.33")
    assert containers() == before
    one.wait_until_well()
