"""When CronJobs start their Jobs; the clock says Thursday, 17 December 2026, 12:00:30 UTC."""

from datetime import UTC, datetime
from typing import Any
from zoneinfo import ZoneInfo

import pytest

from podling.controlplane.controllers.batch import cron_schedule
from podling.controlplane.controllers.batch.cron_schedule import ScheduleError
from podling.kube.objects import cron, timestamps
from podling.kube.objects.meta import Object
from podling.kube.objects.timestamps import format_time
from tests.controlplane.controllers.objects import metadata

NOW = datetime(2026, 12, 17, 12, 0, 30, tzinfo=UTC).timestamp()


def cron_job(schedule: str, last: str = "2026-12-17T11:59:00Z", **spec: Any) -> Object:
    return {
        "metadata": metadata("tick", timestamps.parse_time(last)),
        "spec": {"schedule": schedule, **spec},
        "status": {"lastScheduleTime": last},
    }


@pytest.mark.parametrize(
    ("of", "due", "upcoming"),
    [
        (cron_job("* * * * *"), "12:00", 30),
        (cron_job("* * * * *", "2026-12-17T12:00:00Z"), None, 30),
        (cron_job("*/5 * * * *", "2026-12-17T11:30:00Z"), "12:00", 270),
        (cron_job("0 13 * * *", timeZone="Europe/Berlin"), "12:00", 24 * 3600 - 30),
        (cron_job("@every 40s"), "12:00", 30),
    ],
)
def test_what_is_due_and_what_comes_next(
    of: Object, due: str | None, upcoming: float | None
) -> None:
    found = cron_schedule.starts(of, NOW)
    assert (found.due and f"{found.due.astimezone(UTC):%H:%M}") == due
    assert found.upcoming == upcoming


def test_of_many_missed_starts_the_last_one_counts() -> None:
    found = cron_schedule.starts(cron_job("* * * * *", "2020-01-01T00:00:00Z"), NOW)
    assert found.missed_many
    assert found.due == datetime(2026, 12, 17, 12, 0, tzinfo=UTC)


def test_a_start_is_too_late_after_its_deadline() -> None:
    assert cron_schedule.starts(cron_job("0 12 * * *", startingDeadlineSeconds=31), NOW).due
    assert cron_schedule.starts(cron_job("0 12 * * *", startingDeadlineSeconds=29), NOW).due is None


@pytest.mark.parametrize(
    ("of", "reason"),
    [
        (cron_job("every day"), "UnparseableSchedule"),
        (cron_job("* * * * *", timeZone="Mars/Olympus"), "UnknownTimeZone"),
    ],
)
def test_what_cannot_be_read_is_told_once(of: Object, reason: str) -> None:
    with pytest.raises(
        ScheduleError, match=r'^(unparseable schedule|invalid timeZone): "'
    ) as caught:
        cron_schedule.starts(of, NOW)
    assert caught.value.reason == reason


@pytest.mark.parametrize(
    ("schedule", "expected"),
    [
        ("30 2 * * *", "2027-03-29 02:30"),  # on the 28th clocks go from 2:00 to 3:00
        ("0 0 29 2 *", "2028-02-29 00:00"),
        ("0 9 1 * mon", "2027-03-29 09:00"),
        ("0 9 * * 7-0", None),
    ],
)
def test_the_next_start_of_the_calendar(schedule: str, expected: str | None) -> None:
    after = datetime(2027, 3, 27, 12, 0, tzinfo=ZoneInfo("Europe/Berlin"))
    if expected is None:
        with pytest.raises(cron.CronError):
            cron.parse(schedule)
    else:
        start = cron.parse(schedule).next(after)
        assert f"{start:%Y-%m-%d %H:%M}" == expected


@pytest.mark.parametrize(
    ("schedule", "due"), [("@every 24h", "2026-12-29T00:00:00+00:00"), ("0 0,1 1 * *", None)]
)
def test_only_the_last_two_intervals_are_caught_up_on(schedule: str, due: str | None) -> None:
    overdue = {
        "spec": {"schedule": schedule},
        "status": {"lastScheduleTime": "2025-01-02T00:00:00Z"},
    }
    found = cron_schedule.starts(overdue, timestamps.parse_time("2026-12-29T19:00:00Z"))
    assert (found.due and found.due.isoformat()) == due


def test_the_latest_of_very_many_starts_is_due_after_a_long_first_interval() -> None:
    found = cron_schedule.starts(cron_job("* 0-12 17 * *", "2026-11-17T12:58:00Z"), NOW)
    assert found.due == datetime(2026, 12, 17, 12, tzinfo=UTC)
    assert found.upcoming == 30


@pytest.mark.parametrize("minutes", [0, 1, 2, 3, 100, 101])
@pytest.mark.parametrize("seconds", [0, 59.5])
def test_a_start_is_due_from_its_very_second_and_over_a_hundred_are_many(minutes, seconds) -> None:
    noon = datetime(2026, 12, 17, 12, tzinfo=UTC)
    of = cron_job("* * * * *", format_time(noon.timestamp() - 60 * minutes)) | {"status": None}
    expected = cron_schedule.Starts(noon if minutes else None, 60 - seconds, minutes > 100)
    assert cron_schedule.starts(of, noon.timestamp() + seconds) == expected


@pytest.mark.parametrize("minute", [99, 100, 101, 102, 103, 500, 779, 1400])
def test_the_search_among_dense_starts_ends_at_the_last(minute) -> None:
    midnight = timestamps.parse_time("2026-12-17T00:00:00Z")
    of = cron_job("* 0-12 17 * *", "2026-11-17T12:58:00Z")
    assert cron_schedule.starts(of, midnight + 60 * minute).due.timestamp() == midnight + 60 * min(
        minute, 779
    )


def test_a_deadline_does_not_bring_back_a_start_that_was_made() -> None:
    of = cron_job("* * * * *", "2026-12-17T12:00:00Z", startingDeadlineSeconds=600)
    assert cron_schedule.starts(of, NOW).due is None


def test_only_the_schedule_and_the_zone_reschedule() -> None:
    after = [
        cron_job("@daily"),
        cron_job("@hourly", timeZone="UTC"),
        cron_job("@hourly", suspend=True),
    ]
    assert [cron_schedule.is_rescheduled(cron_job("@hourly"), each) for each in after] == [
        True,
        True,
        False,
    ]
