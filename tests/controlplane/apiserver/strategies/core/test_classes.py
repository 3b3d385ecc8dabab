import pytest

from podling.kube.kinds import PRIORITY_CLASS, RUNTIME_CLASS
from tests.controlplane.apiserver.strategies.trying import (
    Changes,
    created,
    refusals,
    update_refusals,
)


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"value": 10**9}, []),
        (
            {"value": 10**9 + 1},
            ["value: Forbidden: maximum allowed value of a user defined priority is 1000000000"],
        ),
        ({"metadata.name": "system-node-critical", "value": 2_000_001_000}, []),
        (
            {"metadata.name": "system-own"},
            [
                "metadata.name: Forbidden: priority class names with 'system-' prefix are reserved "
                "for system use only. error: system-own is not a known system priority class"
            ],
        ),
    ],
)
def test_a_priority_is_below_those_of_the_system(changes: Changes, expected: list[str]) -> None:
    assert refusals(PRIORITY_CLASS, changes) == expected


def test_what_a_class_means_to_its_pods_never_changes() -> None:
    assert created(PRIORITY_CLASS)["preemptionPolicy"] == "PreemptLowerPriority"
    assert update_refusals(PRIORITY_CLASS, {"value": 5, "description": "new"}) == [
        "value: Invalid value: 5: field is immutable"
    ]
    assert update_refusals(RUNTIME_CLASS, {"handler": "other"}) == [
        'handler: Invalid value: "other": field is immutable'
    ]
