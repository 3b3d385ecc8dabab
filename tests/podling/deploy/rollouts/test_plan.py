"""The history, the drafts and the steps that follow from a project's objects, without a cluster."""

import dataclasses

import pytest

from podling.deploy import own_objects
from podling.deploy.live import CLAIM, key
from podling.deploy.model import ProjectError
from podling.deploy.releases.history import KEPT, pending_release
from podling.deploy.releases.release import FAILED, SUCCEEDED
from podling.deploy.rollouts import plan
from podling.deploy.rollouts.steps import Annotate, Await, Delete, Patch, Put
from podling.kube import kinds
from podling.kube.deployments import release_labels
from podling.kube.objects import meta
from podling.kube.objects.project_labels import ONE_OFF
from tests.podling.deploy import made_projects
from tests.podling.deploy.simulated_projects import DATA, job, service
from tests.podling.deploy.stored_projects import Stored


@pytest.fixture
def shop():
    return Stored()


def named(steps, kind):
    return {f"{it.obj['kind']}/{meta.name(it.obj)}" for it in steps if isinstance(it, kind)}


def objects_of(name):
    usual = (f"{kind}/{name}" for kind in ("Deployment", "Service", "Ingress"))
    return {*usual, f"NetworkPolicy/{name}-default"}


def test_the_fallback_release_is_the_last_successful_one_unless_the_project_is_down(shop):
    shop.deploy(service("web"))
    shop.deploy(service("web", "2"), outcome=FAILED)
    history = shop.history
    assert (history.previous.number, history.current.number, history.next_number) == (1, 1, 3)
    assert history.recovered is None
    shop.record(shop.drafts.down())
    assert shop.history.previous is None


@pytest.mark.parametrize("flaw", ["", "unready", "edited", "deleted"])
def test_a_failed_first_release_counts_as_successful_once_all_its_services_are_ready(shop, flaw):
    shop.deploy(service("web"), service("db"), outcome=FAILED)
    if flaw == "unready":
        shop.deployment("db")["status"]["availableReplicas"] = 0
    elif flaw == "edited":
        own_objects.container(shop.deployment("db"))["image"] = "other"
    elif flaw == "deleted":
        del shop.objects[kinds.DEPLOYMENT, "db"]
    assert (shop.history.previous is None) == bool(flaw)


def test_a_running_project_without_release_records_is_treated_as_release_1(shop):
    shop.add(*made_projects.objects(service("web")))
    assert (shop.history.previous.number, shop.history.next_number) == (1, 2)


def test_the_oldest_release_records_expire_except_for_the_last_two_successful_ones(shop):
    for outcome in (SUCCEEDED, SUCCEEDED, SUCCEEDED, FAILED):
        shop.deploy(service("web"), outcome=outcome)
    assert not shop.history.expired(5)
    for _ in range(KEPT - 3):
        shop.deploy(service("web"), outcome=FAILED)
    assert shop.history.expired(KEPT + 2) == [1, 4]


def test_a_secret_is_deleted_only_when_no_workload_or_kept_release_refers_to_it(shop):
    releases = [shop.deploy(service("web", version)) for version in "123"]
    first, _, _ = (
        own_objects.container(each.workloads["web"])["envFrom"][0]["secretRef"]["name"]
        for each in releases
    )
    assert named(plan.unused(shop.live, [1], releases[1:2]), Delete) == {
        *("ConfigMap/podling-release-1", "Secret/podling-release-1", f"Secret/{first}")
    }


def test_the_rollback_labels_of_a_release_that_has_succeeded_are_ignored(shop):
    previous, web = shop.deploy(service("web")), shop.deployment("web")
    for number, is_open in (1, False), (2, True):
        web["metadata"]["labels"] |= release_labels.PendingRelease(number).labels()
        assert bool(pending_release(web, previous)) == is_open


def test_an_unchanged_service_keeps_its_pods_even_after_kubectl_rollout_restart(shop):
    shop.deploy(service("web", claims=DATA))
    template = shop.deployment("web")["spec"]["template"]
    template["metadata"]["annotations"]["kubectl.kubernetes.io/restartedAt"] = "now"
    planned = shop.plan(shop.draft(service("web", claims=DATA)))
    [put] = (
        it.obj for it in planned.attempt if isinstance(it, Put) and "template" in it.obj["spec"]
    )
    assert (planned.changes_pods, put["spec"]["template"]) == (False, template)


def test_a_plan_deletes_old_objects_only_after_all_new_services_are_ready(shop):
    shop.deploy(service("old", claims=DATA))
    planned = shop.plan(shop.draft(service("web", needs=["db"]), service("db"), job()))
    waits = [each for each in planned.attempt if isinstance(each, Await)]
    assert [(sorted(it.needed), it.is_final) for it in waits] == [
        (["db"], False),
        (["db", "migrate", "web"], True),
    ]
    assert not named(planned.attempt, Delete) and not named(planned.conclusion, Put)
    assert named(planned.conclusion, Delete) == objects_of("old")


