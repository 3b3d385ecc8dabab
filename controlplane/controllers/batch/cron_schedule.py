"""Computes when a CronJob starts its next Job, and which starts it has missed. Pure.

Source: the Kubernetes document "CronJob", pkg/controller/cronjob.
"""

from dataclasses import dataclass
from datetime import UTC, datetime, tzinfo
from functools import lru_cache
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from podling.kube.objects import cron, meta, timestamps
from podling.kube.objects.cron import CronError, Schedule
from podling.kube.objects.meta import Object

MISSED_MANY = 100
"""Number of missed starts after which an Event suggests checking for clock skew."""
_parse = lru_cache(maxsize=64)(cron.parse)


class ScheduleError(ValueError):
    """The CronJob's schedule or time zone is unusable. `reason` is the reason for the Event."""

    def __init__(self, reason: str, message: str) -> None:
        super().__init__(message)
        self.reason = reason


@dataclass(frozen=True, slots=True)
class Starts:
    """A CronJob's start that is due now, and the time until its next one."""

    due: datetime | None
    """The latest scheduled time that has passed without a Job being started."""
    upcoming: float | None
    """Seconds until the next scheduled start; None if there is none."""
    missed_many: bool = False


def starts(cron_job: Object, now: float) -> Starts:
    """Return a CronJob's due and upcoming starts at the time `now`. Raises ScheduleError."""
    schedule, zone = _schedule(cron_job), _zone(cron_job)
    spec, status = cron_job["spec"], cron_job.get("status") or {}
    since = status.get("lastScheduleTime") or meta.metadata(cron_job)["creationTimestamp"]
    earliest = timestamps.parse_time(since)
    deadline = spec.get("startingDeadlineSeconds")
    if deadline is not None:
        earliest = max(earliest, now - deadline)
    start = schedule.next(datetime.fromtimestamp(earliest, zone))
    if start is None:
        text = f"invalid schedule: {spec['schedule']} : it names no time that will ever come"
        raise ScheduleError("InvalidSchedule", text)
    start, missed = _skip_missed(schedule, start, now)
    due, seen = None, 0
    while start is not None and start.timestamp() <= now:
        seen += 1
        due = _last(schedule, start, now) if seen > MISSED_MANY else start
        start = schedule.next(due)
    upcoming = None if start is None else max(0.0, start.timestamp() - now)
    return Starts(due, upcoming, missed > MISSED_MANY)


def _skip_missed(schedule: Schedule, first: datetime, now: float) -> tuple[datetime | None, int]:
    """Return the first start that may still be due, and an estimate of how many were missed.

    As upstream, all intervals are taken to be like the first, and only the last two are searched.
    That keeps `@every` in step, and an uneven schedule may find nothing to catch up on.
    """
    second = schedule.next(first) if first.timestamp() <= now else None
    if second is None or second.timestamp() > now:
        return first, 0
    interval = second.timestamp() - first.timestamp()
    passed = int((now - first.timestamp()) // interval)
    since = first.timestamp() + (passed - 1) * interval
    return schedule.next(datetime.fromtimestamp(since, first.tzinfo)), passed + 1


def is_rescheduled(before: Object, after: Object) -> bool:
    """Whether an update has changed a CronJob's schedule or time zone."""
    return any(
        before["spec"].get(key) != after["spec"].get(key) for key in ("schedule", "timeZone")
    )


def job_name(cron_job: Object, start: datetime) -> str:
    """Return the Job's name, which depends only on the minute, so that it cannot be created
    twice.
    """
    return f"{meta.name(cron_job)}-{int(start.timestamp()) // 60}"


def _last(schedule: Schedule, start: datetime, now: float) -> datetime:
    """Return the latest scheduled time up to `now`, by binary search from `start`."""
    while (following := schedule.next(start)) is not None and following.timestamp() <= now:
        middle = schedule.next(datetime.fromtimestamp((start.timestamp() + now) / 2, start.tzinfo))
        start = middle if middle is not None and middle.timestamp() <= now else following
    return start


def _schedule(cron_job: Object) -> Schedule:
    text = cron_job["spec"].get("schedule", "")
    try:
        return _parse(text)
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
