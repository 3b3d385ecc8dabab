"""What a Deployment is restored to if its pending release fails."""

import pytest

from podling.kube.deployments import release_labels, revisions
from podling.kube.deployments.release_labels import PendingRelease


def template(image, **labels):
    spec = {"containers": [{"name": "a", "image": image}]}
    return {"metadata": {"labels": {"app": "web", **labels}}, "spec": spec}


def replica_set(image):
    labels = {revisions.HASH_LABEL: f"hash-{image}"}
    metadata = {"name": image, "labels": labels, "creationTimestamp": "2027-01-01T00:00:00Z"}
    return {"metadata": metadata, "spec": {"template": template(image, **labels)}}


def undone(pending, image="new"):
    labels = {"app": "web", **pending.labels()}
    deployment = {"metadata": {"labels": labels}, "spec": {"template": template(image)}}
    own = [*map(replica_set, ["old", "new", "older"])]
    steps = release_labels.undone(deployment, release_labels.of(deployment), own)
    assert {each["op"] for each in steps} == {"add"}
    return {each["path"]: each["value"] for each in steps}


@pytest.mark.parametrize("strategy", [release_labels.RECREATE, release_labels.ROLLING])
def test_undoing_a_release_restores_the_old_revision_and_labels_the_failed_one(strategy):
    assert undone(PendingRelease(2, "hash-old", 3, strategy["type"])) == {
        "/metadata/labels": {"app": "web", release_labels.FAILED: "hash-new"},
        "/spec/replicas": 3,
        "/spec/template": template("old"),
        "/spec/strategy": strategy,
    }


def test_undoing_a_release_that_only_scaled_a_deployment_marks_no_revision_as_failed():
    assert undone(PendingRelease(2, "hash-old", 3), "old")["/metadata/labels"] == {"app": "web"}


def test_undoing_a_release_scales_a_deployment_that_it_created_to_zero():
    assert undone(PendingRelease(2)) == {"/metadata/labels": {"app": "web"}, "/spec/replicas": 0}


@pytest.mark.parametrize("field", ["release", "replicas"])
def test_malformed_labels_are_not_read_as_a_pending_release(field):
    assert (
        release_labels.of(
            {"metadata": {"labels": PendingRelease(2)._replace(**{field: "x"}).labels()}}
        )
        is None
    )


@pytest.mark.parametrize(
    "lacking", ["", "observedGeneration", "replicas", "updatedReplicas", "availableReplicas"]
)
def test_a_deployment_is_complete_only_if_its_status_is_current_with_all_replicas_available(
    lacking,
):
    fields = "observedGeneration", "replicas", "updatedReplicas", "availableReplicas"
    status = {each: 1 for each in fields if each != lacking}
    deployment = {"metadata": {"generation": 1}, "spec": {"replicas": 1}, "status": status}
    assert release_labels.is_complete(deployment) == (not lacking)
    assert not release_labels.is_complete(deployment | {"status": status | {"replicas": 2}})


def test_the_pending_release_labels_of_format_1_are_still_read():
    fields = {"release": "2", "revision": "hash", "replicas": "3", "strategy": "Recreate"}
    labels = {f"trial.podling.io/{name}": value for name, value in fields.items()}
    assert release_labels.of({"metadata": {"labels": labels}}) == PendingRelease(
        2, "hash", 3, "Recreate"
    )
