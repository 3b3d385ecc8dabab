"""Upstream's provisioner and resizer, with their own RBAC rules, operate the tests' driver."""

import pytest

from tests.csi import manifests
from tests.csi.clusters import cluster
from tests.csi.manifests import DRIVER, claim_spec, counter_set, sidecar, storage_object
from tests.e2e.go_programs import go_program

__all__ = ["cluster"]

pytestmark = [pytest.mark.e2e, pytest.mark.foreign("csi"), pytest.mark.timeout(600)]

CLAIM = "pvc/data-db-0"


def install(cluster, network):
    for name in ("csi-provisioner", "csi-resizer"):
        cluster.map_image(name, go_program(name))
    cluster.up(options=network)
    cluster.start_attacher()
    cluster.apply_files(
        go_program("csi-provisioner-rbac.yaml"), go_program("csi-resizer-rbac.yaml")
    )
    # The provisioner's own rules do not let it read VolumeAttributesClasses.
    cluster.kubectl("create clusterrole classes --verb get --resource volumeattributesclasses")
    cluster.kubectl(
        "create clusterrolebinding classes --clusterrole classes "
        "--serviceaccount default:csi-provisioner"
    )
    cluster.apply(
        *manifests.driver(provisioned=True, topology={"disk.test/zone": "a"}),
        sidecar("csi-provisioner", "--leader-election"),
        sidecar("csi-resizer", "--leader-election"),
        storage_object(
            "StorageClass",
            "disk",
            provisioner=DRIVER,
            allowVolumeExpansion=True,
            volumeBindingMode="WaitForFirstConsumer",
        ),
        *(
            storage_object("VolumeAttributesClass", n, driverName=DRIVER, parameters={"speed": n})
            for n in ("slow", "fast")
        ),
    )


@pytest.mark.parametrize("network", ["", "--network loopback"], ids=["default", "loopback"])
def test_a_volume_is_created_moved_resized_modified_and_deleted(cluster, network):
    def volume():
        (only,) = cluster.storage.volumes.values()
        return only

    install(cluster, network)
    cluster.apply(counter_set("db", claim_spec("disk", volumeAttributesClassName="slow")))
    cluster.wait_for_start("db-0", 1)
    assert volume()["mutable"] == {"speed": "slow"}
    assert volume()["topology"] == [{"disk.test/zone": "a"}]

    before = cluster.node_of("db-0")
    cluster.kubectl(f"cordon {before}")
    cluster.kubectl("delete pod db-0")
    cluster.wait_for_start("db-0", 2)
    assert list(volume()["attached"]) == [cluster.node_of("db-0")] != [before]

    cluster.patch(CLAIM, {"spec": {"resources": {"requests": {"storage": "2Gi"}}}})
    cluster.wait_for_field(CLAIM, ".status.capacity.storage", "2Gi")
    assert volume()["expanded"] == 2 << 30
    cluster.patch(CLAIM, {"spec": {"volumeAttributesClassName": "fast"}})
    cluster.wait_for_field(CLAIM, ".status.currentVolumeAttributesClassName", "fast")
    assert volume()["mutable"] == {"speed": "fast"}

    cluster.kill_node_processes()
    cluster.kubectl(f"delete statefulset/db {CLAIM} --wait=false")
    cluster.wait_until_nothing_is_left()
    assert cluster.storage.volumes == {}
    assert cluster.storage.violations == []
