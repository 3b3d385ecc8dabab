"""Pods wait for what CSI drivers publish, and are woken when it changes."""

from podling.controlplane.scheduler.plugins.node_volume_limits import NO_DRIVER, TOO_MANY
from podling.controlplane.scheduler.plugins.volume_binding import NO_SPACE
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import meta, volumes
from tests.controlplane.scheduler.objects import DATA, DELAYED, a_claim, node, pod
from tests.controlplane.scheduler.rig import make, refused, scheduling_with
from tests.waiting import until

DRIVER = "disk.example.com"


async def test_a_pod_waits_for_its_driver_for_a_free_slot_and_for_room(client: Client) -> None:
    async def waits(reason: str) -> None:
        await refused(client, "db", f"0/1 nodes are available: 1 {reason}.")

    spec = {"storageCapacity": True, "preventPodSchedulingIfMissing": True}
    await client.create(kinds.CSI_DRIVER, {"metadata": {"name": DRIVER}, "spec": spec})
    spec = {"attacher": DRIVER, "nodeName": "n1", "source": {"persistentVolumeName": "old"}}
    await client.create(kinds.VOLUME_ATTACHMENT, {"metadata": {"name": "old"}, "spec": spec})
    for name, fields in {
        "fragmented": {"maximumVolumeSize": "1Mi", "nodeTopology": {}},
        "elsewhere": {"nodeTopology": {"matchLabels": {"zone": "b"}}},
        "nowhere": {},
    }.items():
        capacity = {"metadata": {"name": name}, "storageClassName": "delayed", "capacity": "1Ti"}
        await client.create(kinds.CSI_STORAGE_CAPACITY, capacity | fields, "default")

    async with scheduling_with(client) as informers:
        storage_class = {**DELAYED, "provisioner": DRIVER}
        await make(client, node("n1"), storage_class, a_claim(), pod("db", volumes=DATA))
        await waits(NO_DRIVER.format(DRIVER))
        spec = {"drivers": [{"name": DRIVER, "nodeID": "1", "allocatable": {"count": 1}}]}
        await client.create(kinds.CSI_NODE, {"metadata": {"name": "n1"}, "spec": spec})
        await waits(TOO_MANY)
        await client.delete(kinds.VOLUME_ATTACHMENT, "old")
        await waits(NO_SPACE)
        more = {"maximumVolumeSize": "1Gi"}
        await client.patch(kinds.CSI_STORAGE_CAPACITY, "fragmented", more, "default")
        claims = informers.informer(kinds.PERSISTENT_VOLUME_CLAIM)
        await until(
            lambda: volumes.SELECTED_NODE in meta.annotations(claims.get("default/data") or {}),
            "the scheduler selects the node",
        )
