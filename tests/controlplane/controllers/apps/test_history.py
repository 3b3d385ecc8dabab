import pytest

from podling.controlplane.controllers.apps import history
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from tests.controlplane.controllers.objects import metadata, template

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
