"""A scenario in which a CSI volume moves between nodes. It plays the attacher and the kubelets."""

import asyncio

from podling.controlplane.controllers.storage import attachment_plan
from podling.kube.kinds import NODE, PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM, POD
from podling.kube.kinds import VOLUME_ATTACHMENT as ATTACHMENT
from podling.kube.objects import csi_volumes, meta
from podling.tools.simulate.cluster.scenarios import specs
from podling.tools.simulate.cluster.user import User

DRIVER, HANDLE = "disk.example.com", "vol-1"
UNIQUE = csi_volumes.unique_name(DRIVER, HANDLE)
CLAIMS = ("disk", "same-disk")
"""Two claims, each with a PersistentVolume of its name. Both are the same disk."""
LINGER = 15.0
"""Seconds that unmounting and detaching each take, in which a controller could act too early."""


async def attachments(user: User) -> None:
    """Move a ReadWriteOnce volume back and forth, with each pod created before the last one has
    gone. It is never on two nodes, and never detached while it is mounted.
    """
    await user.until("there are two nodes", lambda: len(user.state.of(NODE)) >= 2)
    nodes = sorted(map(meta.name, user.state.of(NODE)))[:2]
    for node, claim in zip(nodes, CLAIMS, strict=True):
        managed = {"metadata": {"annotations": {csi_volumes.MANAGED: "true"}}}
        await user.client.patch(NODE, node, managed)
        await _provide(user, claim)

    def is_on_one_node() -> bool:
        having = {each["spec"]["nodeName"] for each in user.state.of(ATTACHMENT)}
        having.update(node for node in nodes if _is_reported(user, node))
        return len(having) <= 1

    with user.always("the volume is on one node at most", is_on_one_node):
        await _create_pod(user, "pod-0", nodes[0], CLAIMS[0])
        for turn in range(4):
            node, other = nodes[turn % 2], (turn + 1) % 2
            name = await _attach(user, node)
            if turn < 3:
                await _create_pod(user, f"pod-{turn + 1}", nodes[other], CLAIMS[other])
            await _unmount(user, f"pod-{turn}", node, name)
            await _detach(user, name)
        await user.until_count(ATTACHMENT, "", 0)


async def _provide(user: User, name: str) -> None:
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "1Gi"},
        "csi": {"driver": DRIVER, "volumeHandle": HANDLE},
    }
    await user.create(PERSISTENT_VOLUME, name, spec)
    claim = specs.claim(storageClassName="", volumeName=name)
    await user.create(PERSISTENT_VOLUME_CLAIM, name, claim)
    await user.until_status(PERSISTENT_VOLUME_CLAIM, name, phase="Bound")


async def _create_pod(user: User, name: str, node: str, claim: str) -> None:
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": claim}}
    await user.create(POD, name, specs.pod(nodeName=node, volumes=[volume]))
    await _set_in_use(user, node, [UNIQUE])


async def _set_in_use(user: User, node: str, names: list[str] | None) -> None:
    await user.client.patch(NODE, node, {"status": {"volumesInUse": names}}, subresource="status")


def _is_reported(user: User, node: str) -> bool:
    return UNIQUE in attachment_plan.reported(user.state.get(NODE, node))


async def _attach(user: User, node: str) -> str:
    """Answer the node's VolumeAttachment, wait until its kubelet may mount, and return its name."""
    name = csi_volumes.attachment_name(DRIVER, HANDLE, node)
    await user.until_count(ATTACHMENT, name, 1)
    await user.client.patch(ATTACHMENT, name, {"metadata": {"finalizers": [f"{DRIVER}/attached"]}})
    await user.client.patch(ATTACHMENT, name, {"status": {"attached": True}}, subresource="status")
    await user.until(f"{node} may mount the volume", lambda: _is_reported(user, node))
    return name


async def _unmount(user: User, pod: str, node: str, attachment: str) -> None:
    def is_attached() -> bool:
        found = user.state.get(ATTACHMENT, attachment)
        return _is_reported(user, node) and not meta.is_deleting(found)

    with user.always("a mounted volume is attached", is_attached):
        await user.delete(POD, pod)
        await asyncio.sleep(LINGER)
    await _set_in_use(user, node, None)


async def _detach(user: User, name: str) -> None:
    await user.until(
        "the volume is being detached", lambda: meta.is_deleting(user.state.get(ATTACHMENT, name))
    )
    await asyncio.sleep(LINGER)
    await user.client.patch(ATTACHMENT, name, {"metadata": {"finalizers": None}})
