"""Volumes, claims, classes and drivers. The cases are those of kube-apiserver's own tables."""

import copy

import pytest

from podling.controlplane.apiserver.strategies import STRATEGIES
from podling.controlplane.apiserver.strategies.strategy import WriteContext
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.strategies.trying import (
    Changes,
    changed,
    created,
    refusals,
    update_refusals,
)

VOLUME = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "10Gi"}}
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Gi"}}}
DRIVER = {"name": "io.kubernetes.storage.csi.driver", "nodeID": "n", "topologyKeys": ["zone"]}

VALID: dict[Kind, Changes] = {
    kinds.PERSISTENT_VOLUME: {"spec": {**VOLUME, "hostPath": {"path": "/foo"}}},
    kinds.PERSISTENT_VOLUME_CLAIM: {"spec": CLAIM},
    kinds.STORAGE_CLASS: {"provisioner": "kubernetes.io/foo"},
    kinds.VOLUME_ATTRIBUTES_CLASS: {"driverName": "a.b", "parameters": {"iops": "500"}},
    kinds.CSI_DRIVER: {},
    kinds.CSI_NODE: {"spec": {"drivers": [DRIVER]}},
    kinds.CSI_STORAGE_CAPACITY: {"storageClassName": "a", "capacity": "1Gi"},
    kinds.VOLUME_ATTACHMENT: {},
}


@pytest.mark.parametrize("kind", VALID, ids=lambda kind: kind.kind)
def test_what_is_valid_is_accepted_as_it_is_and_again(kind: Kind) -> None:
    assert refusals(kind, VALID[kind]) == []
    assert update_refusals(kind, {"metadata.labels": {"changed": "yes"}}, VALID[kind]) == []


@pytest.mark.parametrize(
    ("kind", "changes", "expected"),
    [
        (kinds.PERSISTENT_VOLUME, {"spec.accessModes": []}, "spec.accessModes: Required value"),
        (
            kinds.PERSISTENT_VOLUME,
            {"spec.accessModes": ["ReadWriteOnce", "ReadWriteOncePod"]},
            "spec.accessModes: Forbidden: may not use ReadWriteOncePod with other access modes",
        ),
        (
            kinds.PERSISTENT_VOLUME,
            {"spec.capacity": {"cpu": "1"}},
            'spec.capacity: Unsupported value: {"cpu":"1"}: supported values: "storage"',
        ),
        (
            kinds.PERSISTENT_VOLUME,
            {"spec.capacity": {"storage": "0"}},
            'spec.capacity[storage]: Invalid value: "0": must be greater than zero',
        ),
        (
            kinds.PERSISTENT_VOLUME,
            {"spec.hostPath": None},
            "spec: Required value: must specify a",
        ),
        (
            kinds.PERSISTENT_VOLUME,
            {"spec.nfs": {"server": "s", "path": "/p"}},
            "spec.nfs: Forbidden: may not specify more than 1 volume type",
        ),
        (kinds.PERSISTENT_VOLUME, {"spec.hostPath.path": "/a/../b"}, "must not contain '..'"),
        (
            kinds.PERSISTENT_VOLUME,
            {"spec.hostPath.path": "/", "spec.persistentVolumeReclaimPolicy": "Recycle"},
            "may not be 'recycle' for a hostPath mount of '/'",
        ),
        (
            kinds.PERSISTENT_VOLUME,
            {"spec.hostPath": None, "spec.local": {"path": "/a"}},
            "spec.nodeAffinity: Required value: Local volume requires node affinity",
        ),
        (
            kinds.PERSISTENT_VOLUME,
            {"spec.nodeAffinity": {"required": {"nodeSelectorTerms": []}}},
            "spec.nodeAffinity.required.nodeSelectorTerms: Required value: must have at least one",
        ),
        (
            kinds.PERSISTENT_VOLUME_CLAIM,
            {"spec.accessModes": []},
            "spec.accessModes: Required value: at least 1 access mode is required",
        ),
        (
            kinds.PERSISTENT_VOLUME_CLAIM,
            {"spec.accessModes": ["Any"]},
            'Unsupported value: "Any": supported values: "ReadOnlyMany", "ReadWriteMany", '
            '"ReadWriteOnce", "ReadWriteOncePod"',
        ),
        (
            kinds.PERSISTENT_VOLUME_CLAIM,
            {"spec.resources": {}},
            "spec.resources[storage]: Required value",
        ),
        (
            kinds.PERSISTENT_VOLUME_CLAIM,
            {
                "spec.dataSourceRef": {"kind": "PersistentVolumeClaim", "name": "a"},
                "spec.dataSource": {"kind": "PersistentVolumeClaim", "name": "b"},
            },
            "must match dataSourceRef",
        ),
        (kinds.STORAGE_CLASS, {"provisioner": ""}, "provisioner: Required value"),
        (kinds.STORAGE_CLASS, {"parameters": {"": "v"}}, "field can not be empty."),
        (
            kinds.STORAGE_CLASS,
            {"volumeBindingMode": "Later"},
            'volumeBindingMode: Unsupported value: "Later": supported values: "Immediate", '
            '"WaitForFirstConsumer"',
        ),
        (
            kinds.STORAGE_CLASS,
            {"allowedTopologies": [{"matchLabelExpressions": [{"key": "k", "values": []}]}]},
            "allowedTopologies[0].matchLabelExpressions[0].values: Required value",
        ),
        (
            kinds.VOLUME_ATTRIBUTES_CLASS,
            {"parameters": {}},
            "parameters: Required value: must contain at least one key/value pair",
        ),
        (
            kinds.CSI_DRIVER,
            {"spec.fsGroupPolicy": "Other"},
            "spec.fsGroupPolicy: Unsupported value",
        ),
        (
            kinds.CSI_DRIVER,
            {"spec.tokenRequests": [{"audience": "a"}, {"audience": "a"}]},
            'spec.tokenRequests[1].audience: Duplicate value: "a"',
        ),
        (
            kinds.CSI_DRIVER,
            {"spec.tokenRequests": [{"audience": "a", "expirationSeconds": 10}]},
            "may not specify a duration less than 10 minutes",
        ),
        (kinds.CSI_NODE, {"spec.drivers.0.nodeID": ""}, "spec.drivers[0].nodeID: Required value"),
        (
            kinds.CSI_NODE,
            {"spec.drivers": [DRIVER, DRIVER]},
            "spec.drivers[1].name: Duplicate",
        ),
        (
            kinds.CSI_NODE,
            {"spec.drivers.0.allocatable": {"count": -1}},
            "spec.drivers[0].allocatable.count: Invalid value: -1: must be greater than or equal",
        ),
        (kinds.CSI_STORAGE_CAPACITY, {"capacity": "-1"}, "capacity: Invalid value"),
        (kinds.VOLUME_ATTACHMENT, {"spec.source": {}}, "must specify exactly one of inlineVolume"),
        (kinds.VOLUME_ATTACHMENT, {"spec.attacher": ""}, "spec.attacher: Required value"),
    ],
)
def test_mistakes_are_named_with_their_path(kind: Kind, changes: Changes, expected: str) -> None:
    [found] = refusals(kind, {**VALID[kind], **changes})
    assert expected in found


