"""What the controllers of workloads write and report, when, and what they do about refusals."""

import pytest

from podling.kube.objects import meta
from podling.kube.objects.timestamps import format_time
from tests.controlplane.bench import on_bench
from tests.twin import objects as a

DEPLOYMENT, STATEFUL_SET, BUDGET = "Deployment/web", "StatefulSet/web", "PodDisruptionBudget/web"
NOTE = "deployment.kubernetes.io/"
HASH = "controller-revision-hash"
WORKLOADS = {
    "replicaset-controller": a.replica_set(1),
    "replication-controller": a.replication_controller(1),
    "statefulset-controller": a.stateful_set(1),
    "daemonset-controller": a.daemon_set(),
    "job-controller": a.job(),
}


def image(tag):
    return a.template(f"ready:{tag}")


@pytest.mark.parametrize("source", WORKLOADS)
@on_bench("replicaset replicationcontroller statefulset daemonset job")
def test_a_pod_is_created_once_despite_refusals_and_a_slow_cache(bench, source):
    workload = WORKLOADS[source]
    target = f"{workload['kind']}/web"
    with bench.lagging("Pod"):
        with bench.refusing("POST pods"):
            bench.create(a.node("a"), workload)
            assert (list(bench.events), bench.sources) == (["Warning FailedCreate"], {source})
            bench.wait(1)
        bench.wait(9)
        assert list(bench.events) == ["Normal SuccessfulCreate"]
        bench.patch(target, metadata={"labels": {"look": "again"}})
        assert not bench.sent("POST pods")
        bench.delete("Pod/*")
        bench.wait(30)  # A pod that never shows up is given up.
        assert len(bench.sent("POST pods")) == 1
        bench.delete(target)
        bench.delete("Pod/*")
        bench.create(workload)  # A namesake does not wait for the pods of its predecessor.
        assert bench.sent("POST pods")


@pytest.mark.parametrize(
    "make", [a.replica_set, a.stateful_set, lambda _, **spec: a.daemon_set(**spec)]
)
@on_bench("replicaset statefulset daemonset")
def test_a_pod_becomes_available_on_time_and_a_deleted_workload_replaces_none(bench, make):
    workload = a.meta(make(1, minReadySeconds=7), finalizers=a.HOLD)
    given = {"annotations": {"note": "x"}, "labels": a.WEB}
    workload["spec"]["template"]["metadata"] = given
    bench.create(a.node("a"), workload)
    assert meta.annotations(bench.get("Pod")) == {"note": "x"}
    bench.become("ready")
    bench.rests_for(7)
    status = bench.status(workload["kind"])
    assert status.get("availableReplicas", status.get("numberAvailable")) == 1
    bench.delete(workload["kind"])
    bench.delete("Pod")
    assert not bench.all("Pod")


@on_bench("replicaset")
def test_a_replica_set_reports_refusals_and_spares_a_namesake(bench):
    with bench.refusing("POST pods", cause="NamespaceTerminating"):
        bench.create(a.replica_set(1))
        assert not bench.events
    with bench.refusing("POST pods"):
        bench.change("ReplicaSet", replicas=2)
        assert bench.conditions("ReplicaSet") == {"ReplicaFailure": "True FailedCreate"}
    bench.change("ReplicaSet", replicas=1)
    with bench.refusing("DELETE pods/*"):
        bench.change("ReplicaSet", replicas=0)
        assert bench.events == {"Warning FailedDelete": "Error deleting: no"}
        assert bench.conditions("ReplicaSet") == {"ReplicaFailure": "True FailedDelete"}
    pod = bench.get("Pod")
    with bench.lagging("Pod"):
        bench.wait(9)
        assert bench.events == {"Normal SuccessfulDelete": f"Deleted pod: {meta.name(pod)}"}
        [options] = bench.sent("DELETE *")
        assert options["preconditions"] == {"uid": meta.uid(pod)}


@on_bench("replicaset")
def test_a_creation_of_unknown_outcome_is_repeated_under_the_same_name(bench):
    with bench.refusing("POST pods", 504):
        bench.create(a.replica_set(3))
        sent = bench.sent("POST pods")
        bench.wait(9)
    assert sent + bench.sent("POST pods") == sent[:1] * 5


