"""Scenarios of StatefulSets, volumes and their claims."""

import asyncio

from podling.kube.kinds import PERSISTENT_VOLUME as VOLUME
from podling.kube.kinds import PERSISTENT_VOLUME_CLAIM as CLAIM
from podling.kube.kinds import POD, STATEFUL_SET, STORAGE_CLASS, VOLUME_ATTRIBUTES_CLASS
from podling.kube.objects import own_volumes
from podling.tools.simulate.cluster.scenarios import specs
from podling.tools.simulate.cluster.user import User


async def stateful_sets(user: User) -> None:
    """Roll a StatefulSet out to a partition and back, scale it down, and delete it with its
    claims.
    """

    async def has(count: int, updated: int) -> None:
        await user.until_status(
            STATEFUL_SET, "db", replicas=count, availableReplicas=count, updatedReplicas=updated
        )

    spec = specs.workload(
        "db",
        replicas=3,
        volumeClaimTemplates=[{"metadata": {"name": "data"}, "spec": specs.claim()}],
        persistentVolumeClaimRetentionPolicy={"whenScaled": "Delete", "whenDeleted": "Delete"},
        updateStrategy={"type": "RollingUpdate", "rollingUpdate": {"partition": 1}},
    )
    with user.always(
        "members start one by one", lambda: len(user.state.of(POD)) <= len(user.ready("db")) + 1
    ):
        await user.create(STATEFUL_SET, "db", spec)
        await has(3, updated=3)
    with user.always("two members are ready", lambda: len(user.ready("db")) >= 2):
        for image, updated in (("app:2", 2), ("app:1", 3)):
            await user.change(STATEFUL_SET, "db", template=specs.template("db", image))
            await has(3, updated)
    await user.change(STATEFUL_SET, "db", replicas=1)
    await user.until_count(VOLUME, "", 1)
    await user.delete(STATEFUL_SET, "db")
    await user.until_count(VOLUME, "", 0)


async def volumes(user: User) -> None:
    """Check that claims are bound, provisioned, expanded, protected while in use, and reclaimed."""
    by_hand = {"storageClassName": "manual", "accessModes": ["ReadWriteOnce"]}
    by_hand_volume = {**by_hand, "capacity": {"storage": "1Gi"}, "hostPath": {"path": "/data"}}
    await user.create(VOLUME, "manual", by_hand_volume)
    await user.create(CLAIM, "manual", specs.claim(**by_hand))
    await user.create(CLAIM, "data", specs.claim(storageClassName="late"))
    await user.create(
        STORAGE_CLASS, "late", provisioner=own_volumes.SHARED, allowVolumeExpansion=True
    )
    await user.until_status(CLAIM, "data", phase="Bound")
    await user.change(CLAIM, "data", resources={"requests": {"storage": "2Gi"}})
    await user.until_status(CLAIM, "data", capacity={"storage": "2Gi"})
    scratch = {"name": "scratch", "ephemeral": {"volumeClaimTemplate": {"spec": specs.claim()}}}
    data = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
    await user.create(POD, "writer", specs.pod(volumes=[scratch, data]))
    await user.until_condition(POD, "writer", "Ready")
    with user.always("a claim in use exists", lambda: user.state.get(CLAIM, "data")):
        await user.client.delete(CLAIM, "data", "default")
        await asyncio.sleep(10)
    await user.delete(POD, "writer")
    await user.until_count(VOLUME, "pvc-", 0)
    await user.until_status(CLAIM, "manual", phase="Bound")
    await user.delete(CLAIM, "manual")
    await user.until_status(VOLUME, "manual", phase="Released")
    await user.create(VOLUME_ATTRIBUTES_CLASS, "fast", driverName="csi", parameters={"iops": "9"})
    await user.delete(VOLUME_ATTRIBUTES_CLASS, "fast")
