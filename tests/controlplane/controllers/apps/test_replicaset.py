import pytest

from podling.controlplane.controllers import ownership, pod_ranking
from podling.controlplane.controllers.apps.replicaset import (
    TERMS,
    next_availability,
    plan_replica_set,
    plan_status,
)
from podling.controlplane.controllers.pod_control import pod_from_template
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from tests.controlplane.controllers.objects import pod, replica_set

NOW = 10_000.0


def test_a_replica_set_that_goes_does_nothing() -> None:
    going = replica_set(size=3)
    going["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    plan = plan_replica_set(going, [], [], NOW)
    assert (plan.create, plan.delete) == (0, ())


@pytest.mark.parametrize(
    ("rank_for_deletion", "kept"),
    [
        (pod(nodeName=""), pod()),
        (pod(phase="Pending"), pod(ready=False)),
        (pod(ready=False), pod()),
        (pod(ready_at=NOW - 5), pod(ready_at=NOW - 500)),
        (pod(ready_at=NOW - 20), pod(ready_at=NOW - 90, restarts=1)),
        (pod(restarts=3), pod()),
        (pod(created=NOW - 5), pod(created=NOW - 500)),
    ],
)
def test_the_least_useful_pod_goes_first(rank_for_deletion: Object, kept: Object) -> None:
    for order in ([rank_for_deletion, kept], [kept, rank_for_deletion]):
        [chosen] = pod_ranking.rank_for_deletion(order, order, 1, NOW)
        assert chosen is rank_for_deletion


def test_a_crowded_node_gives_up_first() -> None:
    alone, together = pod("a", nodeName="n-1"), [pod("b", nodeName="n-2"), pod("c", nodeName="n-2")]
    chosen = pod_ranking.rank_for_deletion([alone, *together], [alone, *together], 2, NOW)
    assert alone not in chosen


def test_the_deletion_cost_speaks_before_the_node() -> None:
    cheap = pod("a")
    cheap["metadata"]["annotations"] = {pod_ranking.DELETION_COST: "-1"}
    dear = pod("b", restarts=9)
    [chosen] = pod_ranking.rank_for_deletion([dear, cheap], [dear, cheap], 1, NOW)
    assert chosen is cheap


def test_the_status_counts_what_is_ready_and_for_how_long() -> None:
    owner = replica_set(size=3)
    owner["spec"]["minReadySeconds"] = 10
    pods = [
        pod("a", ready_at=NOW - 60),
        pod("b", ready_at=NOW - 4),
        pod("c", ready=False, labels={"app": "web", "more": "1"}),
        pod("d", deleting=True),
        pod("e", phase="Failed"),
    ]
    assert plan_status(owner, pods, None, NOW) == {
        "replicas": 3,
        "fullyLabeledReplicas": 3,
        "readyReplicas": 2,
        "availableReplicas": 1,
        "terminatingReplicas": 1,
        "observedGeneration": 1,
    }
    assert next_availability(owner, pods, NOW) == 6.0


def test_a_failure_is_told_until_it_is_over() -> None:
    owner = replica_set(size=1)
    owner["status"] = plan_status(owner, [], ("FailedCreate", "no room"), NOW)
    [condition] = owner["status"]["conditions"]
    assert (condition["type"], condition["message"]) == ("ReplicaFailure", "no room")
    assert "conditions" not in plan_status(owner, [], None, NOW)


def test_the_status_stays_as_it_is_while_creating_pods_goes_on_failing() -> None:
    # Each try names another pod. A status that changed with it would bring the next try at once.
    owner = replica_set(size=1)
    owner["status"] = plan_status(owner, [], ("FailedCreate", 'pods "r-abcde" is forbidden'), NOW)
    again = plan_status(owner, [], ("FailedCreate", 'pods "r-fghij" is forbidden'), NOW + 5)
    assert again == owner["status"]


def test_a_pod_is_the_template_with_an_owner() -> None:
    owner = replica_set("r")
    made = pod_from_template(owner, owner["spec"]["template"], "r-abcde")
    assert made["spec"] == owner["spec"]["template"]["spec"]
    assert meta.labels(made) == {"app": "web"}
    assert meta.is_controlled_by(made, owner)


@pytest.mark.parametrize(("message", "create"), [("", 1), ("Pod was rejected: no room", 0)])
def test_only_rejected_pods_delay_their_replacement(message: str, create: int) -> None:
    failed = pod(phase="Failed", created=NOW)
    failed["status"]["message"] = message
    assert plan_replica_set(replica_set(size=1), [failed] * 3, [], NOW).create == create


def test_finished_pods_are_neither_adopted_nor_released() -> None:
    owner = replica_set()
    pods = [pod(phase="Failed"), pod(phase="Failed", owner=owner, labels={})]
    assert ownership.claim(owner, ownership.selector(owner), pods, TERMS) == ownership.Claims()


def costing(cost: str) -> Object:
    return {"annotations": {"controller.kubernetes.io/pod-deletion-cost": cost}}


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ({"nodeName": ""}, {"phase": "Pending"}),
        ({"phase": "Pending"}, {"phase": "Unknown"}),
        ({"phase": "Unknown"}, {}),
        ({"ready": False}, {}),
        ({"ready_at": NOW}, {"ready_at": NOW - 1, "restarts": 9}),
        ({"restarts": 1}, {"created": NOW}),
        ({"created": NOW - 1}, {}),
    ],
)
def test_each_criterion_outweighs_the_later_ones(first: Object, second: Object) -> None:
    kept, goes = pod(uid="a", **second), pod(uid="z", **first)
    assert pod_ranking.rank_for_deletion([kept, goes], [], 1, NOW) == [goes]
    assert pod_ranking.progress(goes) < pod_ranking.progress(kept)


