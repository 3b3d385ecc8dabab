import pytest

from podling.controlplane.controllers.apps import deployment_status
from podling.controlplane.controllers.apps.deployment import DeploymentPlan, plan_deployment
from podling.controlplane.controllers.apps.deployment_status import Progress, plan_status
from podling.kube.deployments import revisions
from podling.kube.objects import conditions, meta
from podling.kube.objects.meta import Object
from podling.kube.objects.timestamps import format_time
from tests.controlplane.bench import on_bench
from tests.controlplane.controllers.objects import deployment, replica_set
from tests.twin import objects as a

NOW = 10_000.0


def reason(status: Object, type_: str) -> str:
    condition = conditions.find(status["conditions"], type_)
    return "" if condition is None else str(condition["reason"])


def test_a_template_without_replica_set_gets_one() -> None:
    plan = plan_deployment(deployment(3), [], old_pods_running=False)
    assert plan.create is not None
    assert plan.create["spec"]["replicas"] == 3
    assert plan.revision == 1


def test_a_new_template_begins_within_the_surge() -> None:
    old = replica_set(
        "old", 4, image="web:0", annotations={"deployment.kubernetes.io/revision": "5"}
    )
    plan = plan_deployment(deployment(4), [old], old_pods_running=True)
    assert plan.create is not None
    assert plan.create["spec"]["replicas"] == 1
    assert plan.revision == 6
    assert plan.scale == ()


def test_recreate_empties_waits_and_then_creates() -> None:
    web = deployment(2, strategy={"type": "Recreate"})
    old = replica_set("old", 2, image="web:0")
    plan = plan_deployment(web, [old], old_pods_running=True)
    assert [scale.replicas for scale in plan.scale] == [0]
    assert plan.create is None
    emptied = replica_set("old", 0, image="web:0")
    assert plan_deployment(web, [emptied], old_pods_running=True).create is None
    plan = plan_deployment(web, [emptied], old_pods_running=False)
    assert plan.create is not None
    assert plan.create["spec"]["replicas"] == 2


def test_a_paused_one_creates_nothing() -> None:
    plan = plan_deployment(deployment(paused=True), [], old_pods_running=False)
    assert (plan.create, plan.scale, plan.revision) == (None, (), 0)