FROZEN_CLAIM = "spec: Forbidden: spec is immutable after creation except resources.requests and"


@pytest.mark.parametrize(
    ("kind", "changes", "expected"),
    [
        (
            kinds.PERSISTENT_VOLUME,
            {"spec.hostPath.path": "/bar"},
            "spec.persistentvolumesource: Forbidden: spec.persistentvolumesource is immutable",
        ),
        (kinds.PERSISTENT_VOLUME, {"spec.volumeMode": "Block"}, "volumeMode: Invalid value"),
        (kinds.PERSISTENT_VOLUME, {"spec.capacity.storage": "20Gi"}, ""),
        (kinds.PERSISTENT_VOLUME_CLAIM, {"spec.accessModes": ["ReadOnlyMany"]}, FROZEN_CLAIM),
        (kinds.PERSISTENT_VOLUME_CLAIM, {"spec.resources.requests.storage": "20Gi"}, FROZEN_CLAIM),
        (kinds.PERSISTENT_VOLUME_CLAIM, {"spec.volumeName": "pv"}, ""),
        (kinds.PERSISTENT_VOLUME_CLAIM, {"spec.storageClassName": "fast"}, ""),
        (kinds.STORAGE_CLASS, {"reclaimPolicy": "Retain"}, "reclaimPolicy: Invalid value"),
        (kinds.STORAGE_CLASS, {"allowVolumeExpansion": True}, ""),
        (
            kinds.VOLUME_ATTRIBUTES_CLASS,
            {"parameters.iops": "1"},
            "parameters: Forbidden: updates to parameters are forbidden.",
        ),
        (kinds.CSI_DRIVER, {"spec.attachRequired": False}, "spec.attachedRequired: Invalid value"),
        (kinds.CSI_DRIVER, {"spec.podInfoOnMount": True}, ""),
        (kinds.CSI_NODE, {"spec.drivers.0.nodeID": "other"}, "spec.drivers: Invalid value"),
        (kinds.CSI_NODE, {"spec.drivers.0.allocatable": {"count": 3}}, ""),
        (kinds.CSI_STORAGE_CAPACITY, {"storageClassName": "b"}, "storageClassName: Invalid value"),
        (kinds.VOLUME_ATTACHMENT, {"spec.nodeName": "other"}, "spec: Invalid value"),
    ],
)
def test_what_may_change(kind: Kind, changes: Changes, expected: str) -> None:
    found = update_refusals(kind, changes, VALID[kind])
    assert [text for text in found if not text.startswith(expected or "nothing")] == []
    assert bool(found) == bool(expected)