def test_an_unreadable_cost_is_zero() -> None:
    pods = [pod(uid=str(number), **costing(cost)) for number, cost in enumerate(("1", "x", "-1"))]
    assert pod_ranking.rank_for_deletion(pods, [], 3, NOW) == pods[::-1]


@pytest.mark.parametrize(
    ("missing", "rejected", "wait"), [(0, 2, 0), (2, 3, 0), (2, 4, 2), (1, 30, 300)]
)
def test_the_delay_grows_with_the_rounds_of_rejections(missing, rejected, wait) -> None:
    failed = {"phase": "Failed", "created": NOW, "message": "Pod was rejected: no room"}
    pods = [pod(**failed)] * rejected + [pod(**failed, deleting=True)]
    assert plan_replica_set(replica_set(size=missing), pods, [], NOW).wait == wait


def test_the_delay_counts_from_the_last_rejected_pod() -> None:
    pods = [pod(phase="Failed", created=NOW - age, message="Pod was rejected") for age in (9, 1, 7)]
    plans = [plan_replica_set(replica_set(size=1), pods, [], NOW + later) for later in (0, 3, 9)]
    assert [(each.wait, each.create) for each in plans] == [(3, 0), (0, 1), (0, 1)]
    assert plan_replica_set(replica_set(size=1), pods[:1] * 1100, [], NOW).wait == 291


def test_at_most_500_pods_are_deleted_at_once() -> None:
    assert len(plan_replica_set(replica_set(size=0), [pod()] * 501, [], NOW).delete) == 500


def test_a_pod_is_available_at_once_by_default_and_foreign_conditions_stay() -> None:
    foreign = [{"type": "Other", "status": "True"}]
    owner = replica_set() | {"status": {"conditions": foreign}}
    pods = [pod(ready_at=NOW), pod(phase="Failed", deleting=True)]
    status = plan_status(owner, pods, None, NOW)
    assert (status["availableReplicas"], status["terminatingReplicas"]) == (1, 0)
    assert (status["conditions"], next_availability(owner, pods, NOW)) == (foreign, None)