def test_one_that_goes_does_nothing() -> None:
    going = deployment()
    going["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    plan = plan_deployment(going, [], old_pods_running=False)
    assert (plan.create, plan.scale, plan.delete) == (None, (), ())


def test_history_is_cut_when_all_is_done() -> None:
    web = deployment(1, revisionHistoryLimit=0)
    new, old = replica_set("new", 1), replica_set("old", 0, image="web:0")
    assert plan_deployment(web, [new, old], old_pods_running=False).delete == ()
    web["status"] = plan_status(web, new, [old], NOW)
    plan = plan_deployment(web, [new, old], old_pods_running=False)
    assert [meta.name(one) for one in plan.delete] == ["old"]


def test_the_status_counts_over_all_replica_sets() -> None:
    web = deployment(4)
    status = plan_status(web, replica_set("new", 2, 1), [replica_set("old", 3)], NOW)
    counts = {field: count for field, count in status.items() if field != "conditions"}
    assert counts == {
        "observedGeneration": 1,
        "replicas": 5,
        "updatedReplicas": 2,
        "readyReplicas": 4,
        "availableReplicas": 4,
        "unavailableReplicas": 1,
        "terminatingReplicas": 0,
    }
    assert reason(status, "Available") == "MinimumReplicasAvailable"
    assert reason(status, "Progressing") == "ReplicaSetUpdated"


def test_progress_completes_or_runs_out_of_time() -> None:
    web = deployment(2, progressDeadlineSeconds=60)
    begun = Progress(deployment_status.CREATED, "Created")
    web["status"] = plan_status(web, replica_set("n", 0), [], NOW, begun)
    assert reason(web["status"], "Progressing") == "NewReplicaSetCreated"
    assert deployment_status.seconds_to_deadline(web, web["status"], NOW) == 60.01
    half = plan_status(web, replica_set("n", 2, 1), [], NOW + 50)
    assert reason(half, "Progressing") == "ReplicaSetUpdated"
    web["status"] = half
    late = plan_status(web, replica_set("n", 2, 1), [], NOW + 111)
    assert reason(late, "Progressing") == "ProgressDeadlineExceeded"
    web["status"] = late
    done = plan_status(web, replica_set("n", 2), [], NOW + 200)
    assert reason(done, "Progressing") == "NewReplicaSetAvailable"
    assert deployment_status.seconds_to_deadline(web, done, NOW) is None


def test_losing_a_pod_later_is_no_new_rollout() -> None:
    web = deployment(2)
    web["status"] = plan_status(web, replica_set("n", 2), [], NOW)
    after = plan_status(web, replica_set("n", 2, 1), [], NOW + 5)
    assert reason(after, "Progressing") == "NewReplicaSetAvailable"


def test_time_does_not_count_while_it_is_paused() -> None:
    web = deployment(2, paused=True, progressDeadlineSeconds=1)
    paused = Progress(deployment_status.PAUSED, "Deployment is paused", "Unknown")
    web["status"] = plan_status(web, replica_set("n", 1), [], NOW, paused, rolling_out=False)
    later = plan_status(web, replica_set("n", 1), [], NOW + 100, paused, rolling_out=False)
    assert reason(later, "Progressing") == "DeploymentPaused"
    assert deployment_status.seconds_to_deadline(web, later, NOW + 100) is None


def test_the_trouble_of_a_replica_set_is_repeated() -> None:
    broken = replica_set("n", 2, 0)
    broken["status"]["conditions"] = [
        {"type": "ReplicaFailure", "status": "True", "reason": "FailedCreate", "message": "x"}
    ]
    status = plan_status(deployment(2), broken, [], NOW)
    assert reason(status, "ReplicaFailure") == "FailedCreate"
    assert reason(plan_status(deployment(2), replica_set("n"), [], NOW), "ReplicaFailure") == ""


def test_a_changed_condition_moves_to_the_end() -> None:
    web = deployment(1)
    for available, last in ((1, "Progressing"), (0, "Available")):
        web["status"] = plan_status(web, replica_set("n", 1, available), [], NOW)
        assert web["status"]["conditions"][-1]["type"] == last


def test_the_longest_deadline_means_none() -> None:
    status = plan_status(deployment(progressDeadlineSeconds=2**31 - 1), replica_set(), [], NOW)
    assert reason(status, "Progressing") == ""


def test_a_paused_one_neither_judges_progress_nor_touches_a_replica_set_of_its_size() -> None:
    plan = plan_deployment(deployment(paused=True), [replica_set()], old_pods_running=False)
    assert (plan.rolling_out, plan.scale) == (False, ())


REVISION = "deployment.kubernetes.io/revision"
RECREATE = {"type": "Recreate"}


@pytest.mark.parametrize(("own", "expected"), [(2, 5), (7, 7)])
def test_the_current_template_has_the_highest_number_in_every_state(own, expected) -> None:
    sets = [
        replica_set("new", annotations={REVISION: str(own)}),
        replica_set("old", 0, image="web:0", annotations={REVISION: "4"}),
    ]
    for web, rolls in (
        (deployment(), True),
        (deployment(strategy=RECREATE), True),
        (deployment(paused=True), False),
        (a.meta(deployment(), deletionTimestamp=format_time(NOW)), False),
    ):
        assert plan_deployment(web, sets, True) == DeploymentPlan(
            revision=expected, rolling_out=rolls
        )


def test_recreate_waits_for_each_set_that_wants_or_reports_pods() -> None:
    web = deployment(strategy=RECREATE)
    empty = replica_set("old", 0, image="web:0")
    for busy in (empty | {"status": {"replicas": 1}}, replica_set(image="web:0") | {"status": {}}):
        assert plan_deployment(web, [empty, busy], False).create is None


@pytest.mark.parametrize("notes", [{}, revisions.sizes(2, 3)])
def test_history_is_not_cut_while_a_set_is_scaled(notes) -> None:
    web = deployment(1, revisionHistoryLimit=0)
    old = replica_set("old", 0, image="web:0")
    web["status"] = plan_status(web, replica_set("new", 1), [], NOW)
    plan = plan_deployment(web, [replica_set("new", 2, annotations=notes), old], False)
    assert (len(plan.scale), plan.delete) == (1, ())


@on_bench("deployment")
def test_each_step_of_a_rollout_takes_one_write_of_each_object(bench) -> None:
    numbered = ["PATCH deployments/web/status", "PUT deployments/web/status"]
    with bench.lagging("Deployment"):
        bench.create(a.deployment(2))
    assert bench.writes[:3] == ["POST replicasets", *numbered]
    [first] = bench.names("ReplicaSet")
    assert bench.sent("PATCH *")[0] == {"metadata": {"annotations": {REVISION: "1"}}}
    written = bench.sent("PUT *")[0]
    assert written["status"] == bench.status("Deployment")
    assert written["status"]["unavailableReplicas"] == 2
    assert conditions.of(written, "Progressing")["message"] == f'Created new replica set "{first}"'
    bench.patch("Deployment", metadata={"labels": {"look": "again"}})
    assert not bench.asked
    for change, unavailable in (
        ({"spec": {"replicas": 3}}, 3),
        ({"spec": {"minReadySeconds": 1}}, 3),
        ({"metadata": {"annotations": {"why": "not"}}}, 3),
    ):
        bench.patch("Deployment", **change)
        assert bench.writes[:2] == [f"PUT replicasets/{first}", numbered[1]]
        assert len(bench.sent("PUT replicasets/*")) == 1
        assert bench.sent(numbered[1])[0]["status"]["unavailableReplicas"] == unavailable
    bench.change("Deployment", paused=True, template=a.template("ready:2"))
    assert bench.writes == numbered[1:]


@on_bench("deployment")
def test_a_name_that_a_foreign_or_different_set_has_counts_a_collision(bench) -> None:
    with bench.lagging("ReplicaSet"):
        bench.create(a.deployment(1))
        bench.change("Deployment", revisionHistoryLimit=5)
        status = bench.status("Deployment")
        assert (status["observedGeneration"], status.get("collisionCount"), bench.told) == (
            2,
            None,
            [],
        )
    bench.patch(
        "ReplicaSet", metadata={"ownerReferences": [a.owner("Namespace/default", controller=True)]}
    )
    assert bench.sent("PUT deployments/web/status")[0]["status"] == status | {"collisionCount": 1}
    _, second = bench.names("ReplicaSet")
    bench.change(f"ReplicaSet/{second}", template={"spec": a.pod_spec("ready:2")})
    assert (bench.status("Deployment")["collisionCount"], len(bench.all("ReplicaSet"))) == (2, 3)


@on_bench("deployment")
def test_a_refused_set_is_a_condition_only_if_there_is_a_deadline(bench) -> None:
    bench.create(a.deployment(1, progressDeadlineSeconds=2**31 - 1, paused=True))
    before = bench.conditions("Deployment")
    assert list(before) == ["Available"]
    with bench.refusing("POST replicasets"):
        bench.change("Deployment", paused=False)
        assert set(bench.writes) == {"POST replicasets"}
        text = f'Failed to create new replica set "{meta.name(bench.sent("POST *")[0])}": no'
        assert set(bench.told) == {f"Warning ReplicaSetCreateError: {text}"}
        bench.change("Deployment", progressDeadlineSeconds=9)
        assert bench.conditions("Deployment") == before | {
            "Progressing": "False ReplicaSetCreateError"
        }


@on_bench("deployment")
def test_an_expired_set_that_is_gone_already_holds_nothing_up(bench) -> None:
    bench.create(a.meta(a.replica_set(0, "ready:0"), labels=a.WEB))
    bench.report("ReplicaSet/web", observedGeneration=1, terminatingReplicas=1)
    with bench.refusing("DELETE *", 404):
        bench.create(a.deployment(0, paused=True, revisionHistoryLimit=0))
    assert bench.sent("DELETE *")[0]["propagationPolicy"] == "Background"
    assert bench.status("Deployment")["terminatingReplicas"] == 0


@on_bench("deployment")
def test_recreate_waits_for_every_old_pod_but_for_no_new_one(bench) -> None:
    bench.create(a.meta(a.replica_set(0, "ready:0"), name="old", labels=a.WEB))
    old = bench.get("ReplicaSet")
    bench.create(a.pod("p", owner=old), a.pod("q", owner=old))
    bench.create(a.deployment(1, strategy=RECREATE))
    assert "Progressing" not in bench.conditions("Deployment")
    bench.become("exit:0", "p")
    assert not bench.writes
    bench.delete("Pod/q")
    new = bench.get("ReplicaSet/web-*")
    bench.create(a.pod("r", owner=new), a.pod("s", owner=a.meta(old, name="gone", uid="x")))
    bench.change("ReplicaSet/web-*", replicas=0)
    assert bench.get("ReplicaSet/web-*")["spec"]["replicas"] == 1
    bench.create(a.meta(a.deployment(0, strategy=RECREATE), name="other"))
    bench.delete("Deployment/web")
    bench.delete("Pod/r")
    assert not bench.writes
