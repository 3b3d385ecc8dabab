"""What objects use of a quota, and which quotas are for them."""

from typing import Any

import pytest

from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import resource_lists, timestamps
from podling.kube.objects.meta import Object
from podling.kube.quota.evaluators import evaluator_of

NOW = 10_000.0


def used(kind: Kind, **fields: Any) -> dict[str, str]:
    evaluator = evaluator_of(kind)
    assert evaluator is not None
    usage = evaluator.usage({"metadata": {"name": "a"}, **fields}, NOW)
    assert evaluator.matching(usage) == usage.keys()
    return {name: amount for name, amount in resource_lists.dump(usage).items() if amount != "0"}


def container(name: str, requests: Object, limits: Object | None = None, **fields: Any) -> Object:
    return {"name": name, "resources": {"requests": requests, "limits": limits or {}}, **fields}


def test_a_pod_uses_the_most_that_it_needs_at_any_time() -> None:
    spec = {
        "containers": [
            container("a", {"cpu": "1", "x.io/gpu": "2"}, {"memory": "1Gi", "x.io/gpu": "2"}),
            container("b", {"cpu": "500m", "hugepages-2Mi": "4Mi"}),
        ],
        "initContainers": [
            container("sidecar", {"cpu": "100m"}, restartPolicy="Always"),
            container("first", {"cpu": "3"}),
        ],
        "overhead": {"cpu": "10m", "memory": "1Mi"},
    }
    assert used(kinds.POD, spec=spec) == {
        "count/pods": "1",
        "pods": "1",
        "cpu": "3110m",
        "requests.cpu": "3110m",
        "memory": "1Mi",
        "requests.memory": "1Mi",
        "limits.memory": "1025Mi",
        "hugepages-2Mi": "4Mi",
        "requests.hugepages-2Mi": "4Mi",
        "requests.x.io/gpu": "2",
    }


def test_what_a_pod_says_for_all_its_containers_counts() -> None:
    spec = {
        "containers": [container("a", {"cpu": "1", "ephemeral-storage": "1Gi"})],
        "resources": {"requests": {"cpu": "4"}},
    }
    found = used(kinds.POD, spec=spec)
    assert (found["cpu"], found["ephemeral-storage"]) == ("4", "1Gi")


def test_a_pod_that_shrinks_uses_what_it_still_has() -> None:
    spec = {"containers": [container("a", {"cpu": "1"}, {"cpu": "2"})]}
    had = {"name": "a", "resources": {"requests": {"cpu": "3"}, "limits": {"cpu": "3"}}}
    found = used(kinds.POD, spec=spec, status={"containerStatuses": [had]})
    assert (found["requests.cpu"], found["limits.cpu"]) == ("3", "3")


@pytest.mark.parametrize(
    "ended",
    [
        {"status": {"phase": "Succeeded"}},
        {"status": {"phase": "Failed"}},
        {
            "metadata": {
                "deletionTimestamp": timestamps.format_time(NOW - 31),
                "deletionGracePeriodSeconds": 30,
            }
        },
    ],
)
def test_a_pod_that_has_ended_is_only_counted(ended: Object) -> None:
    assert used(kinds.POD, spec={"containers": []}, **ended) == {"count/pods": "1"}


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({"type": "ClusterIP", "ports": [{}]}, {}),
        ({"type": "NodePort", "ports": [{}, {}]}, {"services.nodeports": "2"}),
        (
            {"type": "LoadBalancer", "ports": [{}]},
            {"services.nodeports": "1", "services.loadbalancers": "1"},
        ),
        (
            {
                "type": "LoadBalancer",
                "ports": [{}, {"nodePort": 30000}],
                "allocateLoadBalancerNodePorts": False,
            },
            {"services.nodeports": "1", "services.loadbalancers": "1"},
        ),
    ],
)
def test_services(spec: Object, expected: dict[str, str]) -> None:
    counted = {"count/services": "1", "services": "1"}
    assert used(kinds.SERVICE, spec=spec) == counted | expected


def test_claims_to_storage_count_for_their_class_too() -> None:
    spec = {"storageClassName": "gold", "resources": {"requests": {"storage": "1Gi"}}}
    status = {"allocatedResources": {"storage": "2Gi"}}
    assert used(kinds.PERSISTENT_VOLUME_CLAIM, spec=spec, status=status) == {
        "count/persistentvolumeclaims": "1",
        "persistentvolumeclaims": "1",
        "requests.storage": "2Gi",
        "gold.storageclass.storage.k8s.io/persistentvolumeclaims": "1",
        "gold.storageclass.storage.k8s.io/requests.storage": "2Gi",
    }


