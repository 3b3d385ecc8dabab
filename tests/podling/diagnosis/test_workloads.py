"""Pods are grouped under the object that their user edits."""

from podling.diagnosis import workloads
from podling.diagnosis.facts import LISTED, Facts
from podling.kube.objects import database_roles, meta, project_labels
from tests.podling.diagnosis.cluster_picture import NOW, made


def grouped(*objects):
    listed = {kind: [each for each in objects if each["kind"] == kind.kind] for kind in LISTED}
    return {
        (each.subject.kind, each.subject.name): list(map(meta.name, each.pods))
        for each in workloads.group(Facts(listed, NOW))
    }


def test_the_pod_of_a_standby_is_no_workload():
    standby = made("Pod", "standby", owner=made("PersistentVolumeClaim", "data"))
    standby["metadata"]["labels"] = {database_roles.STANDBY_POD: "1"}
    assert grouped(standby) == {}


def test_pods_belong_to_their_topmost_built_in_owner_newest_first():
    web, nightly = made("Deployment", "web"), made("CronJob", "nightly")
    revision, run = made("ReplicaSet", "web-1", owner=web), made("Job", "nightly-1", owner=nightly)
    database = made("StatefulSet", "db", owner=made("Database", "main"))
    assert grouped(
        *(web, nightly, revision, run, database, made("Deployment", "idle")),
        made("Pod", "old", owner=revision, age=9),
        made("Pod", "new", owner=revision, age=1),
        made("Pod", "run", owner=run),
        made("Pod", "db-0", owner=database),
        made("Pod", "worker", owner=made("Queue", "jobs")),
        made("Pod", "alone"),
    ) == {
        ("Deployment", "web"): ["new", "old"],
        ("Deployment", "idle"): [],
        ("CronJob", "nightly"): ["run"],
        ("StatefulSet", "db"): ["db-0"],
        ("Queue", "jobs"): ["worker"],
        ("Pod", "alone"): ["alone"],
    }


def test_a_one_off_command_is_not_judged_even_once_its_job_is_gone():
    labels = {project_labels.ONE_OFF: "web"}
    job, gone = made("Job", "run", labels=labels), made("Job", "gone")
    pods = (made("Pod", name, owner=it, labels=labels) for name, it in (("a", job), ("b", gone)))
    assert grouped(job, *pods) == {}


def test_objects_that_own_each_other_do_not_hang_the_diagnosis():
    one = made("Job", "one", owner=made("Job", "other"))
    found = grouped(one, made("Job", "other", owner=one), made("Pod", "p", owner=one))
    assert ["p"] in found.values()
