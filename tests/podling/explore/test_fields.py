"""Which objects are not the operator's."""

import pytest

from podling.explore import fields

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
