"""Each field that is accepted is validated, completed or dropped, as kube-apiserver does it."""

import pytest

from podling.controlplane.apiserver.strategies.validation.rules import value_at
from podling.kube import kinds, schema_table
from podling.kube.feature_gates import DISABLED_FIELDS
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import PODS, Api
from tests.controlplane.apiserver.smallest import smallest
from tests.controlplane.apiserver.strategies.trying import (
    changed,
    created,
    refusals,
    status_refusals,
)

SLICE, CLAIM = kinds.RESOURCE_SLICE, kinds.RESOURCE_CLAIM
DEVICE = {"driver": "a", "pool": "a", "device": "a"}


def device(**fields: object) -> Object:
    return {"spec.devices": [{"name": "a", **fields}]}


def policy(**fields: object) -> Object:
    capacity = {"a": {"value": "8", "requestPolicy": {"default": "2", **fields}}}
    return device(allowMultipleAllocations=True, capacity=capacity)


@pytest.mark.parametrize(
    ("kind", "changes", "expected"),
    [
        (
            kinds.STATEFUL_SET,
            {"spec.volumeClaimTemplates": [{"metadata": {"name": "a"}}]},
            "spec.volumeClaimTemplates[0].spec.accessModes: Required value",
        ),
        (kinds.NAMESPACE, {"spec.finalizers": ["a"]}, "neither a standard finalizer name"),
        (kinds.ENDPOINT_SLICE, {"endpoints": [{"addresses": ["169.254.169.254"]}]}, "link-local"),
        (
            kinds.SERVICE,
            {
                "spec.type": "NodePort",
                "spec.ports": [{"name": f"p{n}", "port": n, "nodePort": 30001} for n in (1, 2)],
            },
            "spec.ports[1].nodePort: Duplicate value: 30001",
        ),
        (SLICE, device(allNodes=True), "can only be set if `perDeviceNodeSelection` is set"),
        (SLICE, device(bindingConditions=["a"]), "bindingFailureConditions are required"),
        (SLICE, policy(validValues=["2", "1"]), "must be sorted in ascending order"),
        (SLICE, policy(validValues=["1"]), "default value is not valid"),
        (SLICE, policy(validRange={"min": "1", "max": "9"}), "max is larger than capacity"),
        (SLICE, policy(validRange={"min": "1", "step": "0"}), "must be greater than zero"),
        (SLICE, policy(validRange={"min": "1", "step": "2"}), "not a multiple of a given step"),
    ],
)
def test_an_invalid_object_is_refused(kind: Kind, changes: Object, expected: str) -> None:
    assert expected in refusals(kind, changes)[0]


@pytest.mark.parametrize(
    ("kind", "status", "expected"),
    [
        (kinds.JOB, {"active": -1}, "status.active: Invalid value: -1"),
        (kinds.NODE, {"capacity": {"cpu": "-1"}}, "status.capacity.cpu: Invalid value"),
        (kinds.NODE, {"declaredFeatures": ["B", "A"]}, "must be sorted alphabetically"),
        (kinds.POD, {"conditions": [{"type": "a b"}]}, "status.conditions[0].type: Invalid"),
        (kinds.POD, {"containerStatuses": [{"user": {"linux": {"uid": -1}}}]}, "linux.uid: "),
        (kinds.POD, {"extendedResourceClaimStatus": {}}, "at least one request mapping"),
        (kinds.POD_DISRUPTION_BUDGET, {"conditions": [{"type": "A"}]}, "status: Required value"),
        (kinds.PERSISTENT_VOLUME_CLAIM, {"allocatedResources": {"cpu": "1"}}, "Unsupported"),
        (CLAIM, {"devices": [DEVICE]}, "must be an allocated device in the claim"),
        (
            CLAIM,
            {"allocation": {"devices": {"results": [{**DEVICE, "request": "absent"}]}}},
            "must be the name of a request in the claim",
        ),
    ],
)
def test_an_invalid_status_is_refused(kind: Kind, status: Object, expected: str) -> None:
    assert expected in status_refusals(kind, status)[0]


def test_every_disabled_field_exists() -> None:
    for name, fields in DISABLED_FIELDS.items():
        assert fields.keys() <= schema_table.find(name).fields.keys()


async def test_a_field_of_a_disabled_feature_gate_is_dropped_with_a_warning(api: Api) -> None:
    pod = changed(smallest(kinds.POD), {"spec.volumes": [{"name": "a", "emptyDir": {"mode": -1}}]})
    reply = await api.post(f"{PODS}?fieldValidation=Strict", pod)
    assert reply.json["spec"]["volumes"][0] == {"name": "a", "emptyDir": {}}
    assert "emptyDir.mode: ignored, because the feature gate Empty" in reply.headers["Warning"]


async def test_a_status_always_has_the_counts_that_typed_clients_require(api: Api) -> None:
    kind = kinds.STATEFUL_SET
    made = await api.create(kind.path("default"), smallest(kind))
    reply = await api.put(f"{kind.path('default', meta.name(made))}/status", made | {"status": {}})
    assert made["status"] == reply.json["status"] == {"replicas": 0, "availableReplicas": 0}


def test_a_job_without_labels_gets_the_generated_ones() -> None:
    job = created(kinds.JOB, {"spec.template.metadata": None})
    assert value_at(job, "metadata.labels.job-name") == meta.name(job)


async def test_admin_access_to_devices_needs_a_label_on_the_namespace(api: Api) -> None:
    request = {"name": "a", "exactly": {"deviceClassName": "a", "adminAccess": True}}
    claim = changed(smallest(CLAIM), {"spec.devices.requests": [request]})
    refused = await api.post(CLAIM.path("default"), claim)
    assert "requests[0].adminAccess: Forbidden: admin access" in refused.json["message"]
    labels = {"resource.kubernetes.io/admin-access": "true"}
    await api.create("/api/v1/namespaces", {"metadata": {"name": "admin", "labels": labels}})
    await api.create(CLAIM.path("admin"), claim)
