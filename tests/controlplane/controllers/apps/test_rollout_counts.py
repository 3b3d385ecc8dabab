"""Rollouts in which the wanted, existing, ready and available pods all differ in number."""

import pytest

from podling.controlplane.controllers.apps import (
    daemon_pods,
    deployment_status,
    history,
    replicaset,
    rollout,
    stateful_claims,
    stateful_pods,
)
from podling.kube.deployments import revisions
from podling.kube.objects import conditions, meta
from podling.kube.objects.timestamps import format_time
from tests.controlplane.controllers.objects import deployment, node, pod, replica_set, template
from tests.twin import objects as a

NOW = 1000
HASH = "controller-revision-hash"
JUST_READY = {"ready_at": NOW - 1}
CAREFUL = a.rolling(maxSurge=1, maxUnavailable=0)


def counted(wanted, existing, ready, available):
    status = {"replicas": existing, "readyReplicas": ready, "availableReplicas": available}
    return replica_set(size=wanted) | {"status": status}


def stored(workload):
    return a.meta(workload, namespace="default", uid="1", generation=7) | {
        "apiVersion": "apps/v1",
        "status": {"observedGeneration": 6},
    }


def member(number, revision="new", **fields):
    return pod(f"web-{number}", labels=a.WEB | {HASH: revision}, **fields)


def names(objects):
    return list(map(meta.name, objects))


def test_each_count_of_a_deployment_has_its_own_source():
    web = stored(deployment(30, strategy=CAREFUL))
    status = deployment_status.plan_status(web, counted(8, 4, 2, 1), [counted(50, 40, 30, 20)], NOW)
    assert not conditions.is_true(status.pop("conditions"), "Available")
    assert status == {
        "observedGeneration": 7,
        "replicas": 44,
        "updatedReplicas": 4,
        "readyReplicas": 32,
        "availableReplicas": 21,
        "unavailableReplicas": 37,
        "terminatingReplicas": 0,
    }


@pytest.mark.parametrize(
    "lack", [{"replicas": 3}, {"updatedReplicas": 1}, {"availableReplicas": 1}]
)
def test_a_rollout_is_incomplete_while_any_count_differs(lack):
    done = counted(2, 2, 2, 2)["status"] | {"updatedReplicas": 2, "observedGeneration": 1}
    assert deployment_status.is_complete(deployment(2), done)
    assert not deployment_status.is_complete(deployment(2), done | lack)


@pytest.mark.parametrize("new", [(1, 0, 0, 0), (1, 1, 0, 0), (1, 1, 1, 0)])
@pytest.mark.parametrize("old", [(3, 3, 3, 3), (3, 3, 2, 2)])
def test_no_old_pod_goes_for_a_new_one_that_is_not_available(new, old):
    web = deployment(3, strategy=CAREFUL)
    assert rollout.plan_rolling(web, counted(*new), [counted(*old)]) == []


@pytest.mark.parametrize("existing", [0, 9])
def test_a_rollout_is_sized_by_what_its_sets_want_and_not_by_what_they_have(existing):
    web = deployment(4, strategy=CAREFUL) | {"status": {"replicas": 2 * existing}}
    assert rollout.new_size(web, counted(1, existing, 0, 0), [counted(2, existing, 0, 0)]) == 3


def test_old_pods_that_were_never_created_are_given_up_before_available_ones():
    healthy = counted(2, 2, 2, 2)
    refused = a.meta(counted(2, 0, 0, 0), creationTimestamp=format_time(9))
    web = deployment(4, strategy=CAREFUL)
    steps = rollout.plan_rolling(web, counted(1, 1, 1, 1), [healthy, refused])
    assert steps == [rollout.Scale(refused, 1)]


def test_history_is_cut_by_the_number_of_the_revision_and_not_by_age_or_name():
    note = "deployment.kubernetes.io/revision"
    returned = replica_set("a", 0, created=1, annotations={note: "10"})
    given_up = replica_set("b", 0, created=2, annotations={note: "9"})
    assert revisions.expired(deployment(revisionHistoryLimit=1), [returned, given_up]) == [given_up]


def test_a_replica_set_replaces_a_pod_that_succeeded_but_none_that_is_starting():
    pods = [pod(phase="Succeeded"), pod(phase="Pending", ready=False), pod(ready=False)]
    assert replicaset.plan_replica_set(counted(3, 9, 0, 0), pods, [], NOW).create == 1


def costing(cost):
    return {"annotations": {"controller.kubernetes.io/pod-deletion-cost": cost}}


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ({"phase": "Pending"}, {"ready": False}),
        ({"ready": False}, costing("-1")),
        (costing("-1"), {"nodeName": "crowded"}),
        (costing("9"), costing("10")),
        ({"nodeName": "crowded"}, JUST_READY),
    ],
)
def test_a_replica_set_shrinks_by_readiness_then_cost_then_crowding_then_age(first, second):
    pods = [pod("stays", uid="a", **second), pod("goes", uid="z", **first)]
    plan = replicaset.plan_replica_set(replica_set(size=1), pods, [pod(nodeName="crowded")], NOW)
    assert names(plan.delete) == ["goes"]