@on_bench("replicaset")
def test_a_replica_set_waits_longer_each_time_that_its_pod_is_rejected(bench):
    bench.create(a.replica_set(1))
    for pause in (0, 1, 3, 7):  # The pod is a second old when it is rejected.
        bench.report(f"Pod/{bench.names('Pod')[-1]}", phase="Failed", message="Pod was rejected: x")
        if pause:
            bench.rests_for(pause)
        assert bench.sent("POST pods")


@on_bench("deployment replicaset")
def test_a_deployment_numbers_annotates_and_prunes_its_replica_sets(bench):
    notes = {"why": "first", "kubectl.kubernetes.io/last-applied-configuration": "{}"}
    bench.create(a.meta(a.deployment(0, revisionHistoryLimit=1), annotations=notes))
    assert not bench.events
    [first] = bench.names("ReplicaSet")
    bench.change(DEPLOYMENT, template=image(2))
    bench.change(DEPLOYMENT, template=image(1), minReadySeconds=3)
    assert meta.annotations(bench.get(DEPLOYMENT))[f"{NOTE}revision"] == "3"
    assert bench.get("ReplicaSet")["spec"]["minReadySeconds"] == 3
    bench.change(DEPLOYMENT, replicas=1)
    assert bench.events["Normal ScalingReplicaSet"] == f"Scaled up replica set {first} from 0 to 1"
    assert "deployment-controller" in bench.sources
    numbers = {"revision": 3, "revision-history": 1, "desired-replicas": 1, "max-replicas": 2}
    wanted = {"why": "first"} | {NOTE + key: str(number) for key, number in numbers.items()}
    assert meta.annotations(bench.get("ReplicaSet")) == wanted
    second = bench.all("ReplicaSet")[1]
    bench.change(DEPLOYMENT, replicas=0, revisionHistoryLimit=0, minReadySeconds=0)
    assert (
        bench.events["Normal ScalingReplicaSet"] == f"Scaled down replica set {first} from 1 to 0"
    )
    assert bench.sent("DELETE replicasets/*")[0]["preconditions"] == {"uid": meta.uid(second)}
    assert bench.names("ReplicaSet") == [first]
    assert "minReadySeconds" not in bench.get("ReplicaSet")["spec"]


@on_bench("deployment")
def test_the_progress_of_a_deployment(bench):
    def progress():
        return bench.conditions(DEPLOYMENT).get("Progressing")

    with bench.refusing("POST replicasets", cause="NamespaceTerminating"):
        bench.create(a.deployment(1, progressDeadlineSeconds=20))
        assert (progress(), bench.events) == (None, {})
    with bench.refusing("POST replicasets"):
        bench.change(DEPLOYMENT, replicas=2)
        assert list(bench.events) == ["Warning ReplicaSetCreateError"]
        assert progress() == "False ReplicaSetCreateError"
    bench.change(DEPLOYMENT, replicas=3)
    assert progress() == "True NewReplicaSetCreated"
    assert bench.events["Normal ScalingReplicaSet"].endswith("from 0 to 3")
    bench.report(DEPLOYMENT, conditions=None)
    assert progress() == "True FoundNewReplicaSet"
    bench.report("ReplicaSet/*", terminatingReplicas=2)
    assert bench.status(DEPLOYMENT)["terminatingReplicas"] == 2
    bench.change(DEPLOYMENT, paused=True)
    assert progress() == "Unknown DeploymentPaused"
    bench.change(DEPLOYMENT, paused=False)
    assert progress() == "Unknown DeploymentResumed"
    bench.rests_for(20)
    bench.change(DEPLOYMENT, paused=True)
    assert progress() == "False ProgressDeadlineExceeded"


@on_bench("deployment")
def test_recreate_waits_for_the_end_of_the_last_old_pod(bench):
    bench.create(a.deployment(1, strategy={"type": "Recreate"}), a.meta(a.replica_set(0), name="x"))
    owners = [bench.get("ReplicaSet/web-*"), bench.get("ReplicaSet/x"), None]
    bench.create(*(a.pod(f"p{number}", owner=each) for number, each in enumerate(owners)))
    bench.change(DEPLOYMENT, template=image(2))
    assert not bench.sent("POST replicasets")
    bench.become("exit:0", "p0")
    assert bench.sent("POST replicasets")


