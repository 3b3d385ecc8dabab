"""What each field of a Job and a CronJob does."""

from functools import partial

from podling.controlplane.controllers.batch import job_pods
from podling.controlplane.controllers.batch.job_backoff import Streak
from podling.kube.objects import meta
from podling.kube.objects.timestamps import format_time
from tests.controlplane.bench import EPOCH, on_bench
from tests.controlplane.controllers.objects import metadata, pod
from tests.controlplane.tables import check, given
from tests.fields import fields_read, missing_rows
from tests.twin import objects as a

NOW = 1000.0
SOURCES = ["controlplane/controllers/batch"]
PHASES = {"R": "Running", "T": "Running", "S": "Succeeded", "F": "Failed"}


def member(index, letter, ended, failures, where):
    """A pod that is `R`unning, `T`erminating, or has `S`ucceeded or `F`ailed with code 3."""
    end = {"exitCode": 3 * (letter == "F"), "finishedAt": format_time(ended)}
    state = {"terminated": end} if letter in "SF" else {}
    notes = {"job-completion-index": index, "job-index-failure-count": failures}
    return pod(
        str(index),
        uid=str(index),
        phase=PHASES[letter],
        deleting=letter == "T",
        ready=letter == "R",
        annotations={f"batch.kubernetes.io/{key}": str(value) for key, value in notes.items()},
        metadata={"finalizers": ["batch.kubernetes.io/job-tracking"]},
        status={where: [{"name": "main", "state": state, "restartCount": 2}]},
    )


def run_job(spec, pods="", ended=1, failures=0, where="containerStatuses", behind=False, **status):
    """The Job started 100 seconds ago."""
    status["startTime"] = format_time(NOW - 100)
    job = {"metadata": metadata("web"), "spec": a.job()["spec"] | spec, "status": status}
    members = [member(*each, ended, failures, where) for each in enumerate(pods)]
    plan = job_pods.plan_job(job, members, NOW, 10, behind, Streak())
    return plan.status | {
        "create": "".join("+" if index is None else str(index) for index in plan.create),
        "delete": "".join(map(meta.name, plan.delete)),
        "release": "".join(map(meta.name, plan.release)),
        "wait": plan.wait,
        "uncounted": plan.status["uncountedTerminatedPods"],
        "says": " ".join(f"{c['type']}:{c['reason']}" for c in plan.status.get("conditions", ())),
    }


indexed = partial(given, completionMode="Indexed", completions=3, parallelism=3)


def on_failure(action="FailJob", **rule):
    return given(podFailurePolicy={"rules": [{"action": action, **rule}]}).when(pods="F")


def on_exit(operator, code, action="FailJob", **more):
    return on_failure(action, onExitCodes={"operator": operator, "values": [code], **more})


def decided(how, status="True"):
    return [{"type": how, "status": status, "reason": "Earlier"}]


def succeeds(**rule):
    return indexed(successPolicy={"rules": [rule]})


