import pytest

from podling.controlplane.controllers.apps import history
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from tests.controlplane.bench import on_bench
from tests.controlplane.controllers.objects import metadata, template
from tests.manifests import owner_reference
from tests.twin import objects as a

LABEL = "hash"


def owner(image: str, **spec: object) -> Object:
    return {
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": metadata("web"),
        "spec": {"template": template(image), **spec},
    }


def numbered(image: str, number: int) -> Object:
    made = history.plan(owner(image), [], LABEL).create
    assert made is not None
    return {**made, "revision": number}


def test_a_new_template_gets_the_next_number_and_a_name_of_its_own() -> None:
    known = [numbered("web:1", 1), numbered("web:2", 5)]
    made = history.plan(owner("web:3"), known, LABEL).create
    assert made is not None
    assert made["revision"] == 6
    assert meta.name(made) not in map(meta.name, known)
    assert meta.labels(made).keys() == {"app", LABEL}


def test_a_template_that_comes_back_is_found_again() -> None:
    known = [numbered("web:1", 1), numbered("web:2", 2)]
    found = history.plan(owner("web:1"), known, LABEL)
    assert found.renumber == {**known[0], "revision": 3}
    assert history.plan(owner("web:2"), known, LABEL).current is known[1]


def test_another_name_is_found_after_a_collision() -> None:
    before = owner("web:1")
    after = {**before, "status": {"collisionCount": 1}}
    names = [history.plan(one, [], LABEL).create for one in (before, after)]
    assert meta.name(names[0] or {}) != meta.name(names[1] or {})


@pytest.mark.parametrize(
    ("kind", "limit", "gone"),
    [
        ("StatefulSet", 2, []),
        ("StatefulSet", 1, [1]),
        ("StatefulSet", 0, [1, 3]),
        ("StatefulSet", -1, []),
        ("DaemonSet", 2, [1]),
    ],
)
def test_the_oldest_revisions_go_but_none_that_is_in_use(
    kind: str, limit: int, gone: list[int]
) -> None:
    known = [numbered(f"web:{number}", number) for number in (3, 1, 2, 4)]
    of = owner("web:4", revisionHistoryLimit=limit) | {"kind": kind}
    found = history.expired(of, known, set(map(meta.name, known[2:])))
    assert [one["revision"] for one in found] == gone


def test_a_revision_is_a_patch_with_sorted_keys_that_brings_the_template_back() -> None:
    web = a.meta(owner("web:1"), annotations={"why": "first"})
    made = history.plan(web, [], LABEL).create
    digest = meta.labels(made)[LABEL]
    assert made == {
        "apiVersion": "apps/v1",
        "kind": "ControllerRevision",
        "metadata": {
            "name": f"web-{digest}",
            "namespace": "default",
            "labels": {"app": "web", LABEL: digest},
            "annotations": {"why": "first"},
            "ownerReferences": [owner_reference(web)],
        },
        "data": {"spec": {"template": template() | {"$patch": "replace"}}},
        "revision": 1,
    }
    assert list(made["data"]["spec"]["template"]) == ["$patch", "metadata", "spec"]
    assert len(digest) <= 10


def test_the_newest_equal_revision_is_current_or_else_one_that_differs_only_by_defaults() -> None:
    web = owner("web:1")
    defaulted = numbered("web:1", 9)
    defaulted["data"]["spec"]["template"]["spec"]["restartPolicy"] = "Always"
    unreadable = {"revision": 1, "data": {"spec": {"template": "x"}}}
    assert history.plan(web, [unreadable], LABEL).create["revision"] == 2
    assert history.plan(web, [unreadable, defaulted], LABEL) == history.HistoryPlan(
        current=defaulted
    )
    equal = [numbered("web:1", number) for number in (2, 4, 3)]
    assert history.plan(web, equal, LABEL).current is equal[1]
    assert history.plan(web, [*equal, defaulted], LABEL).renumber == equal[1] | {"revision": 10}


@on_bench("statefulset daemonset")
def test_neither_a_slow_cache_nor_a_namesake_of_the_other_kind_is_a_collision(bench) -> None:
    with bench.lagging("ControllerRevision"):
        bench.create(a.daemon_set())
        bench.create(a.stateful_set(0))
        bench.change("StatefulSet", minReadySeconds=1)
    _, second = bench.names("ControllerRevision")
    status = bench.status("StatefulSet")
    assert (status["collisionCount"], status["updateRevision"]) == (0, second)
    assert "collisionCount" not in bench.status("DaemonSet")


@on_bench("statefulset")
def test_each_revision_whose_name_is_taken_counts_a_collision(bench) -> None:
    def take(labels):
        name = bench.status("StatefulSet")["updateRevision"]
        bench.delete(f"ControllerRevision/{name}")
        bench.create(
            a.meta(a.thing("ControllerRevision", name, revision=1, data={"x": 1}), labels=labels)
        )
        bench.patch("StatefulSet", metadata={"labels": {"look": name}})
        assert (
            bench.status("StatefulSet")["updateRevision"]
            == bench.names("ControllerRevision")[-1]
            != name
        )
        return bench.status("StatefulSet")["collisionCount"]

    bench.create(a.stateful_set(0))
    assert [take(labels) for labels in ({"controller.kubernetes.io/hash": "x"}, {}, {})] == [
        1,
        1,
        2,
    ]


@on_bench("daemonset")
def test_a_daemon_set_keeps_as_many_old_revisions_as_its_limit(bench) -> None:
    bench.create(a.daemon_set(revisionHistoryLimit=1))
    for tag, kept in ((2, [1, 2]), (1, [3, 2]), (3, [3, 4])):
        bench.change("DaemonSet", template=a.template(f"ready:{tag}"))
        assert [each["revision"] for each in bench.all("ControllerRevision")] == kept
