"""What the controllers leave to a driver's sidecars. The test writes what those write."""

import asyncio

import pytest

from podling.kube import kinds
from podling.kube.kinds import PERSISTENT_VOLUME as VOLUME
from podling.kube.kinds import PERSISTENT_VOLUME_CLAIM as CLAIM
from podling.kube.kinds import VOLUME_ATTRIBUTES_CLASS as ATTRIBUTES
from podling.kube.objects import meta, volumes
from podling.tools.simulate.cluster.scenarios import specs
from podling.tools.simulate.cluster.user import User
from tests.controlplane.controllers.simulated import events, simulated

DRIVER = "disk.example.com"
FINALIZER = "external-provisioner.volume.kubernetes.io/finalizer"


async def told(user: User, name: str, reason: str) -> str:
    await asyncio.sleep(10)
    return str(events(user, name, reason)[0]["message"])


@pytest.mark.ci
@simulated()
async def test_sidecars_provision_modify_resize_and_delete_a_volume(user: User) -> None:
    await user.create(kinds.STORAGE_CLASS, "disk", provisioner=DRIVER, allowVolumeExpansion=True)
    for name in ("slow", "fast"):
        await user.create(ATTRIBUTES, name, driverName=DRIVER, parameters={"speed": name})
    source = {"apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot", "name": "monday"}
    classes = {"storageClassName": "disk", "volumeAttributesClassName": "slow"}
    await user.create(CLAIM, "data", specs.claim(dataSource=source, **classes))
    assert DRIVER in await told(user, "data", "ExternalProvisioning")
    claim = user.state.get(CLAIM, "data")
    assert meta.annotations(claim) == {
        volumes.STORAGE_PROVISIONER: DRIVER,
        "volume.beta.kubernetes.io/storage-provisioner": DRIVER,
    }

    spec = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "1Gi"},
        "claimRef": {"name": "data", "namespace": "default", "uid": meta.uid(claim)},
        "csi": {"driver": DRIVER, "volumeHandle": "vol-1"},
        "persistentVolumeReclaimPolicy": "Delete",
    }
    metadata = {"annotations": {volumes.PROVISIONED_BY: DRIVER}, "finalizers": [FINALIZER]}
    await user.create(VOLUME, "made", spec | classes, metadata=metadata)
    await user.until_status(CLAIM, "data", phase="Bound", currentVolumeAttributesClassName="slow")

    await user.change(CLAIM, "data", resources={"requests": {"storage": "2Gi"}})
    progress = {
        "allocatedResources": {"storage": "2Gi"},
        "allocatedResourceStatuses": {"storage": "NodeResizePending"},
        "modifyVolumeStatus": {"status": "InProgress", "targetVolumeAttributesClassName": "fast"},
    }
    await user.client.patch(CLAIM, "data", {"status": progress}, "default", subresource="status")
    await user.change(VOLUME, "made", capacity={"storage": "2Gi"})
    await user.client.delete(ATTRIBUTES, "fast")
    assert "external controller" in await told(user, "data", "ExternalExpanding")
    await user.until_status(CLAIM, "data", capacity={"storage": "1Gi"}, **progress)
    assert user.state.get(ATTRIBUTES, "fast")

    await user.delete(CLAIM, "data")
    await user.until_count(ATTRIBUTES, "fast", 0)
    await user.until_status(VOLUME, "made", phase="Released")
    await user.client.delete(VOLUME, "made")
    await asyncio.sleep(10)
    assert meta.finalizers(user.state.get(VOLUME, "made")) == [FINALIZER]