def test_only_claims_get_their_new_annotations_before_a_release_has_succeeded(shop):
    shop.deploy(service("web", claims=DATA))
    changed = service("web", claims=[DATA[0]._replace(identity="new")], aliases=["other"])
    assert named(shop.plan(shop.draft(changed)).attempt, Annotate) == {f"{CLAIM.kind}/data"}


def test_a_deploy_refuses_to_replace_an_object_that_it_did_not_create(shop):
    shop.add({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}})
    with pytest.raises(ProjectError, match="was not made by"):
        shop.plan(shop.draft(service("web")))


def test_a_job_with_a_schedule_does_not_run_during_a_deploy(shop):
    planned = shop.plan(shop.draft(service("nightly", port=0, schedule="0 3 * * *")))
    assert "Job/nightly" not in named(planned.attempt, Put)
    assert named(planned.conclusion, Put) == {"CronJob/nightly"}


def test_one_off_jobs_are_deleted_by_deploy_down_but_not_by_a_deploy(shop):
    shop.deploy(service("web", claims=DATA))
    for name, labels in ("run", {ONE_OFF: "web"}), ("mine", {}):
        metadata = {"name": name, "labels": labels}
        shop.add({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata})
    assert not named(shop.plan(shop.draft(service("web", "2", claims=DATA))).conclusion, Delete)
    removed = named(shop.plan(shop.drafts.down()).conclusion, Delete)
    assert removed == {*objects_of("web"), "Job/run"}


def test_undoing_a_failed_release_deletes_its_new_objects_except_for_claims(shop):
    previous = shop.deploy(service("web"))
    shop.deploy(service("web", port=81), service("new", claims=DATA), outcome=FAILED)
    steps = plan.back(previous, shop.live)
    assert named(steps, Delete) == objects_of("new")
    assert named(steps, Put) == {"Service/web", "NetworkPolicy/web-default"}
    assert all(each.obj in previous.objects for each in steps if isinstance(each, Put))
    assert steps[-1] == Await(["web"], ["web"], is_final=True)


def test_a_completed_service_starts_again_once_it_is_declared_as_long_running(shop):
    shop.deploy(service("seed", port=0, may_complete=True), service("web"))
    shop.complete("seed")
    shop.deploy(service("web"))
    draft = shop.draft(service("seed", port=0))
    attempt = shop.plan(dataclasses.replace(draft, runs_jobs=False)).attempt
    puts = {key(each.obj): each.obj for each in attempt if isinstance(each, Put)}
    assert puts[kinds.DEPLOYMENT, "seed"]["spec"]["replicas"] == 1


def test_a_deploy_keeps_the_running_replica_count_unless_it_is_given_or_the_pods_completed(shop):
    def replicas(**settings):
        return shop.draft(service("web", **settings)).release.workloads["web"]["spec"]["replicas"]

    shop.deploy(service("web", replicas=3))
    assert (replicas(), replicas(replicas=2)) == (3, 2)
    shop.complete("web")
    assert replicas() == 1


@pytest.mark.parametrize(("image", "claims"), [("postgres:15", DATA), ("postgres:16", [])])
def test_a_rollback_keeps_the_current_image_volume_and_variables_of_a_database(shop, image, claims):
    shop.deploy(service("db", image=image, claims=claims), service("gone"))
    current = shop.deploy(service("db", "2", image="postgres:16", claims=DATA))
    shop.record(back := shop.drafts.rollback(None, ()))
    assert [meta.name(it) for it in back.release.objects if it["kind"] == CLAIM.kind] == ["data"]
    assert "gone" in back.release.workloads and not back.runs_jobs
    for later in (back, shop.drafts.env({"A": "b"}, ())):
        assert later.release.workloads["db"] == current.workloads["db"]


@pytest.mark.parametrize(
    ("path", "save", "restore"),
    [
        ("/data", "tar -c -C /data .", "tar -x -C /data"),
        ("/var/lib/postgresql/data", "sh -c 'pg_dumpall ", "sh -c 'until pg_isready "),
    ],
)
def test_the_error_about_data_outside_any_volume_has_commands_to_save_and_restore_it(
    shop, path, save, restore
):
    shop.deploy(service("db"))
    shop.start_pod("db")
    claims = [DATA[0]._replace(target=path, is_implied=True)]
    with pytest.raises(ProjectError) as refusal:
        shop.plan(shop.draft(service("db", claims=claims)))
    _, saving, _, restoring, _ = str(refusal.value).split("`")
    assert f"exec deployment/db -- {save}" in saving and " >db.dump && " in saving
    assert f"exec deployment/db -i -- {restore}" in restoring and restoring.endswith(" <db.dump")


def test_a_failed_first_release_without_deployments_never_counts_as_successful(shop):
    shop.deploy(job(), outcome=FAILED)
    shop.record(shop.drafts.env({"PASSWORD": "a"}, ()), FAILED)
    assert shop.history.previous is None


