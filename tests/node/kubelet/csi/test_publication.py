"""The calls that a driver gets for a pod's volume, and their contents."""

import json

import pytest

from podling.kube import kinds
from podling.kube.objects import csi_volumes
from tests.csi.attacher import Attacher
from tests.node.kubelet.csi.storage_node import DRIVER, PUBLISH, STAGE, UNPUBLISH, UNSTAGE

PREFIX = "csi.storage.k8s.io"


@pytest.mark.ci
async def test_a_volume_is_staged_once_and_published_for_each_pod(node):
    driver = await node.install()
    await node.claim()
    await node.run("one")
    await node.run("two")
    (driver.storage.path("data") / "file").write_text("kept")
    (mount,) = [
        m for m in node.runtime.container("one", "app").config.mounts if "csi" in m.host_path
    ]
    assert (node.root / mount.host_path / "file").read_text() == "kept"

    await node.remove("one")
    assert driver.succeeded() == [STAGE, PUBLISH, PUBLISH, UNPUBLISH]
    await node.remove("two")
    assert driver.succeeded()[4:] == [UNPUBLISH, UNSTAGE]
    await node.until_clean()
    assert (driver.storage.path("data") / "file").read_text() == "kept"


@pytest.mark.ci
async def test_a_volume_is_reported_in_use_before_it_is_mounted_and_until_it_is_unstaged(node):
    driver = await node.install(attach=True)
    await node.claim()
    async with Attacher(node.client, DRIVER, driver.storage):
        await node.request_attachment()
    await node.create_pod()
    await node.until_equal(node.in_use, [csi_volumes.unique_name(DRIVER, "data")])
    assert driver.succeeded() == []

    await node.report_attached()
    await node.until_running()
    assert driver.requests(STAGE)[0].publish_context == driver.requests(PUBLISH)[0].publish_context
    assert driver.requests(STAGE)[0].publish_context

    driver.hang(UNSTAGE)
    await node.delete()
    await node.until(lambda: driver.requests(UNSTAGE), "the volume to be unstaged")
    assert await node.in_use()
    driver.release()
    await node.until_equal(node.in_use, [])


@pytest.mark.ci
async def test_a_volume_that_cannot_be_unstaged_stays_in_use_without_its_pod(node):
    driver = await node.install(attach=True)
    await node.claim()
    async with Attacher(node.client, DRIVER, driver.storage):
        await node.request_attachment()
    await node.report_attached()
    await node.run()
    driver.fail(UNSTAGE, times=10_000)
    await node.remove()
    await node.until(lambda: len(driver.requests(UNSTAGE)) > 3, "the call to be repeated")
    assert await node.in_use()
    driver.release()
    await node.until_equal(node.in_use, [])


@pytest.mark.release
async def test_a_pod_that_waits_for_an_attachment_is_deleted_at_once(node):
    driver = await node.install(attach=True)
    await node.claim()
    await node.create_pod()
    await node.until(node.in_use, "the volume to be in use")
    await node.remove()
    await node.until_equal(node.in_use, [])
    assert driver.succeeded() == []


@pytest.mark.ci
async def test_the_driver_gets_secrets_options_and_the_identity_of_the_pod(node):
    tokens = [{"audience": "vault", "expirationSeconds": 600}]
    driver = await node.install({"podInfoOnMount": True, "tokenRequests": tokens})
    await node.client.create(kinds.SERVICE_ACCOUNT, {"metadata": {"name": "app"}}, "default")
    source = {
        "fsType": "xfs",
        "readOnly": True,
        "volumeAttributes": {"tier": "gold"},
        "nodeStageSecretRef": await node.secret("stage", key=b"one"),
        "nodePublishSecretRef": await node.secret("publish", key=b"two"),
    }
    await node.claim(csi=source, mountOptions=["noatime"])
    running = await node.run(serviceAccountName="app")

    (stage,), (publish,) = driver.requests(STAGE), driver.requests(PUBLISH)
    assert (stage.secrets, publish.secrets) == ({"key": "one"}, {"key": "two"})
    assert stage.volume_context == {"tier": "gold"}
    assert stage.volume_capability == publish.volume_capability
    mount = publish.volume_capability.mount
    assert (mount.fs_type, mount.mount_flags, publish.readonly) == ("xfs", ["noatime"], True)
    context = dict(publish.volume_context)
    token = json.loads(context.pop(f"{PREFIX}/serviceAccount.tokens"))["vault"]
    assert token.keys() == {"token", "expirationTimestamp"}
    assert context == {
        "tier": "gold",
        f"{PREFIX}/pod.name": "web",
        f"{PREFIX}/pod.namespace": "default",
        f"{PREFIX}/pod.uid": running["metadata"]["uid"],
        f"{PREFIX}/serviceAccount.name": "app",
        f"{PREFIX}/ephemeral": "false",
    }
    assert "FieldsNotApplied" not in await node.reasons()
    assert b"two" not in b"".join(path.read_bytes() for path in node.root.glob("csi/*"))


