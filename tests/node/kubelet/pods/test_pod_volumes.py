"""How the workers deal with volumes that drivers mount, and take their time to unmount."""

import asyncio
from dataclasses import replace

from podling.kube import kinds
from podling.node.kubelet.containers.references import PublishedVolume, VolumeError
from podling.node.kubelet.hollow import HollowCsiGate
from podling.node.kubelet.planning.pod_view import Halt
from tests.node.kubelet.builders import pod
from tests.node.kubelet.virtual_node import now, on_virtual_node


class Drivers(HollowCsiGate):
    """Mounts the volume `v` unless there is `trouble`, and unmounts when the test says so."""

    def __init__(self, node) -> None:
        super().__init__(None)
        self.annotations = {"a": "b"}
        self.path = node.directory / "disk"
        self.trouble = None
        self.mounted = set()
        self.releasing = set()
        self.times = []
        self.path.mkdir()
        node.parts = replace(node.parts, csi=lambda _: self)

    async def publish(self, pod, claimed):
        self.times.append(round(now()))
        self.mounted.add(pod["metadata"]["uid"])
        return {"v": self.trouble or PublishedVolume(str(self.path), False)}

    def release(self, uid, warn=lambda message: None):
        self.releasing.add(uid)
        warn("busy")

    def uids(self):
        return set(self.mounted)

    async def unmount(self, uid):
        self.releasing.remove(uid)
        self.mounted.remove(uid)
        self.released(uid)
        await asyncio.sleep(0.1)


POD = pod(
    volumes=[
        {"name": "v", "csi": {"driver": "d"}},
        {"name": "c", "configMap": {"name": "c", "optional": True}},
    ],
    volumeMounts=[{"name": name, "mountPath": f"/{name}"} for name in "vc"],
)


@on_virtual_node
async def test_a_failing_driver_is_asked_again_and_keeps_no_other_volume_from_its_update(node):
    drivers = Drivers(node)
    drivers.trouble = VolumeError("no driver")
    await node.run(POD, 2)
    drivers.trouble = None
    assert (await node.status(3))["phase"] == "Running"
    drivers.trouble = VolumeError("no driver")
    await node.create(kinds.CONFIG_MAP, "c", data={"k": "v"})
    await asyncio.sleep(9.5)
    assert (node.directory / f"kubelet/pods/{node.uid}/volumes/c/k").read_text() == "v"
    drivers.trouble = None
    node.runtime.exit("web", "app")
    await asyncio.sleep(30)
    assert drivers.times == [0, 1, 3, 5, 15]
    assert await node.events(kind="Warning") == ["Warning FailedMount: no driver"]


@on_virtual_node
async def test_volumes_are_set_up_once_for_each_change(node):
    drivers = Drivers(node)
    await node.start(volume_delay=10)
    await node.run(pod(name="plain"), 0)
    await node.run(POD)
    await node.create(kinds.CONFIG_MAP, "c")
    await asyncio.sleep(1)
    await node.client.patch(kinds.POD, "web", {"metadata": {"labels": {"a": "b"}}}, "default")
    await asyncio.sleep(1)
    node.runtime.exit("web", "app")
    await asyncio.sleep(20)
    assert drivers.times == [0, 6]


@on_virtual_node
async def test_a_deleted_pod_stays_until_its_volumes_are_unmounted_and_an_orphan_s_go_too(node):
    drivers = Drivers(node)
    drivers.mounted.add("orphan")
    await node.run(POD)
    assert (await node.client.get(kinds.NODE, "node-1"))["metadata"]["annotations"]["a"] == "b"
    await node.stop()
    await node.start()
    assert drivers.releasing == {"orphan"}
    (node.directory / "kubelet/pods/orphan").mkdir()
    await drivers.unmount("orphan")
    await node.delete()
    assert (await node.status())["phase"] == "Failed"
    assert await node.events(kind="Warning") == ["Warning FailedUnmount: busy"]
    await drivers.unmount(node.uid)
    assert not await node.leftovers()


@on_virtual_node
async def test_a_claim_s_volume_is_mounted_and_its_ignored_options_are_named(node):
    path = node.directory.resolve() / "data"
    claim = {"name": "c", "namespace": "default", "uid": "u"}
    path.mkdir()
    notes = {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
    await node.api.store(
        kinds.PERSISTENT_VOLUME_CLAIM,
        {"metadata": claim | notes, "spec": {"volumeName": "p"}, "status": {"phase": "Bound"}},
    )
    spec = {"claimRef": claim, "hostPath": {"path": str(path)}, "mountOptions": ["noexec"]}
    await node.api.store(kinds.PERSISTENT_VOLUME, {"metadata": {"name": "p"}, "spec": spec})
    await node.run(
        pod(
            volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": "c"}}],
            volumeMounts=[{"name": "v", "mountPath": "/v"}],
        )
    )
    assert node.runtime.container("web", "app").config.mounts[0].host_path == str(path)
    assert await node.events(kind="Warning") == [
        "Warning FieldsNotApplied: this node cannot apply: mountOptions of PersistentVolume p"
    ]


@on_virtual_node
async def test_a_halt_spares_drivers_until_the_last_other_pod_with_their_volumes_has_ended(node):
    drivers = Drivers(node)
    await node.run(POD, 0.1)
    node.runtime.stubborn.add("app")
    # Its init container runs for ever, so the shared mount is never made.
    mounts = [{"name": "e", "mountPath": "/e", "mountPropagation": "Bidirectional"}]
    await node.run(
        pod(
            name="driver",
            initContainers=[{"name": "first", "image": "a"}],
            container={"securityContext": {"privileged": True}},
            volumeMounts=mounts,
            volumes=[{"name": "e", "emptyDir": {}}],
        ),
        0.1,
    )
    drivers.mounted.add("gone")
    async with node.kubelet.halt.held(Halt(5)):
        assert node.kubelet.halt.remaining(Halt(5)) == {"default/web": 5}
        await asyncio.sleep(10)
        assert node.wire.times("StopContainer") == [0, 5]
