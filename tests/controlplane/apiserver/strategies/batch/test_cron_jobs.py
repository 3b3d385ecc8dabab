import pytest

from podling.kube.kinds import CRON_JOB
from tests.controlplane.apiserver.strategies.trying import Changes, created, refusals

JOB = "spec.jobTemplate.spec"


def test_defaults_leave_those_of_the_jobs_to_the_jobs() -> None:
    spec = created(CRON_JOB)["spec"]
    job = spec.pop("jobTemplate")["spec"]
    assert spec == {
        "schedule": "@daily",
        "concurrencyPolicy": "Allow",
        "suspend": False,
        "successfulJobsHistoryLimit": 3,
        "failedJobsHistoryLimit": 1,
    }
    assert list(job) == ["template"]
    assert job["template"]["spec"]["dnsPolicy"] == "ClusterFirst"


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, []),
        (
            {"spec.schedule": "", "spec.timeZone": "Europe/Berlin"},
            ["spec.schedule: Required value"],
        ),
        (
            {"spec.schedule": "* * *"},
            ['spec.schedule: Invalid value: "* * *": expected exactly 5 fields, found 3: [* * *]'],
        ),
        (
            {"spec.schedule": "TZ=UTC 0 0 * * *"},
            [
                'spec.schedule: Invalid value: "TZ=UTC 0 0 * * *": '
                "cannot use TZ or CRON_TZ in schedule, use timeZone field instead"
            ],
        ),
        (
            {"spec.timeZone": "Mars/Base"},
            ['spec.timeZone: Invalid value: "Mars/Base": unknown time zone Mars/Base'],
        ),
        (
            {"spec.timeZone": "../../etc/passwd"},
            [
                'spec.timeZone: Invalid value: "../../etc/passwd": '
                "unknown time zone ../../etc/passwd"
            ],
        ),
        (
            {"spec.concurrencyPolicy": "Maybe"},
            [
                'spec.concurrencyPolicy: Unsupported value: "Maybe": '
                'supported values: "Allow", "Forbid", "Replace"'
            ],
        ),
        (
            {f"{JOB}.selector": {"matchLabels": {"a": "b"}}, f"{JOB}.backoffLimit": -1},
            [
                f"{JOB}.backoffLimit: Invalid value: -1: must be greater than or equal to 0",
                f'{JOB}.selector: Invalid value: {{"matchLabels":{{"a":"b"}}}}: '
                "`selector` will be auto-generated",
            ],
        ),
        (
            {"metadata.name": "a" * 53},
            [f'metadata.name: Invalid value: "{"a" * 53}": must be no more than 52 characters'],
        ),
    ],
)
def test_mistakes_are_named_with_their_path(changes: Changes, expected: list[str]) -> None:
    assert refusals(CRON_JOB, changes) == expected
