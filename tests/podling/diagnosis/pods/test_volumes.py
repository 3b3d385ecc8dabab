"""Claims without a volume, and volumes on nodes that are down."""

import pytest

from podling.diagnosis.pods.volumes import pinned_node
from podling.kube.objects.volume_state import State
from tests.podling.diagnosis import placed_volumes
from tests.podling.diagnosis.cluster_picture import made
from tests.podling.diagnosis.pods.pod_picture import (
    causes,
    crashing,
    node,
    only,
    owner,
    pod,
    unplaced,
)

DB = owner(name="db", volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}])
WAITING = unplaced(DB, "pod has unbound immediate PersistentVolumeClaims", name="db-0")


def on(*names, key="kubernetes.io/hostname"):
    return {"matchExpressions": [{"key": key, "operator": "In", "values": list(names)}]}


def volume(*terms, **spec):
    spec |= {"nodeAffinity": {"required": {"nodeSelectorTerms": terms}}} if terms else {}
    usual = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}}
    return made("PersistentVolume", "pv", namespace="", spec=usual | spec)


def claim(phase="Pending", **spec):
    return made("PersistentVolumeClaim", "data", spec=spec, status={"phase": phase})


PINNED = (DB, claim("Bound", volumeName="pv"), volume(on("node-1")))


@pytest.mark.parametrize(
    ("terms", "name"),
    [
        ([on("a")], "a"),
        ([], ""),
        ([on("a", "b")], ""),
        ([on("a"), on("b")], ""),
        ([on("a"), on("a", key="zone")], ""),
    ],
)
def test_a_volume_is_pinned_if_only_one_node_can_use_it(terms, name):
    assert pinned_node(volume(*terms)) == name


@pytest.mark.parametrize("state", ["pending", "placed", "terminating"])
def test_a_pod_waits_for_the_dead_node_that_has_its_volume(state):
    one = WAITING if state == "pending" else pod(DB, crashing(), name="db-0")
    if state == "terminating":
        one["metadata"]["deletionTimestamp"] = one["metadata"]["creationTimestamp"]
    found = only(*PINNED, one, node(ready=False), machines={"node-1": ""})
    assert found.summary == "shop/db-0 waits for node-1, which has its volume."
    assert found.remedy == "Start that node with: podling up"


def test_the_machine_of_the_node_is_named():
    found = only(*PINNED, WAITING, node(ready=False), machines={"node-1": "attic"})
    assert found.remedy == "Start that node on the machine attic with: podling up"


def test_a_cordon_matters_only_once_the_pod_has_left():
    assert only(*PINNED, WAITING, node(unschedulable=True)).remedy.endswith("uncordon node-1")
    assert causes(*PINNED, pod(DB, name="db-0"), node(unschedulable=True)) == []


def test_a_dead_node_is_not_blamed_if_the_volume_is_elsewhere():
    alive = node(labels={"kubernetes.io/hostname": "node-1"})
    one = unplaced(DB, "1 node(s) didn't have free ports for the requested pod ports")
    assert causes(*PINNED, one, alive, node("node-2", ready=False)) == ["host-port"]


@pytest.mark.parametrize(
    ("objects", "words"),
    [
        ([], "needs the PersistentVolumeClaim data, which does not exist"),
        ([claim(storageClassName="fast")], "its StorageClass fast does not exist"),
        (
            [
                claim(storageClassName="fast"),
                volume(storageClassName="fast") | {"status": {"phase": "Bound"}},
            ],
            "no free PersistentVolume of the class fast",
        ),
        ([claim("Lost", volumeName="gone")], "its volume gone does not exist"),
        ([claim()], "it names no StorageClass"),
        ([claim(accessModes=["ReadWriteMany"]), volume()], "pv offers ReadWriteOnce"),
        ([claim(resources={"requests": {"storage": "2Gi"}}), volume()], "volume pv has 1Gi"),
        ([claim(), volume(claimRef={"namespace": "shop", "name": "old"})], "former claim, old"),
        ([claim(selector={"matchLabels": {"a": "b"}}), volume()], "selector does not match"),
    ],
)
def test_why_a_claim_has_no_volume(objects, words):
    assert words in only(DB, WAITING, node(), *objects).summary


def test_a_claim_that_is_about_to_be_bound_is_no_finding():
    assert causes(DB, WAITING, node(), claim(), volume()) == []


def recorded(**record):
    return DB, claim("Bound", volumeName="pv-data"), placed_volumes.volume(node="node-1", **record)


def test_a_volume_with_a_copy_is_not_given_up():
    found = only(*recorded(), WAITING, node("node-a"))
    assert found.remedy.endswith("podling volume recover shop/data")
    assert "has a copy on node-a" in found.evidence[0]
    found = only(*recorded(state=State.UNFIT), pod(DB, name="db-0"), node())
    assert found.cause == "volume-data" and found.remedy.endswith("recover shop/data")


def test_nobody_is_told_to_uncordon_the_node_that_a_volume_is_leaving():
    found = only(*recorded(target="node-a"), WAITING, node(unschedulable=True))
    assert found.remedy.startswith("Wait for the move")
