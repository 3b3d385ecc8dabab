import pytest

from podling.controlplane.apiserver.strategies import STRATEGIES
from podling.kube.kinds import JOB
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.strategies.trying import (
    Changes,
    created,
    refusals,
    status_refusals,
    update_refusals,
)

LABELS = {
    "controller-uid": "uid-1",
    "batch.kubernetes.io/controller-uid": "uid-1",
    "job-name": "a",
    "batch.kubernetes.io/job-name": "a",
}
INDEXED = {"spec.completionMode": "Indexed", "spec.completions": 5, "spec.parallelism": 5}
POLICY = "spec.podFailurePolicy.rules"


def true(*types: str) -> list[Object]:
    return [{"type": each, "status": "True"} for each in types]


DONE = {
    "startTime": "2026-01-01T00:00:00Z",
    "completionTime": "2026-01-01T00:01:00Z",
    "conditions": true("SuccessCriteriaMet", "Complete"),
}


def test_defaults_and_the_selector_of_its_own_pods() -> None:
    spec = created(JOB)["spec"]
    assert spec.pop("template")["metadata"]["labels"] == LABELS
    assert spec == {
        "completions": 1,
        "parallelism": 1,
        "backoffLimit": 6,
        "completionMode": "NonIndexed",
        "suspend": False,
        "manualSelector": False,
        "podReplacementPolicy": "TerminatingOrFailed",
        "selector": {"matchLabels": {"batch.kubernetes.io/controller-uid": "uid-1"}},
    }


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, []),
        (
            {"spec.template.spec.restartPolicy": None},
            [
                "spec.template.spec.restartPolicy: Required value: "
                'valid values: "OnFailure", "Never"'
            ],
        ),
        (
            {"spec.template.metadata.labels": {"job-name": "b"}},
            [
                "spec.template.metadata.labels[job-name]: Invalid value: "
                '{"job-name":"b","batch.kubernetes.io/job-name":"a","controller-uid":"uid-1",'
                '"batch.kubernetes.io/controller-uid":"uid-1"}: must be \'a\''
            ],
        ),
        (
            {"spec.completionMode": "Indexed", "spec.parallelism": 1},
            ["spec.completions: Required value: when completion mode is Indexed"],
        ),
        (
            {"spec.backoffLimitPerIndex": 1},
            [
                "spec.backoffLimitPerIndex: Invalid value: 1: requires indexed completion mode",
            ],
        ),
        (
            INDEXED | {"spec.maxFailedIndexes": 6},
            [
                "spec.backoffLimitPerIndex: Required value: when maxFailedIndexes is specified",
                "spec.maxFailedIndexes: Invalid value: 6: "
                "must be less than or equal to completions",
            ],
        ),
        (
            {"spec.managedBy": "me"},
            [
                'spec.managedBy: Invalid value: "me": '
                'must be a domain-prefixed path (such as "acme.io/foo")'
            ],
        ),
        (
            {POLICY: [{"action": "FailJob", "onExitCodes": {"operator": "In", "values": [2, 0]}}]},
            [
                f"{POLICY}[0].onExitCodes.values[1]: Invalid value: 0: "
                "must not be 0 for the In operator",
                f"{POLICY}[0].onExitCodes.values: Invalid value: [2,0]: must be ordered",
            ],
        ),
        (
            {POLICY: [{"action": "Ignore"}]},
            [
                f"{POLICY}[0]: Invalid value: "
                "specifying one of OnExitCodes and OnPodConditions is required"
            ],
        ),
        (
            INDEXED | {"spec.successPolicy.rules": [{"succeededIndexes": "1-2,2"}]},
            [
                'spec.successPolicy.rules[0].succeededIndexes: Invalid value: "1-2,2": error '
                "parsing succeededIndexes: non-increasing order, previous: 2, current: 2"
            ],
        ),
        (
            INDEXED
            | {"spec.successPolicy.rules": [{"succeededIndexes": "1-2", "succeededCount": 3}]},
            [
                "spec.successPolicy.rules[0].succeededCount: Invalid value: 3: must be less than "
                "or equal to 2 (the number of indexes in the specified succeededIndexes field)"
            ],
        ),
    ],
)
def test_mistakes_are_named_with_their_path(changes: Changes, expected: list[str]) -> None:
    assert refusals(JOB, changes) == expected


@pytest.mark.parametrize(
    ("first", "changes", "fields"),
    [
        ({}, {"spec.parallelism": 3, "spec.suspend": True}, []),
        ({}, {"spec.completions": 3}, ["spec.completions"]),
        (INDEXED, {"spec.completions": 3}, ["spec.completions"]),
        (INDEXED, {"spec.completions": 3, "spec.parallelism": 3}, []),
        ({}, {"spec.template.spec.nodeSelector": {"a": "b"}}, ["spec.template"]),
        ({"spec.suspend": True}, {"spec.template.spec.nodeSelector": {"a": "b"}}, []),
        ({"spec.suspend": True}, {"spec.template.spec.hostNetwork": True}, ["spec.template"]),
    ],
)
def test_little_of_a_job_may_change(first: Changes, changes: Changes, fields: list[str]) -> None:
    errors = update_refusals(JOB, changes, first)
    assert [error.partition(":")[0] for error in errors] == fields


@pytest.mark.parametrize(
    ("before", "status", "expected"),
    [
        ({}, {"active": 1, "ready": 1}, []),
        ({}, DONE, []),
        (
            {},
            {"ready": 1},
            ["status.ready: Invalid value: 1: cannot set more ready pods than active"],
        ),
        (
            {},
            DONE | {"conditions": true("Complete")},
            [
                "status.conditions: Invalid value: cannot set Complete=True condition without the "
                "SuccessCriteriaMet=true condition"
            ],
        ),
        (
            {},
            {"completedIndexes": "0"},
            [
                'status.completedIndexes: Invalid value: "0": '
                "cannot set non-empty completedIndexes when non-indexed completion mode"
            ],
        ),
        ({"ready": 1}, {"ready": 1, "succeeded": 1}, []),
        (
            {"succeeded": 2},
            {"succeeded": 1},
            ["status.succeeded: Invalid value: 1: cannot decrease the succeeded counter"],
        ),
        (
            DONE,
            DONE | {"completionTime": "2026-01-01T00:02:00Z"},
            [
                'status.completionTime: Invalid value: "2026-01-01T00:02:00Z": field is immutable',
            ],
        ),
    ],
)
def test_a_status_keeps_what_clients_rely_on(
    before: Object, status: Object, expected: list[str]
) -> None:
    assert status_refusals(JOB, status, before) == expected


def test_a_job_whose_name_is_no_hostname_is_warned_of() -> None:
    [warning] = STRATEGIES[JOB].warnings(created(JOB, {"metadata.name": "a.b"}))
    assert warning.startswith("metadata.name: this is used in Pod names and hostnames, which can")
