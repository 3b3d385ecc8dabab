import copy

import pytest

from podling.kube.deployments import revisions
from podling.kube.objects import meta
from podling.kube.objects.timestamps import format_time
from tests.controlplane.controllers.objects import deployment, replica_set, template
from tests.manifests import owner_reference
from tests.twin import objects as a


def test_the_hash_follows_the_template_and_the_collisions() -> None:
    first = revisions.template_hash(template("web:1"), 0)
    assert first == revisions.template_hash(copy.deepcopy(template("web:1")), 0)
    assert first != revisions.template_hash(template("web:2"), 0)
    assert first != revisions.template_hash(template("web:1"), 1)
    assert set(first) <= set("bcdfghjklmnpqrstvwxz2456789")


def test_the_replica_set_of_a_template_is_found_again() -> None:
    web = deployment(3)
    made = revisions.new_replica_set(web, 3, 4, 1, 0)
    made["metadata"]["uid"] = "made"
    assert revisions.find_new(web, [replica_set("x", image="web:2"), made]) is made
    assert revisions.find_new(deployment(image="web:9"), [made]) is None


def test_of_several_the_oldest_is_the_one() -> None:
    young, old = replica_set("a", created=9.0), replica_set("b", created=1.0)
    assert revisions.find_new(deployment(), [young, old]) is old


def test_a_template_that_comes_back_gets_the_next_number() -> None:
    before = {revisions.REVISION: "1"}
    after = revisions.annotations_for(deployment(), before, 3)
    assert after[revisions.REVISION] == "3"
    assert after[revisions.REVISION_HISTORY] == "1"
    again = revisions.annotations_for(deployment(), after, 5)
    assert again[revisions.REVISION_HISTORY] == "1,3"
    assert revisions.annotations_for(deployment(), again, 5) == again


def test_only_empty_ones_beyond_the_limit_expire() -> None:
    web = deployment(revisionHistoryLimit=1)
    old = [
        replica_set("b", 0, annotations={revisions.REVISION: "2"}),
        replica_set("a", 0, annotations={revisions.REVISION: "1"}),
        replica_set("c", 1, annotations={revisions.REVISION: "3"}),
    ]
    assert [meta.name(one) for one in revisions.expired(web, old)] == ["a", "b"]
    old[1]["status"]["replicas"] = 1
    assert [meta.name(one) for one in revisions.expired(web, old)] == ["b"]
    assert revisions.expired(deployment(revisionHistoryLimit=10), old) == []


NOTE = "deployment.kubernetes.io/"


@pytest.mark.parametrize("selector", [a.SELECTOR, a.term("app", "web")])
def test_a_new_replica_set_is_told_apart_by_its_hash(selector) -> None:
    private = [
        "kubectl.kubernetes.io/last-applied-configuration",
        "deprecated.deployment.rollback.to",
    ]
    notes = dict.fromkeys([*private, f"{NOTE}revision-history", "why"], "9")
    web = a.meta(
        deployment(minReadySeconds=5, selector=selector), name="w" * 253, annotations=notes
    )
    del web["spec"]["replicas"]
    before = copy.deepcopy(web)
    digest = revisions.template_hash(template(), 2)
    hashed = {"pod-template-hash": digest}
    numbers = {"revision": "7", "desired-replicas": "1", "max-replicas": "4"}
    assert revisions.new_replica_set(web, 3, 4, 7, 2) == {
        "apiVersion": "apps/v1",
        "kind": "ReplicaSet",
        "metadata": {
            "name": f"-{digest}".rjust(253, "w"),
            "namespace": "default",
            "labels": a.WEB | hashed,
            "annotations": {"why": "9"} | {NOTE + key: text for key, text in numbers.items()},
            "ownerReferences": [owner_reference(web)],
        },
        "spec": {
            "replicas": 3,
            "minReadySeconds": 5,
            "selector": selector | {"matchLabels": selector.get("matchLabels", {}) | hashed},
            "template": a.meta(template(), labels=a.WEB | hashed),
        },
    }
    assert web == before


def test_the_hash_ignores_the_order_of_keys_and_has_at_most_ten_characters() -> None:
    digest = revisions.template_hash(template(), 0)
    assert digest == revisions.template_hash(dict(reversed(template().items())), 0)
    assert len(digest) <= 10


def test_templates_differ_by_their_labels_but_not_by_defaults_or_the_hash() -> None:
    def holding(stored, created=0):
        return replica_set(created=created) | {"spec": {"template": stored}}

    defaulted = holding(template() | {"spec": template()["spec"] | {"restartPolicy": "Always"}})
    dated = holding(a.meta(template(), creationTimestamp=format_time(1)), created=1)
    assert revisions.find_new(deployment(), [holding(template(app="db"))]) is None
    assert revisions.find_new(deployment(), [defaulted]) is defaulted
    assert revisions.find_new(deployment(), [defaulted, dated]) is dated
    hashed = holding(a.meta(template(), labels={"pod-template-hash": "x"}))
    assert revisions.has_template(hashed, {"spec": template()["spec"]})


@pytest.mark.parametrize(("revision", "dropped"), [("22", 0), ("333", 1), ("55555", 2)])
def test_the_list_of_earlier_numbers_keeps_its_last_2000_characters(revision, dropped) -> None:
    entries = ["7", "8", *"1" * 997]
    before = {f"{NOTE}revision": revision, f"{NOTE}revision-history": ",".join(entries)}
    after = revisions.annotations_for(deployment(), before, 99999)
    assert after[f"{NOTE}revision-history"].split(",") == [*entries[dropped:], revision]


@pytest.mark.parametrize("notes", [{}, {f"{NOTE}revision": "x", f"{NOTE}max-replicas": "x"}])
def test_a_number_that_cannot_be_read_counts_as_none(notes) -> None:
    old = replica_set(annotations=notes)
    assert (revisions.next_revision([old]), revisions.max_replicas(old)) == (1, None)
    assert revisions.next_revision([old, replica_set(annotations={f"{NOTE}revision": "4"})]) == 5
    assert revisions.annotations_for(deployment(), notes, 2) == notes | {f"{NOTE}revision": "2"}


def test_a_set_that_wants_pods_has_not_reported_or_is_going_does_not_expire() -> None:
    empty = replica_set(size=0)
    old = [
        empty | {"spec": {"replicas": 1}},
        empty | {"status": None},
        a.meta(empty, generation=2, creationTimestamp=None),
        a.meta(empty, deletionTimestamp=format_time(1)),
    ]
    assert revisions.expired(deployment(revisionHistoryLimit=0), [*old, empty]) == [empty]
