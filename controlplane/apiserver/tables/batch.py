"""Table columns for Jobs and CronJobs."""

from typing import Any

from podling.controlplane.apiserver.tables import ages
from podling.controlplane.apiserver.tables.columns import (
    AGE,
    NAME,
    Column,
    Printer,
    number,
    text,
)
from podling.controlplane.apiserver.tables.workloads import WIDE, wide_cells
from podling.kube.objects import meta, timestamps
from podling.kube.objects.meta import Object

_STATES = {
    "Complete": "Complete",
    "Failed": "Failed",
    "": "Terminating",
    "Suspended": "Suspended",
    "FailureTarget": "FailureTarget",
    "SuccessCriteriaMet": "SuccessCriteriaMet",
}
"""The STATUS to show for each true condition; the first match wins. "" means being deleted."""


def _job(obj: Object, now: float) -> list[Any]:
    return [
        meta.name(obj),
        _state(obj),
        _completions(obj),
        _duration(obj.get("status") or {}, now),
        ages.age(obj, now),
        *wide_cells(obj.get("spec") or {}),
    ]


def _state(job: Object) -> str:
    conditions = (job.get("status") or {}).get("conditions") or ()
    holds = {each["type"] for each in conditions if each["status"] == "True"}
    if meta.is_deleting(job):
        holds.add("")
    return next((shown for kind, shown in _STATES.items() if kind in holds), "Running")


def _completions(job: Object) -> str:
    spec, succeeded = job.get("spec") or {}, (job.get("status") or {}).get("succeeded", 0)
    if (wanted := spec.get("completions")) is not None:
        return f"{succeeded}/{wanted}"
    workers = spec.get("parallelism") or 0
    return f"{succeeded}/1 of {workers}" if workers > 1 else f"{succeeded}/1"


def _duration(status: Object, now: float) -> str:
    if not (start := status.get("startTime")):
        return ""
    end = status.get("completionTime")
    seconds = (timestamps.parse_time(end) if end else now) - timestamps.parse_time(start)
    return ages.human_duration(seconds)


def _cron_job(obj: Object, now: float) -> list[Any]:
    spec, status = obj.get("spec") or {}, obj.get("status") or {}
    last = status.get("lastScheduleTime")
    return [
        meta.name(obj),
        spec.get("schedule"),
        spec.get("timeZone") or "<none>",
        str(spec.get("suspend", "<unset>")),
        len(status.get("active") or ()),
        ages.since(last, now) if last else "<none>",
        ages.age(obj, now),
        *wide_cells((spec.get("jobTemplate") or {}).get("spec") or {}),
    ]


JOBS = Printer(
    columns=(
        NAME,
        text("Status", "How the job stands."),
        text("Completions", "Pods that have succeeded, of all that must."),
        text("Duration", "Time from the start to the completion, or until now."),
        AGE,
        *WIDE,
    ),
    cells=_job,
)

CRON_JOBS = Printer(
    columns=(
        NAME,
        text("Schedule", "When jobs are started, in cron's notation."),
        text("Timezone", "Where the schedule is read."),
        Column("Suspend", "boolean", "Whether no further jobs are started."),
        number("Active", "Jobs that run."),
        text("Last Schedule", "Time since a job was last started."),
        AGE,
        *WIDE,
    ),
    cells=_cron_job,
)
