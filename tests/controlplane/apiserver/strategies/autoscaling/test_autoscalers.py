import pytest

from podling.kube.kinds import HORIZONTAL_POD_AUTOSCALER
from tests.controlplane.apiserver.strategies.trying import Changes, created, refusals

METRIC = "spec.metrics[0]"
QUEUE = {
    "type": "External",
    "external": {"metric": {"name": "length"}, "target": {"type": "Value", "value": "5"}},
}


def test_defaults() -> None:
    spec = created(HORIZONTAL_POD_AUTOSCALER, {"spec.behavior": {"scaleDown": {}}})["spec"]
    assert spec["minReplicas"] == 1
    assert spec["metrics"] == [
        {
            "type": "Resource",
            "resource": {
                "name": "cpu",
                "target": {"type": "Utilization", "averageUtilization": 80},
            },
        }
    ]
    assert spec["behavior"]["scaleDown"] == {
        "selectPolicy": "Max",
        "policies": [{"type": "Percent", "value": 100, "periodSeconds": 15}],
    }
    assert spec["behavior"]["scaleUp"]["stabilizationWindowSeconds"] == 0


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"spec.minReplicas": 0, "spec.metrics": [QUEUE]}, []),
        (
            {"spec.minReplicas": 0},
            [
                "spec.metrics: Forbidden: must specify at least one Object or External metric "
                "to support scaling to zero replicas"
            ],
        ),
        (
            {"spec.maxReplicas": 0},
            [
                "spec.maxReplicas: Required value: must be set and greater than 0",
                "spec.maxReplicas: Invalid value: 0: "
                "must be greater than or equal to `minReplicas`",
            ],
        ),
        (
            {"spec.scaleTargetRef.apiVersion": "v1"},
            [
                'spec.scaleTargetRef.apiVersion: Invalid value: "v1": '
                "apiVersion must specify API group"
            ],
        ),
        (
            {
                "spec.scaleTargetRef": {
                    "apiVersion": "v1", "kind": "ReplicationController", "name": "a",
                }
            },
            [],
        ),
        (
            {"spec.metrics": [{"type": "Pods"}]},
            [
                f"{METRIC}.pods: Required value: "
                "must populate information for the given metric source"
            ],
        ),
        (
            {"spec.metrics": [{"type": "Resource", "resource": {"name": "cpu"}, **{"pods": {}}}]},
            [
                f"{METRIC}.resource.target.type: Required value: must specify a metric target type",
                f'{METRIC}.resource.target.type: Invalid value: "": '
                "must be either Utilization, Value, or AverageValue",
                f"{METRIC}.resource.target.averageUtilization: Required value: "
                "must set either a target raw value or a target utilization",
                f"{METRIC}.pods: Forbidden: must populate the given metric source only",
            ],
        ),
        (
            {"spec.behavior.scaleUp": {"stabilizationWindowSeconds": 3601, "policies": []}},
            [
                "spec.behavior.scaleUp.stabilizationWindowSeconds: Invalid value: 3601: "
                "must be less than or equal to 3600",
                "spec.behavior.scaleUp.policies: Required value: must specify at least one Policy",
            ],
        ),
    ],
)  # fmt: skip
def test_mistakes_are_named_with_their_path(changes: Changes, expected: list[str]) -> None:
    assert refusals(HORIZONTAL_POD_AUTOSCALER, changes) == expected
