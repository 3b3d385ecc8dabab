"""When a workload counts as healthy, and which of its pods a drill hits."""

import pytest

from podling.cluster.layout import Layout
from podling.cluster.waiting import Deadline
from podling.kube.objects.database_roles import STANDBY_POD
from podling.tools.drill import workloads
from podling.tools.drill.drills import Drill
from podling.tools.drill.observer import Observer
from podling.tools.drill.rounds import Rounds
from podling.tools.drill.scenario import Scenario
from podling.tools.drill.workloads import Workload
from tests.manifests import an_owner
from tests.podling.tools.drill.records import WEB, pod

LEAVING = {"deletionTimestamp": "2026-01-01T00:00:00Z"}
CRASHING = {"containerStatuses": [{"state": {"waiting": {"reason": "Crash", "message": "1"}}}]}
ROLLING = f"the rollout of {WEB} has not ended"


def controller(spec=None, **status):
    status = {"observedGeneration": 2, "updatedReplicas": 1} | status
    return {"metadata": {"generation": 2}, "spec": spec or {}, "status": status}


@pytest.mark.parametrize(
    ("obj", "pods", "trouble"),
    [
        (controller(), [pod("a")], ""),
        (None, [pod("a")], ""),
        (controller(), [], f"{WEB} has 0 of 1 pods"),
        (
            controller(conditions=[{"type": "ReplicaFailure", "message": "over quota"}]),
            [],
            f"{WEB} has 0 of 1 pods: over quota",
        ),
        (controller(), [pod("a", ready=False)], "a is not Ready"),
        (controller(), [pod("a", ready=False, status=CRASHING)], "a is not Ready (Crash: 1)"),
        (controller(), [pod("a", metadata=LEAVING)], "a is terminating"),
        (controller(observedGeneration=1), [pod("a")], ROLLING),
        (controller(updatedReplicas=0), [pod("a")], ROLLING),
        (controller({"paused": True}, updatedReplicas=0), [pod("a")], ""),
        (controller({"updateStrategy": {"type": "OnDelete"}}, updatedReplicas=0), [pod("a")], ""),
        (
            controller({"updateStrategy": {"rollingUpdate": {"partition": 1}}}, updatedReplicas=0),
            [pod("a")],
            "",
        ),
    ],
)
def test_a_workload_is_healthy_with_all_pods_ready_and_no_rollout_under_way(obj, pods, trouble):
    assert Workload(WEB, 1, obj, pods).why_unhealthy() == trouble


def test_a_workload_of_an_operator_needs_as_many_pods_as_it_had_at_first():
    finished = pod("c", owner=an_owner("Db"), status={"phase": "Failed"})
    pods = [
        pod("a", owner=an_owner("Db")),
        pod("b", owner=an_owner("Db"), metadata=LEAVING),
        finished,
        pod("d", owner=None),
    ]
    first = workloads.group({}, pods, {})
    assert first == {"db/web": Workload("db/web", 1, None, pods[:2])}
    assert workloads.group({}, [], first) == {"db/web": Workload("db/web", 1)}
    assert workloads.group({}, pods[:1], first)["db/web"].replicas == 1


def test_the_pod_of_a_standby_belongs_to_no_workload():
    owners = [{"kind": "PersistentVolumeClaim", "name": "data", "controller": True}]
    metadata = {"labels": {STANDBY_POD: "1"}, "ownerReferences": owners}
    assert workloads.owner({"metadata": metadata}) == ""


def test_the_pods_of_a_replica_set_belong_to_its_deployment():
    owner = {"kind": "ReplicaSet", "name": "web-7f", "controller": True}
    own = pod("a", metadata={"ownerReferences": [owner], "labels": {"pod-template-hash": "7f"}})
    controllers = {
        WEB: controller({"replicas": 3}),
        "daemonset/log": controller(desiredNumberScheduled=2),
    }
    found = workloads.group(controllers, [own, pod("b", owner=an_owner("ReplicaSet"))], {})
    assert [(name, each.replicas, len(each.pods)) for name, each in found.items()] == [
        ("daemonset/log", 2, 0),
        (WEB, 3, 1),
        ("replicaset/web", 1, 1),
    ]


def rounds(kind, name, pods, lag=2):
    """Return the lag and the pods of each round, and why any were left out."""
    observer = Observer(None, "default", "cluster.local", Deadline(1))
    observer.pods = pods
    observer.workloads = {name: Workload(name, len(pods), controller(), pods)}
    planned = Rounds(
        observer, Layout.at("/nowhere"), Scenario(check="true", lag=lag), Drill("id", kind, name)
    )
    found = [(each.lag, "".join(it["metadata"]["name"] for it in each.pods)) for each in planned]
    return found, planned.left_out


@pytest.mark.parametrize(
    ("kind", "name", "expected"),
    [
        ("crash", WEB, [(2, "a")]),
        ("crash", "daemonset/log", [(2, "a")]),
        ("crash", "statefulset/db", [(2, "a"), (2, "b")]),
        ("evict", WEB, [(2, "ab")]),
        ("restart-all", "", [(2, "ab")]),
        ("restart-all", "daemonset/log", [(2, "ab")]),
    ],
)
def test_each_pod_is_hit_in_turn_only_if_they_may_have_roles(kind, name, expected):
    assert rounds(kind, name, [pod("a"), pod("b")]) == (expected, "")


@pytest.mark.parametrize(
    ("container", "lag", "lags"),
    [
        ({}, 2, [2, 0]),
        ({}, 0, [0]),
        ({"readinessProbe": {"exec": {}}}, 2, [2, 0]),
        ({"readinessProbe": {"tcpSocket": {}}}, 2, [2]),
        ({"startupProbe": {"grpc": {}}}, 2, [2]),
    ],
)
def test_a_rollout_is_repeated_without_lag_unless_each_port_is_probed(container, lag, lags):
    containers = [{"readinessProbe": {"httpGet": {}}}, container]
    found, _ = rounds("rollout", WEB, [pod("a", containers=containers)], lag)
    assert [each for each, _ in found] == lags


def test_a_drill_that_cannot_be_done_is_left_out_with_its_reason():
    assert rounds("crash", WEB, []) == ([], "it has no pods any more")
    reason = "a drain does not evict the pods of a DaemonSet"
    assert rounds("evict", "daemonset/log", [pod("a")]) == ([], reason)