@on_bench("statefulset")
def test_the_claims_of_a_stateful_set_follow_its_policy(bench):
    def owners():
        claims = bench.all("PersistentVolumeClaim")
        return [(meta.controller_of(each) or {}).get("name") for each in claims]

    spec = {"volumeClaimTemplates": [a.claim()], "podManagementPolicy": "Parallel"}
    with bench.refusing("POST persistentvolumeclaims"):
        bench.create(a.stateful_set(1, ordinals={"start": 1}, **spec))
        told = {(each["reason"], each["message"].split(" in ")[0]) for each in bench.link.events}
        subjects = "Claim data-web-1 for Pod web-1", "Pod web-1"
        assert told == {("FailedCreate", f"create {each}") for each in subjects}
    bench.change(STATEFUL_SET, replicas=2)
    assert [each["reason"] for each in bench.link.events] == ["SuccessfulCreate"] * 4
    bench.become("ready", "web-1")
    assert not bench.events
    policy = {"whenScaled": "Delete", "whenDeleted": "Delete"}
    bench.change(STATEFUL_SET, persistentVolumeClaimRetentionPolicy=policy)
    assert owners() == ["web", "web"]
    assert bench.events == {
        "Normal SuccessfulUpdate": "update Pod web-1 in StatefulSet web successful"
    }
    bench.change(STATEFUL_SET, replicas=1)
    assert (owners(), bench.names("Pod")) == (["web", "web-2"], ["web-1"])
    bench.change(STATEFUL_SET, replicas=2)
    assert not bench.sent("POST pods")  # The claim is about to be collected.
    foreign = a.owner("Namespace/default", controller=True)
    bench.patch("PersistentVolumeClaim/data-web-2", metadata={"ownerReferences": [foreign]})
    bench.wait(1)
    assert (owners(), bench.names("Pod")) == (["web", "default"], ["web-1", "web-2"])
    name = "statefulset.kubernetes.io/pod-name"
    with bench.refusing("PATCH pods/*"):
        bench.patch("Pod/web-1", metadata={"labels": {name: None}})
        assert "Warning FailedUpdate" in bench.events
    bench.wait(9)
    assert "Warning ConflictingController" in bench.events
    assert (
        meta.labels(bench.get("Pod")).items()
        > {name: "web-1", "apps.kubernetes.io/pod-index": "1"}.items()
    )


@pytest.mark.parametrize("workload", ["statefulset-controller", "daemonset-controller"])
@on_bench("statefulset daemonset")
def test_revisions_are_kept_while_in_use_and_failed_pods_come_back_slowly(bench, workload):
    def revisions():
        return [each["revision"] for each in bench.all("ControllerRevision")]

    kind = WORKLOADS[workload]["kind"]
    bench.create(a.node("a"), a.meta(WORKLOADS[workload], annotations={"why": "first"}))
    first = bench.get("ControllerRevision")
    assert (meta.annotations(first)["why"], first["data"]["spec"]["template"]["$patch"]) == (
        "first",
        "replace",
    )
    label = HASH if kind == "DaemonSet" else "controller.kubernetes.io/hash"
    assert meta.labels(bench.get("Pod"))[HASH].endswith(meta.labels(first)[label])
    manual = {"type": "OnDelete", "rollingUpdate": None}
    bench.change(kind, updateStrategy=manual, revisionHistoryLimit=0, template=image(2))
    bench.change(kind, template=image(3))
    assert revisions() == [1, 3]
    bench.change(kind, template=image(1))
    assert revisions() == [4]
    replaced = []
    while all(replaced) and len(replaced) < 6:
        bench.report("Pod/*", phase="Failed", message="Pod was rejected: x")
        replaced.append(bool(bench.sent("POST pods")))
        assert ("Warning FailedDaemonPod" in bench.events) == (replaced[-1] and kind == "DaemonSet")
    assert (replaced[0], replaced[-1]) == (True, False)
    bench.wait(20)
    assert bench.sent("POST pods")


