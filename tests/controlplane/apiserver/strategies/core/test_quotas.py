import pytest

from podling.kube.kinds import LIMIT_RANGE, RESOURCE_QUOTA
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.strategies.trying import (
    Changes,
    created,
    refusals,
    status_refusals,
    update_refusals,
)


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"spec.hard": {"pods": "5", "requests.cpu": "1", "count/jobs.batch": "3"}}, []),
        (
            {"spec.hard": {"pods": "500m"}},
            ['spec.hard[pods]: Invalid value: "500m": must be an integer'],
        ),
        (
            {"spec.hard": {"storage": "1"}},
            ['spec.hard[storage]: Invalid value: "storage": must be a standard resource for quota'],
        ),
        (
            {"spec.hard": {"cpu": "1"}, "spec.scopes": ["BestEffort"]},
            ['spec.scopes: Invalid value: ["BestEffort"]: unsupported scope applied to resource'],
        ),
        (
            {"spec.scopes": ["Terminating", "NotTerminating"]},
            ['spec.scopes: Invalid value: ["Terminating","NotTerminating"]: conflicting scopes'],
        ),
        (
            {
                "spec.scopeSelector.matchExpressions": [
                    {"scopeName": "PriorityClass", "operator": "In"}
                ]
            },
            [
                "spec.scopeSelector.matchExpressions.values: Required value: must be at least one "
                "value when `operator` is 'In' or 'NotIn' for scope selector"
            ],
        ),
    ],
)
def test_a_quota_limits_what_can_be_counted(changes: Changes, expected: list[str]) -> None:
    assert refusals(RESOURCE_QUOTA, changes) == expected


def test_the_scopes_of_a_quota_never_change() -> None:
    first = {"spec.scopes": ["BestEffort", "Terminating"]}
    assert update_refusals(RESOURCE_QUOTA, {"spec.scopes": first["spec.scopes"][::-1]}, first) == []
    [error] = update_refusals(RESOURCE_QUOTA, {"spec.scopes": ["BestEffort"]}, first)
    assert error.endswith("field is immutable")
    [error] = status_refusals(RESOURCE_QUOTA, {"used": {"pods": "-1"}})
    assert error.startswith("status.used[pods]: Invalid value")


def test_a_container_gets_the_limits_that_a_range_leaves_out() -> None:
    limit = {"type": "Container", "max": {"cpu": "2"}, "min": {"cpu": "1", "memory": "1Gi"}}
    [made] = created(LIMIT_RANGE, {"spec.limits": [limit]})["spec"]["limits"]
    assert made["default"] == {"cpu": "2"}
    assert made["defaultRequest"] == {"cpu": "2", "memory": "1Gi"}


@pytest.mark.parametrize(
    ("limit", "expected"),
    [
        ({"type": "Pod", "max": {"cpu": "2"}, "min": {"cpu": "1"}}, []),
        (
            {"type": "Pod", "default": {"cpu": "1"}},
            ["spec.limits[0].default: Forbidden: may not be specified when `type` is 'Pod'"],
        ),
        (
            {"type": "Pod", "max": {"cpu": "1"}, "min": {"cpu": "2"}},
            [
                'spec.limits[0].min[cpu]: Invalid value: "2": '
                "min value 2 is greater than max value 1"
            ],
        ),
        (
            {"type": "PersistentVolumeClaim"},
            [
                "spec.limits[0].limits: Required value: "
                "either minimum or maximum storage value is required, but neither was provided"
            ],
        ),
        (
            {"type": "Pod", "max": {"cpu": "2"}, "min": {"cpu": "1"},
             "maxLimitRequestRatio": {"cpu": "3"}},
            [
                'spec.limits[0].maxLimitRequestRatio[cpu]: Invalid value: "3": '
                "ratio 3 is greater than max/min = 2.000000"
            ],
        ),
    ],
)  # fmt: skip
def test_the_amounts_of_a_range_fit_together(limit: Object, expected: list[str]) -> None:
    assert refusals(LIMIT_RANGE, {"spec.limits": [limit]}) == expected
