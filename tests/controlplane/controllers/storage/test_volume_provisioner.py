"""The volumes that Podling's own drivers make, and those that they refuse."""

import pytest

from podling.controlplane.controllers.storage.volume_provisioner import new_volume, refusal
from tests.twin import objects as a

LOCAL = "local.podling.io"
SHARED = "shared.podling.io"


@pytest.mark.parametrize(
    ("driver", "spec", "why"),
    [
        (LOCAL, {"dataSource": {"name": "x"}}, "data sources"),
        (LOCAL, {"dataSourceRef": {"name": "x"}}, "data sources"),
        (
            LOCAL,
            {"accessModes": ["ReadWriteMany", "ReadWriteOnce", "ReadOnlyMany"]},
            f"ReadOnlyMany, ReadWriteMany; {SHARED} does",
        ),
        (SHARED, {"accessModes": ["ReadWriteOncePod"]}, ""),
        (SHARED, {"accessModes": None}, ""),
    ],
)
def test_a_driver_says_what_it_does_not_support(driver, spec, why):
    assert refusal(a.claim(**spec), a.storage_class(driver)) == (
        why and f"{driver} does not support {why}"
    )


@pytest.mark.parametrize(
    ("policy", "finalizers"),
    [(None, ["external-provisioner.volume.kubernetes.io/finalizer"]), ("Retain", [])],
)
def test_a_new_volume_is_reserved_for_its_claim_and_tied_to_its_node(policy, finalizers):
    identity = {"name": "data", "namespace": "shop", "uid": "1", "resourceVersion": "7"}
    found = new_volume(
        a.meta(a.claim(size="3Gi"), **identity),
        a.storage_class(LOCAL, reclaimPolicy=policy),
        a.thing("Node", "a"),
    )
    wanted = a.volume(
        "",
        "3Gi",
        on="a",
        csi={"driver": LOCAL, "volumeHandle": "a/pvc-1"},
        volumeMode="Filesystem",
        persistentVolumeReclaimPolicy=policy or "Delete",
        claimRef={"apiVersion": "v1", "kind": "PersistentVolumeClaim", **identity},
    )
    notes = {
        "pv.kubernetes.io/provisioned-by": LOCAL,
        "pv.kubernetes.io/bound-by-controller": "yes",
    }
    assert found == a.meta(wanted, name="pvc-1", annotations=notes, finalizers=finalizers) | {
        "apiVersion": "v1"
    }