@on_bench("daemonset")
def test_a_daemon_set_replaces_its_pods_and_forgets_a_removed_node(bench):
    wishes = a.preferred("nodeAffinity", {"weight": 1, "preference": a.term("disk", "fast")})
    wishes |= a.required("podAffinity", [a.beside()])
    bench.create(a.node("a"), a.daemon_set(pods={"affinity": wishes}))
    affinity = bench.get("Pod")["spec"]["affinity"]
    del affinity["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
    assert affinity == wishes
    bench.become("exit:0")
    assert bench.events["Normal SucceededDaemonPod"].startswith("Found succeeded daemon pod")
    bench.change("DaemonSet", template=image(2))
    assert meta.labels(bench.get("Pod"))["pod-template-generation"] == "2"
    bench.delete("Node")
    bench.rests_for(60)
    assert not bench.all("Pod")


@on_bench("disruption")
def test_a_budget_expects_the_replicas_of_each_workload_once(bench):
    bench.create(a.budget(maxUnavailable=1), a.deployment(5), a.stateful_set(2), a.DEFINITION)
    assert (list(bench.events), bench.sources) == (["Normal NoPods"], {"controllermanager"})
    above = [a.owner(DEPLOYMENT, "apps/v1", controller=True)]
    with bench.lagging("ReplicaSet"):
        bench.create(*(a.meta(a.replica_set(1), name=n, ownerReferences=above) for n in "xy"))
        bench.create(a.thing("Widget", spec={"replicas": 10}))
        owners = [*bench.all("ReplicaSet"), bench.get(STATEFUL_SET), bench.get("Widget")]
        bench.create(*(a.pod(f"p{number}", owner=each) for number, each in enumerate(owners)))
        assert (bench.status(BUDGET)["expectedPods"], bench.events) == (17, {})
    bench.delete(DEPLOYMENT)
    bench.create(a.pod("bare"))
    assert (bench.status(BUDGET)["expectedPods"], *bench.events) == (14, "Warning UnmanagedPods")
    bench.delete("Widget")
    bench.delete("Pod/bare")
    assert bench.events["Warning CalculateExpectedPodCountFailed"].endswith('for pod "p3"')
    assert bench.conditions(BUDGET) == {"DisruptionAllowed": "False SyncFailed"}
    assert bench.status(BUDGET)["disruptionsAllowed"] == 0
    bench.delete(STATEFUL_SET)
    bench.create(a.stateful_set(2))
    bench.delete("Pod/p3")
    assert bench.events["Warning CalculateExpectedPodCountFailed"].endswith('for pod "p2"')
    bench.wait(5)
    assert not bench.events


@on_bench("disruption")
def test_a_disruption_that_does_not_happen_is_forgotten_after_two_minutes(bench):
    bench.create(a.budget(minAvailable=0), a.pod("p"), a.pod("q"))
    bench.become("ready")
    bench.report(BUDGET, disruptedPods={"p": format_time(bench.clock() + 1)})
    assert bench.status(BUDGET)["disruptionsAllowed"] == 0
    bench.rests_for(120)
    assert [(e["reason"], e["involvedObject"]["name"]) for e in bench.link.events] == [
        ("NotDeleted", "p")
    ]
    assert bench.status(BUDGET)["disruptionsAllowed"] == 1
    bench.create(a.budget("second"))
    for name, reason in (("q", "TerminationByKubelet"), ("p", "EvictionByEvictionAPI")):
        target = {"type": "DisruptionTarget", "status": "True", "reason": reason}
        bench.report(
            f"Pod/{name}",
            conditions=[target | {"lastTransitionTime": format_time(bench.clock() + 1)}],
        )
    assert "Warning MultiplePodDisruptionBudgets" in bench.events
    bench.rests_for(120)
    assert bench.conditions("Pod/p") == {"DisruptionTarget": "False"}
    bench.delete(BUDGET)
    bench.delete("Pod/p")


@on_bench("replicaset")
def test_a_replica_set_shrinks_where_its_siblings_have_pods_too(bench):
    above = [a.owner("Namespace/default", controller=True)]
    bench.stop()
    bench.create(*(a.meta(a.replica_set(1), name=name, ownerReferences=above) for name in "xy"))
    x, y = bench.all("ReplicaSet")
    places = {"alone": (x, "a"), "crowded": (x, "b"), "sibling": (y, "b")}
    bench.create(*(a.pod(name, owner=owner, nodeName=on) for name, (owner, on) in places.items()))
    bench.start()
    assert [each for each in bench.writes if "pods" in each] == ["DELETE pods/crowded"]


@on_bench("deployment")
def test_a_paused_rollout_rests_and_a_deleted_deployment_only_reports(bench):
    bench.create(a.meta(a.deployment(2), finalizers=a.HOLD))
    bench.change(DEPLOYMENT, template=image(2))
    bench.change(DEPLOYMENT, paused=True)
    assert bench.writes == ["PUT deployments/web/status"]
    bench.change(DEPLOYMENT, replicas=3)
    assert [each["reason"] for each in bench.link.events] == ["ScalingReplicaSet"]
    bench.delete(DEPLOYMENT)
    bench.change(DEPLOYMENT, paused=False, replicas=9)
    assert bench.writes == ["PUT deployments/web/status"]
    assert bench.conditions(DEPLOYMENT)["Progressing"] == "Unknown DeploymentPaused"


@on_bench("statefulset")
def test_a_missing_claim_does_not_keep_the_next_from_its_owner(bench):
    bench.create(a.stateful_set(1, volumeClaimTemplates=[a.claim("first"), a.claim("second")]))
    bench.become("ready")
    bench.patch("PersistentVolumeClaim", metadata={"finalizers": None})
    bench.delete("PersistentVolumeClaim")
    bench.change(STATEFUL_SET, persistentVolumeClaimRetentionPolicy={"whenDeleted": "Delete"})
    assert meta.is_controlled_by(
        bench.get("PersistentVolumeClaim/second-*"), bench.get(STATEFUL_SET)
    )


@pytest.mark.parametrize("kind", ["ReplicaSet", "StatefulSet", "DaemonSet"])
@on_bench("replicaset statefulset daemonset")
def test_an_advance_stops_for_the_first_pod_to_become_available_but_not_for_each_retry(bench, kind):
    workload = {
        "ReplicaSet": a.replica_set(2, minReadySeconds=4),
        "StatefulSet": a.stateful_set(2, minReadySeconds=4, podManagementPolicy="Parallel"),
        "DaemonSet": a.daemon_set(minReadySeconds=4),
    }[kind]
    bench.create(*a.nodes("ab"), workload)
    bench.stop()
    for name in bench.names("Pod"):
        bench.become("ready", name)
    bench.start()
    assert bench.timers == [(2, "EXACT")]
    bench.wait(4)
    bench.change(kind, minReadySeconds=0)
    bench.become("ready")
    assert not bench.timers
    for _ in range(5):
        bench.report(f"Pod/{bench.names('Pod')[-1]}", phase="Failed", message="Pod was rejected: x")
        if not bench.sent("POST pods"):
            break
    assert [wait for _, wait in bench.timers] == ["REPEATING"]


@on_bench("replicaset")
def test_a_replica_set_without_a_controller_ignores_crowded_nodes(bench):
    bench.create(*(a.pod(name, nodeName=on) for name, on in ("pa", "qb", "rb")))
    bench.create(a.replica_set(3))
    bench.change("ReplicaSet", replicas=2)
    assert [each for each in bench.writes if "DELETE" in each] == ["DELETE pods/p"]


@pytest.mark.parametrize(
    "workload",
    [a.replica_set(1), a.deployment(1), a.stateful_set(1), a.daemon_set(), a.job()],
    ids=lambda workload: workload["kind"],
)
@on_bench("replicaset deployment statefulset daemonset job")
def test_nothing_of_a_deleted_workload_stays_in_memory(bench, workload):
    bench.create(*a.nodes("a"), workload)
    bench.become("ready")
    for kind in (workload["kind"], "ReplicaSet", "Pod"):
        for name in bench.names(kind):
            bench.delete(f"{kind}/{name}")
    bench.wait(5)
    assert not bench.remembers("default/web")
