"""Where a restore puts volumes."""

import json

from podling.controlplane.store.key_values import KeyValue
from podling.diagnosis.pods.volumes import pinned_node
from podling.kube.objects import meta, volume_state
from podling.kube.objects.volumes import SELECTED_NODE
from podling.operate.backups import restore_plan
from podling.operate.backups.saved_volumes import Volume
from podling.operate.backups.used_images import PODS
from tests.podling.diagnosis.placed_volumes import volume

OWN, OTHER, KEPT = (f"local.podling.io/{each}" for each in ("here/a", "there/b", "there/c"))
VOLUMES = [Volume(OWN, "own"), Volume(OTHER, "other"), Volume(KEPT, "kept")]


def test_a_single_machine_gets_every_volume_that_is_absent():
    plan = restore_plan.plan(VOLUMES, ["here"], KEPT.__eq__, is_alone=True)
    assert plan == restore_plan.RestorePlan({OWN: OWN, OTHER: "local.podling.io/here/b"}, ["kept"])


def test_a_volume_stays_with_a_machine_that_may_bring_newer_data():
    plan = restore_plan.plan(VOLUMES, ["here"], KEPT.__eq__, is_alone=False)
    assert plan == restore_plan.RestorePlan({OWN: OWN}, ["kept"], ["other"])


def rewritten(objects, moved, absent=()):
    records = (KeyValue(key, json.dumps(obj).encode(), 1, 1, 1, 0) for key, obj in objects.items())
    found = restore_plan.rewritten(records, moved, absent)
    return {each.key: json.loads(each.value) for each in found}


def test_an_absent_node_is_dropped_with_the_pods_that_their_owners_replace():
    def pod(node, **metadata):
        return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"nodeName": node}}

    owned = {"ownerReferences": [{"kind": "ReplicaSet", "name": "web", "controller": True}]}
    kept = {
        restore_plan.NODES + b"a": {},
        PODS + b"n/1": pod("a", **owned),
        PODS + b"n/2": pod("b"),
    }
    dropped = {restore_plan.NODES + b"b": {}, PODS + b"n/3": pod("b", **owned)}
    found = rewritten(kept | dropped, {}, ["b"])
    assert found.keys() == kept.keys() and found[PODS + b"n/2"]["spec"]["nodeName"] == "b"


def test_no_record_or_finalizer_of_a_move_outlives_a_restore():
    def held(name, **metadata):
        metadata |= {"name": name, "finalizers": [volume_state.FINALIZER]}
        return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {}}

    stored, pod = restore_plan.VOLUMES + b"pv-data", PODS + b"shop/stopping"
    ended = held("ended", deletionGracePeriodSeconds=0)
    found = rewritten({stored: volume(), pod: held("stopping"), PODS + b"shop/ended": ended}, {})
    assert found.keys() == {stored, pod} and not meta.finalizers(found[pod])
    assert not meta.annotations(found[stored]) and volume_state.owner(found[stored]) == "node-b"


def test_a_moved_volume_and_its_claim_name_the_new_node():
    metadata = {"name": "data", "annotations": {SELECTED_NODE: "node-b"}}
    claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": {}}
    moved = {"local.podling.io/node-b/pv-data": "local.podling.io/here/pv-data"}
    objects = {
        restore_plan.VOLUMES + b"pv-data": volume(),
        restore_plan.CLAIMS + b"shop/data": claim,
    }
    stored, claim = rewritten(objects, moved).values()
    assert volume_state.owner(stored) == pinned_node(stored) == "here"
    assert not meta.annotations(stored) and meta.annotations(claim) == {SELECTED_NODE: "here"}
