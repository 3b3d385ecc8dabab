"""What a Deployment goes back to if the release that it tries fails."""

import pytest

from podling.kube.deployments import release_labels, revisions
from podling.kube.deployments.release_labels import Trial


def template(image, **labels):
    spec = {"containers": [{"name": "a", "image": image}]}
    return {"metadata": {"labels": {"app": "web", **labels}}, "spec": spec}


def replica_set(image):
    labels = {revisions.HASH_LABEL: f"hash-{image}"}
    metadata = {"name": image, "labels": labels, "creationTimestamp": "2027-01-01T00:00:00Z"}
    return {"metadata": metadata, "spec": {"template": template(image, **labels)}}


def undone(trial, image="new"):
    labels = {"app": "web", **trial.labels()}
    deployment = {"metadata": {"labels": labels}, "spec": {"template": template(image)}}
    own = [*map(replica_set, ["old", "new", "older"])]
    steps = release_labels.undone(deployment, release_labels.of(deployment), own)
    assert {each["op"] for each in steps} == {"add"}
    return {each["path"]: each["value"] for each in steps}


@pytest.mark.parametrize("strategy", [release_labels.RECREATE, release_labels.ROLLING])
def test_going_back_restores_the_revision_and_marks_the_failed_one(strategy):
    assert undone(Trial(2, "hash-old", 3, strategy["type"])) == {
        "/metadata/labels": {"app": "web", release_labels.FAILED: "hash-new"},
        "/spec/replicas": 3,
        "/spec/template": template("old"),
        "/spec/strategy": strategy,
    }


def test_a_revision_that_was_only_scaled_is_not_marked_for_deletion():
    assert undone(Trial(2, "hash-old", 3), "old")["/metadata/labels"] == {"app": "web"}


def test_a_new_deployment_is_scaled_to_zero_and_keeps_its_revision():
    assert undone(Trial(2)) == {"/metadata/labels": {"app": "web"}, "/spec/replicas": 0}


@pytest.mark.parametrize("field", ["release", "replicas"])
def test_damaged_labels_are_no_trial(field):
    assert (
        release_labels.of({"metadata": {"labels": Trial(2)._replace(**{field: "x"}).labels()}})
        is None
    )


@pytest.mark.parametrize(
    "lacking", ["", "observedGeneration", "replicas", "updatedReplicas", "availableReplicas"]
)
def test_a_deployment_is_complete_only_if_all_counts_are_current_and_as_wanted(lacking):
    fields = "observedGeneration", "replicas", "updatedReplicas", "availableReplicas"
    status = {each: 1 for each in fields if each != lacking}
    deployment = {"metadata": {"generation": 1}, "spec": {"replicas": 1}, "status": status}
    assert release_labels.is_complete(deployment) == (not lacking)
    assert not release_labels.is_complete(deployment | {"status": status | {"replicas": 2}})


def test_the_labels_of_format_1_are_read():
    fields = {"release": "2", "revision": "hash", "replicas": "3", "strategy": "Recreate"}
    labels = {f"trial.podling.io/{name}": value for name, value in fields.items()}
    assert release_labels.of({"metadata": {"labels": labels}}) == Trial(2, "hash", 3, "Recreate")
