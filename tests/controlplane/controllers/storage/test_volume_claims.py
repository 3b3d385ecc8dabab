"""Whether a claim is bound, gets a new volume, or waits."""

import pytest

from podling.controlplane.controllers.storage.volume_claims import (
    Bind,
    Provision,
    Stay,
    TakeDefaultClass,
    plan,
)
from podling.kube.objects.timestamps import format_time
from tests.twin import objects as a

COMPLETED = {"pv.kubernetes.io/bind-completed": "yes"}
DEFAULT = {"storageclass.kubernetes.io/is-default-class": "true"}
OURS = {"namespace": "default", "name": "data", "uid": "1"}
LATE = {"$NS": a.storage_class("example.com/disk", late=True)}


def claim(notes=None, **spec):
    return a.meta(a.claim(**spec), annotations=notes, **OURS)


def volume(**spec):
    return a.meta(a.volume("v", **spec), name="v") | {"status": {"phase": "Available"}}


def lost(what):
    return Stay(
        "Lost",
        "ClaimLost",
        f"Bound claim has lost {what} PersistentVolume. Data on the volume is lost!",
        warning=True,
    )


def test_a_bound_claim_keeps_its_volume_or_is_lost():
    bound = claim(COMPLETED, volumeName="v")
    assert plan(claim(COMPLETED), [volume()], {}) == lost("reference to")
    assert plan(bound, [a.volume("other", claimRef=OURS)], {}) == lost("its")
    for own in (volume(size="1Mi"), volume(claimRef=OURS)):
        assert plan(bound, [own], {}) == Bind(own)
    for reference in ({}, OURS | {"uid": "2"}):
        assert plan(bound, [volume(claimRef=reference)], {}).reason == "ClaimMisbound"


def test_a_claim_that_names_a_volume_takes_no_other():
    named = claim(volumeName="v")
    assert plan(named, [a.volume("other")], LATE) == Stay("Pending")
    for own in (volume(), volume(size="1Mi", claimRef=OURS)):
        assert plan(named, [own], LATE) == Bind(own)
    text = 'volume "v" already bound to a different claim.'
    assert plan(named, [volume(claimRef={})], {}) == Stay(
        "Pending", "FailedBinding", text, warning=True
    )


@pytest.mark.parametrize(
    ("consumers", "reason", "awaited"),
    [
        ("", "WaitForFirstConsumer", "first consumer to be created before binding"),
        ("p", "WaitForPodScheduled", "pod p to be scheduled"),
        ("pq", "WaitForPodScheduled", "pods p,q to be scheduled"),
    ],
)
def test_with_late_binding_only_a_reserved_volume_is_taken(consumers, reason, awaited):
    assert plan(claim(), [volume()], LATE, consumers) == Stay(
        "Pending", reason, f"waiting for {awaited}"
    )
    assert plan(claim(), [volume(claimRef=OURS)], LATE, consumers) == Bind(volume(claimRef=OURS))
    placed = claim({"volume.kubernetes.io/selected-node": "a"})
    assert plan(placed, [volume()], LATE, consumers) == Provision("example.com/disk")


def test_a_claim_that_asks_for_no_class_in_either_way_does_not_get_the_default():
    classes = {
        "$NS": a.meta(a.storage_class(), annotations=DEFAULT, creationTimestamp=format_time(0))
    }
    assert plan(claim(storageClassName=None), [], classes) == TakeDefaultClass("$NS")
    annotated = claim({"volume.beta.kubernetes.io/storage-class": ""}, storageClassName=None)
    for classless in (annotated, claim(storageClassName="")):
        assert plan(classless, [], classes).reason == "FailedBinding"