RESTARTING = a.template(restartPolicy="OnFailure")
BY_POLICY = "FailureTarget:PodFailurePolicy"
TOO_OFTEN = "FailureTarget:BackoffLimitExceeded"
REACHED = "SuccessCriteriaMet:CompletionsReached"
ENOUGH = "SuccessCriteriaMet:SuccessPolicy"
JOB = [
    given().then(create="+", wait=0, says="", ready=0, terminating=0, active=None),
    given().when(behind=True).then(create=""),
    given(parallelism=0).when(pods="R").then(create="", delete="0", release="0", uncounted={}),
    given(parallelism=3).when(pods="R").then(create="++", active=1, ready=1),
    given(parallelism=3).when(pods="SR").then(create="", delete="", says="", release="0"),
    given(parallelism=3).when(pods="S").then(says=REACHED, uncounted={"succeeded": ["0"]}),
    given(parallelism=501).then(create="+" * 500),
    given(completions=0).then(
        create="", says=f"{REACHED} Complete:CompletionsReached", completionTime=format_time(NOW)
    ),
    given(completions=4, parallelism=3).when(pods="S", succeeded=1).then(create="++"),
    given(completions=3, parallelism=3)
    .when(succeeded=1, uncountedTerminatedPods={"succeeded": ["gone"]})
    .then(create="+", succeeded=2, uncounted={}),
    given()
    .when(conditions=decided("FailureTarget"))
    .then(create="", says="FailureTarget:Earlier Failed:Earlier"),
    given().when(conditions=decided("FailureTarget", "False")).then(create="+"),
    given()
    .when(conditions=decided("SuccessCriteriaMet"), failed=9)
    .then(says="SuccessCriteriaMet:Earlier Complete:Earlier"),
    given(suspend=False).when(pods="R").then(delete="", says=""),
    given(suspend=True).when(pods="R").then(delete="0", says="Suspended:JobSuspended"),
    given(activeDeadlineSeconds=0).when(pods="R").then(says="FailureTarget:DeadlineExceeded"),
    given(activeDeadlineSeconds=100).when(pods="R").then(delete="0", uncounted={"failed": ["0"]}),
    given(activeDeadlineSeconds=101).when(pods="R").then(delete="", wait=1),
    given(activeDeadlineSeconds=200).when(pods="F", ended=NOW).then(wait=10),
    given(activeDeadlineSeconds=1, suspend=True).then(says="Suspended:JobSuspended", wait=0),
    given().when(pods="F", failed=5).then(create="+", says=""),
    given().when(pods="F", failed=6).then(create="", says=TOO_OFTEN),
    given(backoffLimit=0).when(pods="R").then(says=""),
    given(backoffLimit=0).when(pods="F").then(says=TOO_OFTEN),
    given(backoffLimit=0).when(failed=1, behind=True).then(says=TOO_OFTEN),
    given(backoffLimit=0)
    .when(uncountedTerminatedPods={"failed": ["gone"]})
    .then(says=f"{TOO_OFTEN} Failed:BackoffLimitExceeded", completionTime=None),
    given(backoffLimit=9).when(pods="FFF", ended=NOW).then(create="", wait=40),
    given(backoffLimit=9).when(pods="F" * 8, ended=NOW).then(wait=600),
    given(backoffLimit=0, template=RESTARTING).then(says=""),
    given(backoffLimit=2, template=RESTARTING).when(pods="R").then(says=TOO_OFTEN),
    given(backoffLimit=2, template=RESTARTING)
    .when(pods="R", where="initContainerStatuses")
    .then(says=TOO_OFTEN),
    given(backoffLimit=3, template=RESTARTING).when(pods="RF").then(says=""),
    given().when(pods="T").then(create="+", terminating=1, uncounted={"failed": ["0"]}),
    given(podReplacementPolicy="Failed").when(pods="T").then(create="", uncounted={}, release=""),
    indexed(podReplacementPolicy="Failed").when(pods="T").then(create="12"),
    indexed()
    .when(pods="SR")
    .then(create="2", completedIndexes="0", succeeded=1, uncounted={}, failedIndexes=None),
    indexed(podReplacementPolicy="Failed", completions=4).when(pods="TRS").then(create="3"),
    indexed().when(completedIndexes="1").then(create="02"),
    indexed().when(pods="RRRR").then(delete="3"),
    indexed(parallelism=2).then(create="01"),
    indexed(backoffLimitPerIndex=0).when(pods="F", ended=NOW).then(create="12", failedIndexes="0"),
    indexed(backoffLimitPerIndex=0).when(failedIndexes="1").then(create="02"),
    indexed(backoffLimitPerIndex=0).when(pods="FSS").then(says="FailureTarget:FailedIndexes"),
    indexed(backoffLimitPerIndex=1).when(pods="F").then(create="012", release="", uncounted={}),
    indexed(backoffLimitPerIndex=2)
    .when(pods="F", failures=1, ended=NOW)
    .then(create="12", wait=20),
    indexed(backoffLimitPerIndex=0, maxFailedIndexes=0)
    .when(pods="F")
    .then(says="FailureTarget:MaxFailedIndexesExceeded"),
    indexed(backoffLimitPerIndex=0, maxFailedIndexes=1).when(pods="F").then(says=""),
    indexed(backoffLimitPerIndex=5, **on_exit("In", 3, "FailIndex").spec)
    .when(pods="F")
    .then(failedIndexes="0"),
    indexed(backoffLimitPerIndex=0, **on_exit("In", 3, "Ignore").spec)
    .when(pods="F")
    .then(failedIndexes=""),
    on_exit("In", 3).then(says=BY_POLICY),
    on_exit("In", 3).when(where="initContainerStatuses").then(says=BY_POLICY),
    on_exit("In", 4).then(says=""),
    on_exit("NotIn", 3).then(says=""),
    on_exit("NotIn", 4).then(says=BY_POLICY),
    on_exit("In", 3, containerName="main").then(says=BY_POLICY),
    on_exit("In", 3, containerName="other").then(says=""),
    on_exit("In", 3, "Ignore").then(uncounted={}, release="0"),
    on_exit("In", 3, "Count").then(uncounted={"failed": ["0"]}),
    on_failure(onPodConditions=[{"type": "Ready"}]).then(says=""),
    on_failure(onPodConditions=[{"type": "Ready"}]).when(pods="R").then(says=""),
    on_failure(onPodConditions=[{"type": "Ready", "status": "False"}]).then(says=BY_POLICY),
    succeeds(succeededCount=0).when(pods="SRR").then(says=ENOUGH),
    succeeds(succeededCount=0).when(pods="RRR").then(says=""),
    succeeds(succeededCount=2).when(pods="SRR").then(says=""),
    succeeds(succeededCount=2).when(pods="SRS").then(says=ENOUGH, delete="1", uncounted={}),
    succeeds(succeededIndexes="1-2").when(pods="SSR").then(says=""),
    succeeds(succeededIndexes="1-2").when(pods="RSS").then(says=ENOUGH),
    succeeds(succeededIndexes="1-2", succeededCount=1).when(pods="SRR").then(says=""),
    succeeds(succeededIndexes="1-2", succeededCount=1).when(pods="RSR").then(says=ENOUGH),
]
EMPTY_JOB = [
    given().when(seconds=9).then(complete=True, deleted=False),
    given(ttlSecondsAfterFinished=0).when(seconds=1).then(deleted=True),
    given(ttlSecondsAfterFinished=5).when(seconds=4).then(deleted=False),
    given(ttlSecondsAfterFinished=5).when(seconds=5).then(deleted=True),
    given(managedBy="kubernetes.io/job-controller").when(seconds=1).then(complete=True),
    given(managedBy="example.com/queue").when(seconds=1).then(complete=False),
]
"""The fields that only the controller's loop reads, on a Job that needs no pod."""


