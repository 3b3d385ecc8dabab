import pytest

from podling.kube.kinds import STATEFUL_SET
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.strategies.trying import (
    Changes,
    created,
    refusals,
    status_refusals,
    update_refusals,
)

CLAIM: Object = {
    "metadata": {"name": "data"},
    "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
}
MOUNT = {"name": "c", "image": "none", "volumeMounts": [{"name": "data", "mountPath": "/data"}]}


def test_defaults() -> None:
    spec = created(STATEFUL_SET)["spec"]
    assert {
        name: value for name, value in spec.items() if name not in ("selector", "template")
    } == {
        "replicas": 1,
        "podManagementPolicy": "OrderedReady",
        "updateStrategy": {
            "type": "RollingUpdate",
            "rollingUpdate": {"partition": 0, "maxUnavailable": 1},
        },
        "revisionHistoryLimit": 10,
        "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain", "whenScaled": "Retain"},
    }


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, []),
        (
            {"spec.volumeClaimTemplates": [CLAIM], "spec.template.spec.containers": [MOUNT]},
            [],
        ),
        (
            {"spec.template.spec.containers": [MOUNT]},
            ['spec.template.spec.containers[0].volumeMounts[0].name: Not found: "data"'],
        ),
        (
            {"spec.podManagementPolicy": "Any"},
            [
                'spec.podManagementPolicy: Invalid value: "Any": '
                "must be 'OrderedReady' or 'Parallel'"
            ],
        ),
        (
            {"spec.updateStrategy": {"type": "OnDelete", "rollingUpdate": {"partition": 1}}},
            [
                'spec.updateStrategy.rollingUpdate: Invalid value: {"partition":1}: '
                "only allowed for updateStrategy 'RollingUpdate'"
            ],
        ),
        (
            {"spec.updateStrategy": {"rollingUpdate": {"partition": -1, "maxUnavailable": 0}}},
            [
                "spec.updateStrategy.rollingUpdate.partition: Invalid value: -1: "
                "must be greater than or equal to 0",
                "spec.updateStrategy.rollingUpdate.maxUnavailable: Invalid value: 0: cannot be 0",
            ],
        ),
        (
            {"spec.selector": {}},
            ["spec.selector: Invalid value: {}: empty selector is invalid for statefulset"],
        ),
        (
            {"spec.template.spec.restartPolicy": "Never"},
            [
                'spec.template.spec.restartPolicy: Unsupported value: "Never": '
                'supported values: "Always"'
            ],
        ),
    ],
)
def test_mistakes_are_named_with_their_path(changes: Changes, expected: list[str]) -> None:
    assert refusals(STATEFUL_SET, changes) == expected


def test_its_name_begins_hostnames() -> None:
    [error] = refusals(STATEFUL_SET, {"metadata.name": "a.b"})
    assert error.startswith('metadata.name: Invalid value: "a.b": must not contain dots')


@pytest.mark.parametrize(
    ("changes", "fields"),
    [
        ({"spec.replicas": 5, "spec.minReadySeconds": 1}, []),
        ({"spec.serviceName": "other"}, ["spec.serviceName"]),
        ({"spec.volumeClaimTemplates": [CLAIM]}, ["spec.volumeClaimTemplates"]),
        ({"spec.podManagementPolicy": "Parallel"}, ["spec.podManagementPolicy"]),
    ],
)
def test_fields_that_identify_pods_are_immutable(changes: Changes, fields: list[str]) -> None:
    errors = update_refusals(STATEFUL_SET, changes)
    assert [error.partition(":")[0] for error in errors] == fields
    assert all(error.endswith("field is immutable") for error in errors)


def test_no_more_pods_are_ready_than_there_are() -> None:
    assert status_refusals(STATEFUL_SET, {"replicas": 1, "readyReplicas": 1}) == []
    assert status_refusals(STATEFUL_SET, {"replicas": 1, "readyReplicas": 2}) == [
        "status.readyReplicas: Invalid value: 2: cannot be greater than status.replicas"
    ]
    assert status_refusals(STATEFUL_SET, {"replicas": 0}, {"collisionCount": 1}) == [
        "status.collisionCount: Invalid value: 0: cannot be decremented"
    ]