@pytest.mark.ci
async def test_an_inline_volume_is_published_again_with_its_new_secret(node):
    spec = {
        "volumeLifecycleModes": ["Ephemeral"],
        "podInfoOnMount": True,
        "requiresRepublish": True,
    }
    driver = await node.install(spec | {"attachRequired": True})
    await node.secret("login", key=b"old")
    await node.run(source={"csi": {"driver": DRIVER, "nodePublishSecretRef": {"name": "login"}}})
    await node.client.patch(kinds.SECRET, "login", {"stringData": {"key": "new"}}, "default")
    await node.until(lambda: driver.requests(PUBLISH)[-1].secrets["key"] == "new", "the new secret")
    await node.remove()
    assert driver.succeeded()[-1] == UNPUBLISH
    assert set(driver.succeeded()) == {PUBLISH, UNPUBLISH}
    await node.until_clean()


@pytest.mark.release
async def test_a_finished_pod_gives_up_its_volume(node):
    driver = await node.install(capabilities=())
    await node.claim()
    await node.run(restartPolicy="Never")
    node.runtime.exit("web", "app")
    await node.until(lambda: driver.succeeded() == [PUBLISH, UNPUBLISH], "the volume's release")
    assert await node.pod() is not None


@pytest.mark.ci
async def test_a_second_pod_cannot_use_a_read_write_once_pod_volume(node):
    driver = await node.install()
    await node.claim(accessModes=["ReadWriteOncePod"])
    await node.run("one")
    await node.create_pod("two")
    assert "already in use by another pod" in await node.until_message("FailedMount", "two")
    await node.remove("two")
    assert driver.succeeded() == [STAGE, PUBLISH]


@pytest.mark.release
async def test_a_pod_is_told_that_its_driver_is_missing(node):
    await node.claim()
    await node.create_pod()
    assert await node.until_message("FailedMount") == (
        f'MountVolume.SetUp failed for volume "pv-data" : driver name {DRIVER} not found in the '
        "list of registered CSI drivers"
    )
    await node.remove()


async def test_a_node_that_may_not_mount_says_so(node):
    driver = await node.install()
    node.kubelet._facts.capabilities = {"levels": {"sandboxed": ["privileges"]}}
    await node.claim()
    await node.create_pod()
    assert "this node may not mount" in await node.until_message("FailedMount")
    assert driver.succeeded() == []


async def test_the_statistics_of_a_volume_come_only_from_its_driver(node):
    driver = await node.install()
    await node.claim()
    await node.run()
    line = 'kubelet_volume_stats_inodes{namespace="default",persistentvolumeclaim="data"} 1000'

    async def shown():
        text = await node.kubelet._stats.kubelet_metrics()
        return line in text, text.count("persistentvolumeclaim")

    await node.until_equal(shown, (True, 6))
    driver.fail("NodeGetVolumeStats", times=1000)
    await node.until_equal(shown, (False, 0))


@pytest.mark.release
async def test_a_block_volume_with_two_names_is_staged_at_one_path(node):
    driver = await node.install()
    use = {"volumeDevices": [{"name": "v", "devicePath": "/dev/disk"}]}
    for name in ("one", "two"):
        await node.claim(name, {"volumeHandle": "data"}, volumeMode="Block")
        await node.create_pod(name, {"persistentVolumeClaim": {"claimName": name}}, use)
        # The tests' driver publishes a plain file, which no container is given as a device.
        assert "is not a block device" in await node.until_message("Failed", name)
    devices = node.root / "plugins/kubernetes.io/csi/volumeDevices"
    for name, request in zip(("one", "two"), driver.requests(PUBLISH), strict=True):
        uid = (await node.pod(name))["metadata"]["uid"]
        assert request.volume_capability.HasField("block")
        assert request.staging_target_path == f"{devices}/staging/pv-one"
        assert request.target_path == f"{devices}/publish/pv-{name}/{uid}"
        await node.remove(name)
    assert driver.succeeded() == [STAGE, PUBLISH, PUBLISH, UNPUBLISH, UNPUBLISH, UNSTAGE]
    await node.until_clean()