def test_deploy_down_keeps_the_variables_of_a_failed_first_release(shop):
    shop.deploy(job(), outcome=FAILED)
    shop.record(shop.drafts.env({"PASSWORD": "a"}, ()), FAILED)
    assert "PASSWORD" in str(shop.drafts.down().release.settings)


@pytest.mark.parametrize(
    ("version", "condition", "runs"),
    [("1", "Complete", False), ("2", "Complete", True), ("1", "Failed", True)],
)
def test_a_migration_runs_again_after_a_change_or_a_failure(shop, version, condition, runs):
    shop.deploy(job())
    shop.objects[kinds.JOB, "migrate"]["status"]["conditions"][0]["type"] = condition
    attempt = shop.plan(shop.draft(job(version))).attempt
    assert ["Job/migrate" in named(attempt, each) for each in (Delete, Put)] == [runs] * 2


@pytest.mark.parametrize("condition", ["Complete", "Failed"])
def test_a_rollback_removes_only_a_job_that_has_failed(shop, condition):
    shop.deploy(service("web"))
    shop.deploy(service("web"), service("new"), job())
    shop.objects[kinds.JOB, "migrate"]["status"]["conditions"][0]["type"] = condition
    removed = named(shop.plan(shop.drafts.rollback(None, ())).conclusion, Delete)
    assert removed >= objects_of("new")
    assert ("Job/migrate" in removed) == (condition == "Failed")


@pytest.mark.parametrize("state", ["running", "ended", "unscheduled"])
def test_undoing_a_failed_release_deletes_a_job_only_if_its_pod_has_not_started(shop, state):
    previous = shop.deploy(service("web"))
    shop.deploy(service("web"), job(), outcome=FAILED)
    if state != "ended":
        del (migration := shop.objects[kinds.JOB, "migrate"])["status"]
        metadata = {"name": "pod", "ownerReferences": [meta.controller_reference(migration)]}
        spec = {"nodeName": "a" if state == "running" else ""}
        shop.add({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    removed = named(plan.back(previous, shop.live), Delete)
    assert ("Job/migrate" in removed) == (state == "unscheduled")


@pytest.mark.parametrize("change", [{"version": "2"}, {"replicas": 2}])
def test_a_changed_deployment_is_labelled_with_the_state_to_restore_on_failure(shop, change):
    previous = shop.deploy(service("web"))
    shop.start_pod("web")
    attempt = shop.plan(shop.draft(service("web", **change))).attempt
    shop.add(*(each.obj for each in attempt if isinstance(each, Put)))
    pending = release_labels.of(shop.deployment("web"))
    assert (pending.release, pending.replicas) == (2, 1)
    undone = next(each for each in plan.back(previous, shop.live) if isinstance(each, Patch))
    assert release_labels.setting("/spec/replicas", 1) in undone.operations


def test_a_service_is_stopped_before_another_service_takes_over_its_volume(shop):
    assert f"{CLAIM.kind}/data" in named(shop.plan(shop.draft(job(claims=DATA))).attempt, Put)
    shop.deploy(service("old", claims=DATA))
    attempt = shop.plan(shop.draft(service("new", claims=DATA))).attempt
    [stop] = (each for each in attempt if isinstance(each, Patch))
    assert (
        stop.deployment == "old" and release_labels.setting("/spec/replicas", 0) in stop.operations
    )
    [labels] = (it["value"] for it in stop.operations if it["path"] == "/metadata/labels")
    assert release_labels.of({"metadata": {"labels": labels}}).replicas == 1
    assert "Deployment/new" in named(attempt[attempt.index(stop) :], Put)


@pytest.mark.parametrize(
    ("version", "runs_jobs", "replicas"), [("1", True, 0), ("2", True, 1), ("2", False, 0)]
)
def test_a_completed_service_runs_again_only_if_a_deploy_changes_it(
    shop, version, runs_jobs, replicas
):
    shop.deploy(service("seed", port=0, may_complete=True))
    shop.complete("seed")
    draft = shop.draft(service("seed", version, port=0, may_complete=True))
    attempt = shop.plan(dataclasses.replace(draft, runs_jobs=runs_jobs)).attempt
    shop.add(*(each.obj for each in attempt if isinstance(each, Put)))
    assert shop.deployment("seed")["spec"]["replicas"] == replicas


def test_a_deploy_after_a_killed_deploy_still_falls_back_to_the_last_good_revision(shop):
    shop.deploy(service("web"))
    shop.deploy(service("web", "2"), outcome=FAILED)
    shop.deployment("web")["metadata"]["labels"] |= release_labels.PendingRelease(
        2, "first", 1
    ).labels()
    attempt = shop.plan(shop.draft(service("web", "2"))).attempt
    shop.add(*(each.obj for each in attempt if isinstance(each, Put)))
    assert release_labels.of(shop.deployment("web")) == release_labels.PendingRelease(3, "first", 1)
