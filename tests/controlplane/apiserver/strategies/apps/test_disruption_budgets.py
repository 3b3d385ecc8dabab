import pytest

from podling.kube.kinds import POD_DISRUPTION_BUDGET
from tests.controlplane.apiserver.strategies.trying import Changes, refusals


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"spec.minAvailable": "50%"}, []),
        (
            {"spec.minAvailable": 1, "spec.maxUnavailable": 1},
            [
                'spec: Invalid value: {"minAvailable":1,"maxUnavailable":1}: '
                "minAvailable and maxUnavailable cannot be both set"
            ],
        ),
        (
            {"spec.unhealthyPodEvictionPolicy": "Never"},
            [
                'spec.unhealthyPodEvictionPolicy: Unsupported value: "Never": '
                'supported values: "AlwaysAllow", "IfHealthyBudget"'
            ],
        ),
    ],
)
def test_mistakes_are_named_with_their_path(changes: Changes, expected: list[str]) -> None:
    assert refusals(POD_DISRUPTION_BUDGET, changes) == expected
