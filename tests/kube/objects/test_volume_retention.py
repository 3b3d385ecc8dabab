"""When a project's volume is kept, and when it is erased."""

import pytest

from podling.diagnosis.local_volumes import Volume
from podling.kube.objects import project_labels, volume_retention, volume_state
from podling.kube.objects.volume_retention import ANNOTATION, SECONDS, Retention
from tests.releases.record import HERE

STORED = (HERE / "formats/retention-1.json").read_text().strip()
UNTIL = 1_800_000_000.0


def volume(record=STORED, phase="Released", policy="Delete"):
    spec = {
        "csi": {"driver": "local.podling.io", "volumeHandle": "node-1/pvc-1"},
        "claimRef": {"namespace": "shop", "name": "data"},
        "persistentVolumeReclaimPolicy": policy,
    }
    metadata = {"name": "pvc-1", "annotations": {} if record is None else {ANNOTATION: record}}
    return {"metadata": metadata, "spec": spec, "status": {"phase": phase}}


def released_at(stored, now):
    return volume_retention.recorded(stored, volume_retention.after_release(stored, now))


def test_a_stored_record_keeps_its_volume_with_its_copy_until_its_time():
    kept = released_at(volume(), UNTIL - 1)
    assert kept == volume()
    assert not volume_retention.is_due(kept) and volume_state.is_managed(kept)
    shown = Volume.of(kept)
    assert (shown.claim, shown.deleted_claim, shown.set_aside_until) == ("", "shop/data", UNTIL)

    ended = released_at(volume(), UNTIL)
    assert volume_retention.is_due(ended) and not volume_state.is_managed(ended)
    assert Volume.of(ended) is None


def test_an_unreadable_record_keeps_the_volume_for_a_week():
    assert not volume_retention.is_due(volume("{"))
    assert volume_retention.after_release(volume("{"), 1).until == 1 + SECONDS


@pytest.mark.parametrize("stored", [volume(phase="Bound"), volume(policy="Retain")])
def test_no_time_runs_for_a_volume_that_is_bound_or_retained_by_its_policy(stored):
    assert released_at(stored, 2 * UNTIL) == stored
    assert not volume_retention.is_due(stored)


def test_only_a_project_s_claim_gives_a_record_and_none_takes_back_a_discard():
    claim = {"metadata": {"namespace": "shop", "labels": project_labels.of("shop")}}
    other, namespace = {"metadata": {"namespace": "shop"}}, {"metadata": {"uid": "7"}}
    fresh = Retention(format=1, namespace_uid="7")
    assert volume_retention.while_claimed(volume(None), claim, namespace) == fresh
    assert volume_retention.while_claimed(volume(None), other, namespace) is None
    assert volume_retention.while_claimed(volume(), other, namespace) == fresh
    discarded = released_at(volume(), UNTIL)
    assert volume_retention.while_claimed(discarded, claim, namespace).is_discarded