def test_claims_to_devices_use_the_most_that_they_may_get() -> None:
    exactly = {"deviceClassName": "gpu", "allocationMode": "ExactCount", "count": 2}
    options = [exactly, {"deviceClassName": "gpu", "allocationMode": "All"}]
    requests = [{"exactly": exactly}, {"firstAvailable": options}]
    assert used(kinds.RESOURCE_CLAIM, spec={"devices": {"requests": requests}}) == {
        "count/resourceclaims.resource.k8s.io": "1",
        "gpu.deviceclass.resource.k8s.io/devices": "34",
    }


def test_other_objects_are_counted_by_their_kind() -> None:
    assert used(kinds.SECRET) == {"count/secrets": "1", "secrets": "1"}
    assert used(kinds.DEPLOYMENT) == {"count/deployments.apps": "1"}
    assert used(Kind("x.io", "v1", "Widget", "widgets", True)) == {"count/widgets.x.io": "1"}
    assert evaluator_of(kinds.EVENT) is None
    assert evaluator_of(kinds.NODE) is None


CROSSING = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [
    {"topologyKey": "zone", "namespaces": ["other"]}
]}}  # fmt: skip
OWN = {"podAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [
    {"weight": 1, "podAffinityTerm": {"topologyKey": "zone"}}
]}}  # fmt: skip


def scope(name: str, operator: str = "Exists", *values: str) -> Object:
    return {"scopeName": name, "operator": operator, "values": list(values)}


@pytest.mark.parametrize(
    ("expression", "inside", "outside"),
    [
        (scope("Terminating"), {"activeDeadlineSeconds": 5}, {}),
        (scope("NotTerminating"), {}, {"activeDeadlineSeconds": 5}),
        (scope("BestEffort"), {}, {"containers": [container("a", {"cpu": "1"})]}),
        (scope("NotBestEffort"), {"containers": [container("a", {"cpu": "1"})]}, {}),
        (scope("PriorityClass"), {"priorityClassName": "a"}, {}),
        (scope("PriorityClass", "In", "a"), {"priorityClassName": "a"}, {"priorityClassName": "b"}),
        (scope("PriorityClass", "NotIn", "a"), {}, {"priorityClassName": "a"}),
        (scope("PriorityClass", "DoesNotExist"), {}, {"priorityClassName": "a"}),
        (scope("CrossNamespacePodAffinity"), {"affinity": CROSSING}, {"affinity": OWN}),
    ],
)
def test_scopes_of_pods(expression: Object, inside: Object, outside: Object) -> None:
    evaluator = evaluator_of(kinds.POD)
    assert evaluator is not None
    quota = {"spec": {"scopeSelector": {"matchExpressions": [expression]}}}
    for spec, expected in ((inside, True), (outside, False)):
        assert evaluator.is_for(quota, {"spec": {"containers": [], **spec}}) is expected


def test_the_scope_of_volume_claims_sees_the_class_that_they_move_to() -> None:
    evaluator = evaluator_of(kinds.PERSISTENT_VOLUME_CLAIM)
    assert evaluator is not None
    fast = scope("VolumeAttributesClass", "In", "fast")
    quota = {"spec": {"scopeSelector": {"matchExpressions": [fast]}}}
    moving = {"modifyVolumeStatus": {"targetVolumeAttributesClassName": "fast"}}
    spec = {"volumeAttributesClassName": "slow"}
    assert evaluator.is_for(quota, {"spec": spec, "status": moving})
    assert not evaluator.is_for(quota, {"spec": spec})


def test_the_status_of_a_claim_is_charged_only_if_it_allocates_more_storage() -> None:
    volumes = evaluator_of(kinds.PERSISTENT_VOLUME_CLAIM)
    devices = evaluator_of(kinds.RESOURCE_CLAIM)
    assert volumes is not None
    assert devices is not None
    old = {"status": {"phase": "Pending"}}
    assert volumes.is_charged({"status": {"allocatedResources": {"storage": "2Gi"}}}, old, "status")
    for evaluator in (volumes, devices):
        assert evaluator.is_charged(old, None, "")
        assert not evaluator.is_charged({"status": {"phase": "Bound"}}, old, "status")


def test_a_deleted_pod_is_charged_until_its_grace_period_has_passed_once_more():
    deleted = {"deletionTimestamp": timestamps.format_time(NOW - 30)}
    spec = {"containers": [container("a", {"cpu": "1"})]}
    assert "cpu" in used(
        kinds.POD, metadata=deleted | {"deletionGracePeriodSeconds": 30}, spec=spec
    )
    assert "pods" not in used(
        kinds.POD, metadata=deleted | {"deletionGracePeriodSeconds": 29}, spec=spec
    )
