from typing import Any

import pytest

from podling.controlplane.controllers.apps import rollout
from podling.controlplane.controllers.apps.rollout import Limits, Scale
from podling.kube.deployments import revisions
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from tests.controlplane.controllers.objects import deployment, replica_set
from tests.twin import objects as a


def bounded(replicas: int, surge: Any, unavailable: Any) -> Object:
    rolling = {"maxSurge": surge, "maxUnavailable": unavailable}
    return deployment(replicas, strategy={"type": "RollingUpdate", "rollingUpdate": rolling})


def sizes(scales: list[Scale]) -> dict[str, int]:
    return {meta.name(scale.replica_set): scale.replicas for scale in scales}


@pytest.mark.parametrize(
    ("replicas", "surge", "unavailable", "expected"),
    [
        (4, "25%", "25%", Limits(4, 1, 1)),
        (3, "25%", "25%", Limits(3, 1, 0)),
        (1, "0%", "10%", Limits(1, 0, 1)),
        (10, 2, 3, Limits(10, 2, 3)),
        (2, 0, 5, Limits(2, 0, 2)),
        (0, "25%", "25%", Limits(0, 0, 0)),
    ],
)
def test_limits_round_in_favour_of_moving(
    replicas: int, surge: Any, unavailable: Any, expected: Limits
) -> None:
    assert rollout.limits(bounded(replicas, surge, unavailable)) == expected


@pytest.mark.parametrize(
    ("new", "old", "expected"),
    [
        # (spec, available) of the new and the old one, 4 replicas, 1 surge, 1 unavailable
        (None, (4, 4), 1),
        ((1, 0), (3, 3), 2),
        ((2, 2), (3, 3), 2),
        ((4, 4), (0, 0), 4),
        ((6, 6), (0, 0), 4),
        (None, (0, 0), 4),
    ],
)
def test_the_new_one_grows_into_the_room_there_is(
    new: tuple[int, int] | None, old: tuple[int, int], expected: int
) -> None:
    current = replica_set("new", *new) if new else None
    assert rollout.new_size(bounded(4, 1, 1), current, [replica_set("old", *old)]) == expected


@pytest.mark.parametrize(
    ("new", "old", "expected"),
    [
        ((1, 0), {"o": (4, 4)}, {"o": 3}),
        ((2, 0), {"o": (3, 3)}, {}),
        ((2, 1), {"o": (3, 3)}, {"o": 2}),
        ((2, 2), {"o": (3, 3)}, {"o": 1}),
        ((4, 4), {"o": (1, 1)}, {"o": 0}),
        # broken old pods go first, as long as the rest suffices
        ((1, 0), {"o": (4, 3)}, {"o": 3}),
        ((1, 0), {"a": (2, 2), "b": (2, 0)}, {"b": 1}),
        ((4, 4), {"a": (1, 1), "b": (1, 1)}, {"a": 0, "b": 0}),
        ((4, 4), {}, {}),
        # scaled down already, but its status does not show it yet
        ((2, 1), {"o": (3, 4)}, {"o": 2}),
    ],
)
def test_old_ones_give_up_what_is_not_needed(
    new: tuple[int, int], old: dict[str, tuple[int, int]], expected: dict[str, int]
) -> None:
    others = [replica_set(name, *counts) for name, counts in old.items()]
    current = replica_set("new", *new)
    assert sizes(rollout.plan_scale_down(bounded(4, 1, 1), current, others)) == expected


def test_first_up_then_down() -> None:
    new, old = replica_set("new", 1, 0), [replica_set("old", 3)]
    assert sizes(rollout.plan_rolling(bounded(4, 1, 1), new, old)) == {"new": 2}
    new, old = replica_set("new", 2, 1), [replica_set("old", 3)]
    assert sizes(rollout.plan_rolling(bounded(4, 1, 1), new, old)) == {"old": 2}


def annotated(name: str, size: int, desired: int, maximum: int, created: float = 0.0) -> Object:
    obj = replica_set(name, size, created=created)
    obj["metadata"]["annotations"] = {
        "deployment.kubernetes.io/desired-replicas": str(desired),
        "deployment.kubernetes.io/max-replicas": str(maximum),
    }
    return obj


def test_a_change_of_size_is_noticed_by_the_annotations() -> None:
    assert rollout.is_resized(deployment(5), [annotated("r", 3, 3, 4)])
    assert not rollout.is_resized(deployment(3), [annotated("r", 3, 3, 4)])
    assert not rollout.is_resized(deployment(5), [annotated("r", 0, 3, 4)])


@pytest.mark.parametrize(
    ("replicas", "new", "old", "expected"),
    [
        (5, 3, {}, {"new": 5}),
        (5, 0, {"o": 3}, {"o": 5}),
        # 10 -> 20 in the middle of a rollout, 8 + 5 pods of at most 13: both double
        (20, 5, {"o": 8}, {"o": 14, "new": 9}),
        # and 10 -> 5
        (5, 5, {"o": 8}, {"o": 5, "new": 3}),
        (0, 5, {"o": 8}, {"o": 0, "new": 0}),
    ],
)
def test_a_change_of_size_is_shared_in_proportion(
    replicas: int, new: int, old: dict[str, int], expected: dict[str, int]
) -> None:
    current = annotated("new", new, 10, 13, created=1.0)
    others = [annotated(name, size, 10, 13) for name, size in old.items()]
    assert sizes(rollout.plan_resize(bounded(replicas, 3, 2), current, others)) == expected


