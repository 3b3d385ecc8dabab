"""Dynamic resource allocation: claims, classes, slices and taints of devices."""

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
    status_refusals,
    update_refusals,
)

CLAIM, CLASS = kinds.RESOURCE_CLAIM, kinds.DEVICE_CLASS
SLICE, RULE = kinds.RESOURCE_SLICE, kinds.DEVICE_TAINT_RULE
REQUEST = {"name": "req", "exactly": {"deviceClassName": "gpu"}}
CONFIG = {"opaque": {"driver": "a.b", "parameters": {"a": 1}}}
DEVICE = {
    "name": "d",
    "attributes": {"model": {"string": "x"}},
    "capacity": {"mem": {"value": "1"}},
}

VALID: dict[Kind, Changes] = {
    CLAIM: {"spec": {"devices": {"requests": [REQUEST]}}},
    CLASS: {"spec": {"selectors": [{"cel": {"expression": "device.driver == 'a'"}}]}},
    SLICE: {"spec.devices": [DEVICE]},
}
DEVICES = "spec.devices"
EXACTLY = "spec.devices.requests.0.exactly"


@pytest.mark.parametrize(
    ("kind", "changes", "expected"),
    [
        (CLAIM, {}, ""),
        (
            CLAIM,
            {f"{DEVICES}.requests": [{"name": "a"}]},
            "exactly one of `exactly` or `firstAvail",
        ),
        (CLAIM, {f"{DEVICES}.requests": [REQUEST, REQUEST]}, 'requests[1]: Duplicate value: "req"'),
        (CLAIM, {f"{EXACTLY}.deviceClassName": ""}, "exactly.deviceClassName: Required value"),
        (CLAIM, {f"{EXACTLY}.allocationMode": "Any"}, 'supported values: "All", "ExactCount"'),
        (CLAIM, {f"{EXACTLY}.count": -1}, "must be greater than zero"),
        (
            CLAIM,
            {f"{DEVICES}.config": [{**CONFIG, "requests": ["x"]}]},
            "must be the name of a requ",
        ),
        (
            CLAIM,
            {f"{DEVICES}.constraints": [{"requests": ["req"], "matchAttribute": "model"}]},
            "a fully qualified name must be a domain and a name separated by a slash",
        ),
        (CLASS, {}, ""),
        (CLASS, {"spec.selectors.0.cel.expression": "1 +"}, "compilation failed"),
        (CLASS, {"spec.config": [{}]}, "spec.config[0].opaque: Required value"),
        (CLASS, {"spec.extendedResourceName": "gpu"}, "must be a valid extended resource name"),
        (SLICE, {}, ""),
        (SLICE, {"spec.allNodes": None}, "exactly one of `nodeName`, `nodeSelector`, `allNodes`"),
        (SLICE, {"spec.nodeName": "n"}, "is required, but multiple fields are set"),
        (SLICE, {"spec.pool.resourceSliceCount": 0}, "must be greater than zero"),
        (SLICE, {f"{DEVICES}.0.attributes.model": {}}, "exactly one value must be specified"),
        (SLICE, {f"{DEVICES}.0.attributes.model": {"version": "1"}}, "compatible with semver.org"),
        (SLICE, {f"{DEVICES}.0.attributes": {"a-b": {"int": 1}}}, "a valid C identifier must"),
        (SLICE, {DEVICES: [{"name": f"d{i}"} for i in range(129)]}, "must have at most 128 items"),
        (
            RULE,
            {"spec.taint.effect": "Hide"},
            'supported values: "NoExecute", "NoSchedule", "None"',
        ),
    ],
)
def test_mistakes_are_named_with_their_path(kind: Kind, changes: Changes, expected: str) -> None:
    found = refusals(kind, {**VALID.get(kind, {}), **changes})
    assert len(found) == bool(expected), found
    assert all(expected in text for text in found)


def test_a_request_is_for_one_device_unless_it_says_otherwise() -> None:
    [request] = created(CLAIM, VALID[CLAIM])["spec"]["devices"]["requests"]
    assert request["exactly"] == {
        "deviceClassName": "gpu", "allocationMode": "ExactCount", "count": 1,
    }  # fmt: skip


def test_a_claim_and_where_a_slice_is_from_never_change() -> None:
    for kind, change in ((CLAIM, {f"{EXACTLY}.count": 2}), (SLICE, {"spec.pool.name": "other"})):
        [found] = update_refusals(kind, change, VALID[kind])
        assert found.endswith("field is immutable")


ALLOCATION: Object = {
    "devices": {"results": [{"request": "req", "driver": "a", "pool": "p", "device": "d"}]}
}
CONSUMER = {"resource": "pods", "name": "a", "uid": "1"}


@pytest.mark.parametrize(
    ("status", "before", "expected"),
    [
        ({"allocation": ALLOCATION, "reservedFor": [CONSUMER]}, {}, ""),
        ({"reservedFor": [CONSUMER]}, {}, "may not be specified when `allocated` is not set"),
        ({"allocation": {}}, {"allocation": ALLOCATION}, "field is immutable"),
        ({}, {"allocation": ALLOCATION}, ""),
    ],
)
def test_what_is_allocated_is_given_back_whole(
    status: Object, before: Object, expected: str
) -> None:
    found = status_refusals(CLAIM, status, before, VALID[CLAIM])
    assert len(found) == bool(expected), found
    assert all(expected in text for text in found)


def test_a_taint_notes_when_its_effect_began() -> None:
    old = created(RULE)
    assert old["spec"]["taint"]["timeAdded"] == "1970-01-01T00:00:00Z"
    for effect, since in (("NoSchedule", "00:00:00"), ("NoExecute", "00:01:00")):
        new = changed(old, {"spec.taint.effect": effect})
        STRATEGIES[RULE].prepare_update(new, old, WriteContext(60.0))
        assert new["spec"]["taint"]["timeAdded"] == f"1970-01-01T{since}Z"