def test_a_surge_of_daemons_keeps_the_old_pod_until_the_new_one_is_available():
    owner = stored(a.daemon_set(minReadySeconds=5, updateStrategy=CAREFUL))
    pods = daemon_pods.by_node([member(0, "old"), member(1, **JUST_READY)])
    for now, deleted in ((NOW, []), (NOW + 5, ["web-0"])):
        assert names(daemon_pods.plan_update(owner, [node()], pods, "new", now).delete) == deleted


def test_a_new_daemon_that_is_only_ready_is_unavailable_and_holds_up_the_next_node():
    owner = stored(a.daemon_set(minReadySeconds=5))
    pods = {"a": [member(0, **JUST_READY)], "b": [member(1, "old")]}
    situation = owner, [node("a"), node("b")], pods, "new", NOW
    status = daemon_pods.plan_status(*situation)
    assert (status["numberReady"], status["numberUnavailable"]) == (2, 1)
    assert daemon_pods.plan_update(*situation).delete == []


def test_the_oldest_daemon_of_a_node_is_reported_and_kept_whatever_its_name():
    pods = daemon_pods.by_node([member(0, created=2, ready=False), member(1, "old", created=1)])
    situation = stored(a.daemon_set()), [node()], pods, "new"
    status = daemon_pods.plan_status(*situation, NOW)
    counts = "currentNumberScheduled", "numberReady", "numberAvailable", "updatedNumberScheduled"
    assert list(map(status.get, counts)) == [1, 1, 1, None]
    assert names(daemon_pods.plan_pods(*situation).delete) == ["web-0"]


def test_a_soft_taint_keeps_no_daemon_away():
    nodes = [node(taints=[a.taint("PreferNoSchedule")])]
    assert daemon_pods.plan_pods(a.daemon_set(), nodes, {}, "new").create == ["node-1"]


def revision(name):
    return a.thing("ControllerRevision", name, data=history.template_patch(deployment(image=name)))


TEMPLATES = stateful_pods.Templates(revision("old"), revision("new"))


def stateful_set(replicas, **spec):
    return stored(a.stateful_set(replicas, "new", **{"podManagementPolicy": "Parallel"} | spec))


def test_a_pod_below_the_partition_comes_back_with_the_old_image():
    owner = stateful_set(2, updateStrategy=a.rolling(partition=1))
    made = stateful_pods.plan_pods(owner, TEMPLATES, [], NOW).create
    assert [each["spec"]["containers"][0]["image"] for each in made] == ["old", "new"]


@pytest.mark.parametrize("budgeted", [True, False])
def test_a_stateful_set_updates_the_next_pod_when_the_last_is_available(budgeted):
    owner = stateful_set(2, minReadySeconds=5, updateStrategy=a.rolling())
    pods = [member(0, "old"), member(1, **JUST_READY)]
    for now, deleted in ((NOW, []), (NOW + 5, pods[:1])):
        assert stateful_pods.plan_pods(owner, TEMPLATES, pods, now, budgeted).delete == deleted


def test_an_unavailable_pod_below_the_partition_uses_up_the_budget_too():
    owner = stateful_set(2, updateStrategy=a.rolling(partition=1))
    pods = [member(0, "old", ready=False), member(1, "old")]
    assert stateful_pods.plan_pods(owner, TEMPLATES, pods, NOW).delete == []


def test_a_stateful_set_shrinks_by_number_and_ignores_the_pods_of_similar_names():
    owner = stateful_set(0, podManagementPolicy="OrderedReady")
    pods = [member(10), member(9, created=5), member("11-12"), pod("my-web-13")]
    assert names(stateful_pods.plan_pods(owner, TEMPLATES, pods, NOW).delete) == ["web-10"]


@pytest.mark.parametrize(
    ("pods", "current"),
    [
        ([member(0, ready=False)], "old"),
        ([member(0), member(1, "old", ready=False)], "old"),
        ([member(0, **JUST_READY)], "new"),
    ],
)
def test_a_revision_becomes_current_when_all_pods_have_it_and_are_ready(pods, current):
    status = stateful_pods.plan_status(stateful_set(1, minReadySeconds=5), TEMPLATES, pods, NOW)
    assert (status["currentRevision"], status["observedGeneration"]) == (current, 7)


def test_replica_sets_and_revisions_have_the_labels_of_the_template_and_claims_of_the_selector():
    pods = a.meta(template(), labels=a.WEB | {"of": "pods"})
    owner = stateful_set(1, template=pods, volumeClaimTemplates=[a.claim()])
    owner = a.meta(owner, labels={"of": "owner"})
    made = revisions.new_replica_set(owner, 1, 1, 1, 0)
    assert meta.labels(made)["of"] == meta.labels(made["spec"]["template"])["of"] == "pods"
    assert "of" not in made["spec"]["selector"]["matchLabels"]
    assert meta.labels(history.plan(owner, [], HASH).create)["of"] == "pods"
    assert meta.labels(*stateful_claims.claims(owner, member(0))) == a.WEB