def test_a_saturated_new_one_needs_no_old_ones() -> None:
    new = annotated("new", 4, 4, 5)
    assert sizes(rollout.plan_resize(bounded(4, 1, 1), new, [replica_set("o", 1)])) == {"o": 0}


def test_proportional_scaling_stops_when_all_is_shared_out() -> None:
    larger = replica_set("larger", 5, annotations=revisions.sizes(6, 8))
    smaller = replica_set("smaller", 4, annotations=revisions.sizes(6, 8))
    assert sizes(rollout.plan_resize(bounded(8, 2, 1), smaller, [larger])) == {
        "larger": 6,
        "smaller": 4,
    }


@pytest.mark.parametrize(
    ("before", "replicas", "surge", "after"),
    [
        ([3, 2], 3, 0, [2, 1]),
        ([1, 8], 4, 0, [0, 4]),
        ([2, 3, 2], 10, 0, [3, 4, 3]),
        ([3, 8, 2], 8, 0, [2, 5, 1]),
        ([1, 1, 1], 4, 0, [1, 1, 2]),
        ([1, 1, 1], 2, 0, [0, 1, 1]),
        ([2, 2], 5, 0, [2, 3]),
        ([1, 2, 3], 0, 0, [0, 0, 0]),
        ([6, 6], 20, 2, [11, 11]),
        ([8, 5], 50, 6, [34, 22]),
        ([3, 7], 14, 0, [4, 10]),
        ([2, 2], 1, 1, [1, 1]),
        ([1, 1, 1, 1], 2, 0, [0, 1, 1, 1]),
        ([1, 1, 1, 1], 6, 0, [1, 1, 2, 2]),
        ([2, 2, 2, 2, 2], 7, 0, [1, 1, 1, 2, 2]),
    ],
)
def test_a_remainder_goes_to_the_newest_and_is_taken_from_the_oldest(
    before, replicas, surge, after
):
    """The sizes are listed oldest first. Without annotations, the status has the earlier total."""
    web = bounded(replicas, surge, 1)
    total = sum(before)
    noted = [annotated(str(n), size, total, total, n) for n, size in enumerate(before)]
    bare = [replica_set(str(n), size, created=n) for n, size in enumerate(before)]
    expected = {str(n): size for n, size in enumerate(after)}
    assert sizes(rollout.plan_resize(web, noted[-1], noted[:-1])) == expected
    assert sizes(rollout.plan_resize(web | {"status": {"replicas": total}}, None, bare)) == expected


def test_without_any_earlier_total_the_largest_takes_the_whole_change():
    old = [replica_set("a", 2), replica_set("b", 3)]
    assert sizes(rollout.plan_resize(bounded(10, 0, 1), None, old)) == {"a": 2, "b": 8}


@pytest.mark.parametrize(("size", "desired", "available"), [(3, 4, 4), (4, 3, 4), (4, 4, 3)])
def test_old_pods_stay_unless_the_new_set_is_saturated_in_every_respect(size, desired, available):
    new = replica_set("new", size, available, annotations=revisions.sizes(desired, 5))
    old = annotated("old", 5 - size, 4, 5)
    assert sizes(rollout.plan_resize(bounded(4, 1, 1), new, [old])) == {
        "new": size,
        "old": 5 - size,
    }


def test_a_set_of_the_right_size_still_learns_the_new_size_of_its_deployment():
    stale = annotated("r", 1, 0, 0)
    fresh = annotated("s", 1, 1, 1)
    assert sizes(rollout.plan_resize(deployment(1), stale, [])) == {"r": 1}
    assert rollout.is_resized({"spec": {}}, [fresh, stale])
    assert not rollout.is_resized({"spec": {}}, [fresh])


def test_absent_fields_have_their_defaults():
    bare = {"spec": {}}
    assert (rollout.size(bare), rollout.available(bare), rollout.pods(bare)) == (1, 0, 0)
    assert rollout.limits(bare) == Limits(1, 0, 1)
    assert rollout.limits({"spec": {"strategy": a.rolling(maxSurge=2)}}) == Limits(1, 2, 0)
    assert rollout.limits(bounded(200, "100%", "50%")) == Limits(200, 200, 100)
    old = [annotated(name, 1, 3, 3) for name in "ab"]
    assert sizes(rollout.plan_resize(bare, None, old)) == {"a": 0, "b": 1}


def test_only_a_rolling_update_is_held_back_by_old_pods():
    old = [replica_set("old", 9)]
    recreating = deployment(4, strategy={"type": "Recreate"})
    assert rollout.new_size(bounded(4, 1, 1), replica_set("new", 2), old) == 2
    assert rollout.new_size(recreating, None, old) == 4
    assert rollout.limits(recreating) == Limits(4, 0, 0)


def test_the_oldest_set_shrinks_first_and_none_grows_for_lack_of_room():
    old = [replica_set("a", 2, created=2), replica_set("b", 2, created=1)]
    assert sizes(rollout.plan_scale_down(bounded(4, 1, 1), replica_set("new", 1, 0), old)) == {
        "b": 1
    }
    assert rollout.plan_scale_down(bounded(9, 1, 1), replica_set("new", 6, 0), old) == []
