"""When a CronJob starts its next Job, and which it has missed; pure.

Source: the Kubernetes document "CronJob", pkg/controller/cronjob.
"""

from dataclasses import dataclass
from datetime import UTC, datetime, tzinfo
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from podling.kube.objects import cron, meta, timestamps
from podling.kube.objects.cron import CronError, Schedule
from podling.kube.objects.meta import Object

MISSED_MANY = 100
"""Missed starts after which an Event suggests to check for clock skew."""


class ScheduleError(ValueError):
    """No start can be found out; `reason` is that of an Event."""

    def __init__(self, reason: str, message: str) -> None:
        super().__init__(message)
        self.reason = reason


@dataclass(frozen=True, slots=True)
class Starts:
    """What is due."""

    due: datetime | None
    """The last start that has come and was not made yet."""
    upcoming: float | None
    """Seconds until the next one; None if there is none."""
    missed_many: bool = False
    too_late: bool = False
    """`due` is longer ago than the CronJob's deadline allows."""


def starts(cron_job: Object, now: float) -> Starts:
    """Raises ScheduleError."""
    schedule, zone = _schedule(cron_job), _zone(cron_job)
    spec, status = cron_job["spec"], cron_job.get("status") or {}
    since = status.get("lastScheduleTime") or meta.metadata(cron_job)["creationTimestamp"]
    earliest = timestamps.parse_time(since)
    deadline = spec.get("startingDeadlineSeconds")
    if deadline is not None:
        earliest = max(earliest, now - deadline)
    due, missed = None, 0
    start = schedule.next(datetime.fromtimestamp(earliest, zone))
    if start is None:
        text = f"invalid schedule: {spec['schedule']} : it names no time that will ever come"
        raise ScheduleError("InvalidSchedule", text)
    while start is not None and start.timestamp() <= now:
        due, missed = start, missed + 1
        if missed > MISSED_MANY:  # however many there are, the last one counts
            due = _last(schedule, start, now)
        start = schedule.next(due)
    late = due is not None and deadline is not None and due.timestamp() + deadline < now
    upcoming = None if start is None else max(0.0, start.timestamp() - now)
    return Starts(due, upcoming, missed > MISSED_MANY, late)


def job_name(cron_job: Object, start: datetime) -> str:
    """The same for the same minute, so that a Job cannot be made twice."""
    return f"{meta.name(cron_job)}-{int(start.timestamp()) // 60}"


def _last(schedule: Schedule, start: datetime, now: float) -> datetime:
    """The last start up to `now`, found by halves between `start` and `now`."""
    while (following := schedule.next(start)) is not None and following.timestamp() <= now:
        middle = schedule.next(datetime.fromtimestamp((start.timestamp() + now) / 2, start.tzinfo))
        start = middle if middle is not None and middle.timestamp() <= now else following
    return start


def _schedule(cron_job: Object) -> Schedule:
    text = cron_job["spec"].get("schedule", "")
    try:
        return cron.parse(text)
    except CronError as error:
        raise ScheduleError(
            "UnparseableSchedule", f'unparseable schedule: "{text}" : {error}'
        ) from None


def _zone(cron_job: Object) -> tzinfo:
    name = cron_job["spec"].get("timeZone")
    if not name:
        return UTC
    try:
        return ZoneInfo(name)
    except (ZoneInfoNotFoundError, ValueError, OSError) as error:
        text = f'invalid timeZone: "{name}": {error}'
        raise ScheduleError("UnknownTimeZone", text) from None
