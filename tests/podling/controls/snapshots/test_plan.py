"""The order in which a restore writes."""

import orjson

from podling.controlplane.apiserver.storage.interface import KeyValue
from podling.controls.snapshots import plan

OWNER, SURPLUS = b"/registry/replicasets/default/web", b"/registry/pods/default/web-3"
NAMESPACE = {b"/registry/namespaces/default": b'{"metadata":{"name":"default"}}'}


def owner(replicas):
    metadata = {"namespace": "default", "name": "web", "uid": "web"}
    return {OWNER: orjson.dumps({"metadata": metadata, "spec": {"replicas": replicas}})}


def order(saved):
    metadata = {"namespace": "default", "name": "web-3", "ownerReferences": [{"uid": "web"}]}
    now = NAMESPACE | owner(3) | {SURPLUS: orjson.dumps({"metadata": metadata | {"uid": "pod"}})}
    stored = {key: KeyValue(key, value, 1, 1, 1, 0) for key, value in now.items()}
    return [step.key for step in plan.steps(NAMESPACE | saved, stored, lambda: "new")]


def test_a_surplus_pod_goes_before_its_owner_can_choose_another():
    assert order(owner(2)) == [SURPLUS, OWNER]


def test_an_owner_that_is_deleted_goes_before_it_can_replace_its_pod():
    assert order({}) == [OWNER, SURPLUS]


def test_a_restore_does_not_move_a_volume_behind_the_back_of_its_attacher():
    def attached(node):
        obj = {"metadata": {"name": f"csi-{node}"}, "spec": {"nodeName": node}}
        return {f"/registry/volumeattachments/csi-{node}".encode(): orjson.dumps(obj)}

    leases = {plan.NODE_LEASES + node: b'{"metadata":{}}' for node in (b"a", b"b")}
    stored = {
        key: KeyValue(key, value, 1, 1, 1, 0) for key, value in (leases | attached("b")).items()
    }
    assert plan.steps(leases | attached("a"), stored, lambda: "new") == []