def test_each_field_of_a_job_has_its_effect():
    check(JOB, run_job)


@on_bench("job")
def test_a_job_has_a_manager_and_a_time_to_live(bench):
    def outcome(spec, seconds):
        name = f"job-{len(bench.all('Job'))}"
        bench.create(a.meta(a.job(completions=0, **spec), name=name))
        bench.wait(seconds)
        deleted = "foregroundDeletion" in meta.finalizers(bench.get(f"Job/{name}"))
        return {"complete": "Complete" in bench.conditions(f"Job/{name}"), "deleted": deleted}

    check(EMPTY_JOB, outcome)


def test_each_field_of_a_job_that_is_read_has_its_rows():
    read = fields_read("batch.v1.JobSpec", sources=SOURCES, opaque=["PodTemplateSpec"])
    never_stored = [
        "JobSpec.managedBy zero",
        "PodFailurePolicyOnExitCodesRequirement.containerName zero",
        "PodFailurePolicyOnPodConditionsPattern.status zero",
        "SuccessPolicyRule.succeededIndexes zero",
    ]
    assert not missing_rows(read, [row.spec for row in JOB + EMPTY_JOB], never_stored)


HOURLY = {"schedule": "0 * * * *", "jobTemplate": a.cron_job()["spec"]["jobTemplate"]}
CRON_JOB = [
    given().then(jobs=["1:00", "2:00"], active=2),
    given(schedule="0 2 * * *").then(jobs=["2:00"]),
    given(schedule="0 10 * * *", timeZone="Etc/GMT-9").then(jobs=["1:00"]),
    given(suspend=False, concurrencyPolicy="Forbid").then(jobs=["1:00"], active=1),
    given(concurrencyPolicy="Replace").then(jobs=["2:00"], active=1),
    given(suspend=True).then(jobs=[]),
    given(startingDeadlineSeconds=0).then(jobs=[]),
    given(startingDeadlineSeconds=590).then(jobs=[]),
    given(startingDeadlineSeconds=610).then(jobs=["1:00", "2:00"]),
    given().when(end="Complete").then(jobs=["1:00", "2:00"], active=0, succeeded=True),
    given(successfulJobsHistoryLimit=0).when(end="Complete").then(jobs=[], succeeded=True),
    given(successfulJobsHistoryLimit=1).when(end="Complete").then(jobs=["2:00"]),
    given().when(end="Failed").then(jobs=["2:00"], active=0, succeeded=False),
    given(failedJobsHistoryLimit=0).when(end="Failed").then(jobs=[]),
    given(failedJobsHistoryLimit=2).when(end="Failed").then(jobs=["1:00", "2:00"]),
]


@on_bench("cronjob")
def test_each_field_of_a_cron_job_has_its_effect(bench):
    """The controller wakes at 1:10 and at 2:10."""
    names = [f"row{number}" for number in range(len(CRON_JOB))]
    rows = zip(names, CRON_JOB, strict=True)
    bench.create(*(a.thing("CronJob", name, spec=HOURLY | row.spec) for name, row in rows))
    for minutes in (70, 130):
        bench.skip(EPOCH + 60 * minutes - bench.clock())

    def outcome(_, end=""):
        name, now = names.pop(0), format_time(bench.clock())
        for job in bench.names(f"Job/{name}-*") if end else ():
            first, time = (
                ("FailureTarget", None) if end == "Failed" else ("SuccessCriteriaMet", now)
            )
            listed = [{"type": each, "status": "True"} for each in (first, end)]
            bench.report(f"Job/{job}", conditions=listed, startTime=now, completionTime=time)
        minutes = [int(job.split("-")[1]) % 1440 for job in bench.names(f"Job/{name}-*")]
        status = bench.status(f"CronJob/{name}")
        return {
            "jobs": [f"{each // 60}:{each % 60:02}" for each in minutes],
            "active": len(status.get("active", ())),
            "succeeded": status.get("lastSuccessfulTime") == now,
        }

    check(CRON_JOB, outcome)


def test_each_field_of_a_cron_job_that_is_read_has_its_rows():
    read = fields_read("batch.v1.CronJobSpec", sources=SOURCES, opaque=["JobTemplateSpec"])
    specs = [HOURLY | row.spec for row in CRON_JOB]
    assert not missing_rows(read, specs, excused=["CronJobSpec.timeZone zero"])  # It is invalid.