def bound_claim() -> Object:
    claim = created(kinds.PERSISTENT_VOLUME_CLAIM, {"spec": CLAIM})
    claim["spec"]["volumeName"] = "pv"
    claim["status"] = {"phase": "Bound", "capacity": {"storage": "5Gi"}}
    return claim


@pytest.mark.parametrize(
    ("size", "expected"),
    [
        ("20Gi", []),
        ("6Gi", []),
        (
            "5Gi",
            [
                "spec.resources.requests.storage: Forbidden: field can not be less than "
                "status.capacity"
            ],
        ),
    ],
)
def test_a_bound_claim_grows_and_may_give_up_growing(size: str, expected: list[str]) -> None:
    old = bound_claim()
    new = copy.deepcopy(old)
    new["spec"]["resources"]["requests"]["storage"] = size
    found = STRATEGIES[kinds.PERSISTENT_VOLUME_CLAIM].validate_update(new, old)
    assert [str(error) for error in found] == expected


def test_the_two_names_of_a_claims_source_agree() -> None:
    kind = kinds.PERSISTENT_VOLUME_CLAIM
    source = {"kind": "PersistentVolumeClaim", "name": "a"}
    for field in ("dataSource", "dataSourceRef"):
        spec = created(kind, {f"spec.{field}": source})["spec"]
        assert spec["dataSource"] == spec["dataSourceRef"] == source
    other = {"apiGroup": "example.com", "kind": "Disk", "name": "a"}
    assert "dataSource" not in created(kind, {"spec.dataSource": other})["spec"]


def test_a_volume_notes_when_its_phase_changed() -> None:
    strategy = STRATEGIES[kinds.PERSISTENT_VOLUME]
    old = created(kinds.PERSISTENT_VOLUME)
    assert old["status"] == {"phase": "Pending", "lastPhaseTransitionTime": "1970-01-01T00:00:00Z"}
    for phase, since in (("Bound", "1970-01-01T00:01:00Z"), ("Pending", "1970-01-01T00:00:00Z")):
        new = {**copy.deepcopy(old), "status": {"phase": phase}}
        strategy.prepare_status(new, old, WriteContext(now=60.0))
        assert new["status"] == {"phase": phase, "lastPhaseTransitionTime": since}


def test_the_generation_of_a_driver_counts_its_changes() -> None:
    strategy = STRATEGIES[kinds.CSI_DRIVER]
    old = created(kinds.CSI_DRIVER)
    assert "generation" not in old["metadata"]
    assert old["spec"]["volumeLifecycleModes"] == ["Persistent"]
    new = changed(old, {"spec.podInfoOnMount": True})
    strategy.prepare_update(new, old, WriteContext(now=0.0))
    assert new["metadata"]["generation"] == 1


@pytest.mark.parametrize(
    ("kind", "changes", "expected"),
    [
        (
            kinds.PERSISTENT_VOLUME,
            {"spec.persistentVolumeReclaimPolicy": "Recycle"},
            "The Recycle reclaim policy is deprecated.",
        ),
        (
            kinds.PERSISTENT_VOLUME_CLAIM,
            {"spec.resources.requests.storage": "200m"},
            'spec.resources.requests[storage]: fractional byte value "200m" is invalid, must be an',
        ),
        (
            kinds.STORAGE_CLASS,
            {
                "allowedTopologies": [
                    {"matchLabelExpressions": [{"key": "beta.kubernetes.io/arch", "values": ["a"]}]}
                ]
            },
            'key: deprecated since v1.14; use "kubernetes.io/arch" instead',
        ),
        (kinds.CSI_DRIVER, {"spec.tokenRequests": [{"audience": ""}]}, "prevent possible logging"),
    ],
)
def test_what_is_accepted_with_a_warning(kind: Kind, changes: Changes, expected: str) -> None:
    assert refusals(kind, {**VALID[kind], **changes}) == []
    [warning] = STRATEGIES[kind].warnings(created(kind, {**VALID[kind], **changes}))
    assert expected in warning


def test_a_source_in_the_core_group_is_a_claim_and_one_in_another_namespace_is_dropped() -> None:
    kind, source = kinds.PERSISTENT_VOLUME_CLAIM, {"kind": "Pod", "name": "a"}
    assert "must be 'PersistentVolumeClaim'" in refusals(kind, {"spec.dataSourceRef": source})[0]
    claim = created(kind, {"spec.dataSourceRef": {**source, "namespace": "b"}})
    assert "dataSourceRef" not in claim["spec"]
