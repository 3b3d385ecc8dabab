"""Which objects are not the operator's, and which fields of the others are compared."""

import pytest

from podling.tools.explore.observing import fields

OF_POD = {"ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "name": "a", "controller": True}]}


@pytest.mark.parametrize(
    ("kind", "metadata", "is_derived"),
    [
        ("Service", {"name": "podling-ingress", "namespace": "kube-system"}, True),
        ("Service", {"name": "podling-ingress", "namespace": "default"}, False),
        ("Role", {"name": "podling:ingress"}, True),
        ("PersistentVolumeClaim", {"name": "a-scratch", **OF_POD}, True),
        ("PersistentVolumeClaim", {"name": "data-a", **OF_POD}, False),
    ],
)
def test_what_the_cluster_makes_for_itself_or_for_a_pod_is_derived(kind, metadata, is_derived):
    assert fields.is_derived({"apiVersion": "v1", "kind": kind, "metadata": metadata}) == is_derived


def made(kind, api_version="v1", metadata=None, **content):
    metadata = {"name": "a"} | (metadata or {})
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **content}


def owned(kind, api_version="apps/v1", controller=True):
    owner = {"apiVersion": api_version, "kind": kind, "name": "a", "controller": controller}
    return {"ownerReferences": [owner]}


def managed(kind, manager):
    return made(kind, metadata={"labels": {f"{kind.lower()}.kubernetes.io/managed-by": manager}})


@pytest.mark.parametrize(
    ("obj", "is_derived"),
    [
        *(
            (made(kind, metadata=owned(owner)), True)
            for kind, owner in [
                ("Pod", "ReplicaSet"),
                ("Pod", "StatefulSet"),
                ("Pod", "Job"),
                ("ReplicaSet", "Deployment"),
                ("ControllerRevision", "DaemonSet"),
                ("Job", "CronJob"),
                ("ResourceClaim", "Pod"),
            ]
        ),
        (made("Pod"), False),
        (made("Pod", metadata=owned("ConfigMap", "v1")), False),
        (made("Pod", metadata=owned("StatefulSet", "example.com/v1")), False),
        (made("Pod", metadata=owned("StatefulSet", controller=False)), False),
        (made("Secret", metadata=owned("StatefulSet")), False),
        (made("PersistentVolumeClaim", metadata=owned("StatefulSet")), False),
        (made("IPAddress", "networking.k8s.io/v1"), True),
        (made("IPAddress", "example.com/v1"), False),
        (made("VolumeAttachment", "storage.k8s.io/v1"), True),
        (made("PersistentVolume"), False),
        (
            made(
                "PersistentVolume",
                metadata={"annotations": {"pv.kubernetes.io/provisioned-by": ""}},
            ),
            True,
        ),
        (made("Endpoints"), False),
        (managed("Endpoints", "endpoint-controller"), True),
        (managed("EndpointSlice", "endpointslice-controller.k8s.io"), True),
        (managed("EndpointSlice", "operator"), False),
    ],
)
def test_only_what_a_built_in_controller_makes_is_derived(obj, is_derived):
    assert fields.is_derived(obj) == is_derived


@pytest.mark.parametrize(
    ("obj", "is_bookkeeping"),
    [
        (made("Event"), True),
        (made("Event", "events.k8s.io/v1"), True),
        (made("Lease", "coordination.k8s.io/v1"), True),
        (made("Lease", "example.com/v1"), False),
        (made("ConfigMap"), False),
        (
            made(
                "ConfigMap",
                metadata={"annotations": {"control-plane.alpha.kubernetes.io/leader": "{}"}},
            ),
            True,
        ),
    ],
)
def test_events_and_locks_are_bookkeeping(obj, is_bookkeeping):
    assert fields.is_bookkeeping(obj) == is_bookkeeping


@pytest.mark.parametrize(
    "metadata",
    [
        {"finalizers": ["example.com/clean"]},
        {"labels": {"a": "b"}},
        {"annotations": {"a": "b"}},
        {"deletionTimestamp": "2026-01-01T00:00:00Z"},
        owned("Site"),
    ],
)
def test_the_metadata_that_an_operator_can_get_wrong_is_compared(metadata):
    found = fields.of(made("Secret", metadata=metadata | {"uid": "1", "resourceVersion": "2"}))
    assert {path[:2] for path in found} == {("metadata", *metadata)}


@pytest.mark.parametrize(
    ("kind", "kept"),
    [
        ("Pod", "phase"),
        ("PersistentVolumeClaim", "phase"),
        ("Deployment", "readyReplicas"),
        ("ReplicaSet", "readyReplicas"),
        ("StatefulSet", "readyReplicas"),
        ("DaemonSet", "numberReady"),
        ("Job", "succeeded failed"),
        ("CronJob", ""),
        ("HorizontalPodAutoscaler", ""),
        ("Node", ""),
        ("PodDisruptionBudget", ""),
    ],
)
def test_of_a_built_in_status_only_the_result_is_compared(kind, kept):
    status = dict.fromkeys([*kept.split(), "startTime"], 1)
    assert [name for _, name in fields.of(made(kind, status=status))] == kept.split()
    assert ("status", "startTime") in fields.of(made(kind, "example.com/v1", status=status))


@pytest.mark.parametrize(
    ("name", "items", "has_order"),
    [
        ("args", ["a", "b"], True),
        ("command", ["a", "b"], True),
        ("verbs", ["a", "b"], False),
        ("rules", [{"host": "a"}, {"host": "b"}], True),
        ("containers", [{"name": "a"}, {"name": "b"}], False),
        ("initContainers", [{"name": "a"}, {"name": "b"}], True),
        ("env", [{"name": "a"}, {"name": "b"}], False),
        ("env", [{"name": "a"}, {"name": "b", "value": "$(a)"}], True),
        ("policies", [{"type": "a"}, {"type": "b"}], False),
    ],
)
def test_the_order_of_a_list_counts_only_where_it_has_a_meaning(name, items, has_order):
    forward, backward = (fields.of(made("Pod", spec={name: it})) for it in (items, items[::-1]))
    assert (forward != backward) == has_order


def test_of_conditions_that_were_only_appended_the_last_counts():
    conditions = [{"type": "Ready", "status": each} for each in ("False", "True")]
    found = fields.of(made("Site", status={"conditions": conditions}))
    assert found["status", "conditions", "[Ready]", "status"] == "True"
