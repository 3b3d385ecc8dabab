"""Which volume a claim gets. A wrong match would show one user's data to another."""

import pytest

from podling.kube.objects import volumes

ONCE = "ReadWriteOnce"
CLAIM = {
    "metadata": {"name": "data", "namespace": "shop", "uid": "1", "resourceVersion": "7"},
    "spec": {"accessModes": [ONCE], "resources": {"requests": {"storage": "2Gi"}}},
}
OURS = {"name": "data", "namespace": "shop"}


def volume(name="v", size="2Gi", phase="Available", metadata=None, **spec):
    return {
        "metadata": {"name": name, **(metadata or {})},
        "spec": {"capacity": {"storage": size}, "accessModes": [ONCE], **spec},
        "status": {"phase": phase},
    }


def chosen(*candidates, claim=CLAIM, taken=()):
    found = volumes.best_match(claim, candidates, taken)
    return found and found["metadata"]["name"]


@pytest.mark.parametrize(
    ("unfit", "reason"),
    [
        (volume(size="2047Mi"), "too small"),
        (volume(storageClassName="fast"), "storageClassName"),
        (volume(metadata={"annotations": {volumes.CLASS_ANNOTATION: "fast"}}), "storageClassName"),
        (volume(volumeAttributesClassName="gold"), "volumeAttributesClassName"),
        (volume(volumeMode="Block"), "volumeMode"),
        (volume(accessModes=["ReadOnlyMany"]), "accessMode"),
        (volume(metadata={"deletionTimestamp": "2030-01-01T00:00:00Z"}), "marked for deletion"),
    ],
)
def test_an_unfit_volume_is_not_chosen_and_the_reason_is_given(unfit, reason):
    assert chosen(unfit) is None
    assert reason in volumes.mismatch(unfit, CLAIM)


def test_a_volume_of_exactly_the_requested_size_fits():
    assert volumes.mismatch(volume(volumeMode="Filesystem"), CLAIM) == ""
    assert chosen(volume()) == "v"


@pytest.mark.parametrize(
    "other", [{"name": "logs"}, {"namespace": "bank"}, {"uid": "of an earlier namesake"}]
)
def test_the_volume_of_another_claim_is_never_chosen(other):
    assert chosen(volume(claimRef=OURS | other)) is None


def test_a_volume_that_is_released_or_promised_is_not_chosen():
    assert chosen(volume("a", phase="Released"), volume("b"), taken={"b"}) is None


def test_a_reserved_volume_comes_first_and_then_the_one_that_wastes_least():
    versatile = volume("a", accessModes=[ONCE, "ReadWriteMany"])
    free = versatile, volume("b", "9Gi"), volume("c", "3Gi")
    assert chosen(*free) == "c"
    assert chosen(*free, volume("d", "1Ti", claimRef=OURS, storageClassName="other")) == "d"


def test_a_selector_chooses_among_the_free_volumes():
    claim = CLAIM | {"spec": CLAIM["spec"] | {"selector": {"matchLabels": {"disk": "ssd"}}}}
    labeled = volume("b", "9Gi", metadata={"labels": {"disk": "ssd"}})
    assert chosen(volume("a"), labeled, claim=claim) == "b"


@pytest.mark.parametrize(("reference", "by_controller"), [(None, True), (OURS, False)])
def test_a_binding_names_the_very_claim_and_notes_who_chose_it(reference, by_controller):
    bound = volumes.bound_to(volume(claimRef=reference), CLAIM)
    assert CLAIM["metadata"].items() <= bound["spec"]["claimRef"].items()
    annotations = bound["metadata"].get("annotations", {})
    assert (volumes.BOUND_BY_CONTROLLER in annotations) == by_controller
    assert volumes.bound_to(bound, CLAIM) is bound


def test_the_newest_of_several_default_classes_counts():
    def storage_class(name, year, mark):
        annotations = {volumes.DEFAULT_MARKS[0]: mark}
        created = f"{year}-01-01T00:00:00Z"
        return {
            "metadata": {"name": name, "creationTimestamp": created, "annotations": annotations}
        }

    rows = ("a", 2030, "true"), ("c", 2031, "true"), ("b", 2031, "true"), ("d", 2032, "false")
    classes = [storage_class(*row) for row in rows]
    assert volumes.default_of(classes, volumes.DEFAULT_MARKS) == "b"
    assert volumes.default_of(classes[3:], volumes.DEFAULT_MARKS) == ""
