"""What the runtime says about itself, its images and its sandboxes."""

import os

import grpc
import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.images.mapped_images import MappedImage
from tests import abilities
from tests.node.images.made_images import image, layer
from tests.node.images.registry import serving
from tests.node.runtime.cri.image_calls import found, pull
from tests.node.runtime.launched import shares_shim
from tests.node.runtime.served import sandbox_config

pytestmark = [pytest.mark.also_as_root, shares_shim]


async def listed(node, name=""):
    request = cri.ListImagesRequest(filter={"image": {"image": name}})
    return list((await node.images.ListImages(request)).images)


async def test_the_default_handler_is_the_best_and_process_has_no_features(node):
    status = await node.cri.Status(cri.StatusRequest())
    features = {each.name: each.features for each in status.runtime_handlers}
    assert features["process"] == cri.RuntimeHandlerFeatures()
    assert features[""] == features.get("sandboxed", features["process"])
    assert features[""].recursive_read_only_mounts == ("sandboxed" in features)
    assert status.features.supplemental_groups_policy
    assert not status.info
    assert not any(each.reason or each.message for each in status.status.conditions)
    config = await node.cri.RuntimeConfig(cri.RuntimeConfigRequest())
    assert config.linux.cgroup_driver == cri.CGROUPFS


async def test_a_program_of_the_node_is_a_pinned_image_while_a_container_uses_it(node):
    await node.stop()
    await node.start(images={"shop/web": ["true"], "shop/db": MappedImage(["true"], "7")})
    assert await listed(node) == []
    await node.create(await node.sandbox(level="process"), image={"image": "shop/web"})
    (web,) = await listed(node)
    assert (web.repo_tags, web.pinned, web.uid.value) == (["shop/web:latest"], True, os.getuid())
    assert web.size, "a kubelet takes an image without a size for broken"
    assert web.spec == cri.ImageSpec(image="shop/web")
    (db,) = await listed(node, "shop/db:1")
    assert (db.repo_tags, db.uid.value) == (["shop/db:1"], 7)
    with pytest.raises(grpc.aio.AioRpcError, match="InvalidImageName"):
        await found(node, "No Name")


@abilities.needs(abilities.CONTAINERS)
async def test_a_pulled_image_is_listed_and_takes_space_until_it_is_removed(node):
    async def usage():
        answer = await node.images.ImageFsInfo(cri.ImageFsInfoRequest())
        assert answer.image_filesystems == answer.container_filesystems
        (disk,) = answer.image_filesystems
        assert disk.timestamp and disk.fs_id.mountpoint.startswith(str(node.folder))
        return disk.used_bytes.value, disk.inodes_used.value

    made = image([layer({"file": os.urandom(100_000)})], User="7:8")
    async with serving() as registry:
        name = registry.push("shop:1", made)
        image_id = await pull(node, name)
    (stored,) = await listed(node)
    assert (stored.id, stored.repo_tags, stored.uid.value) == (image_id, [name], 7)
    assert stored.repo_digests == [f"{registry.address}/shop@{made.digest}"]
    assert (stored.size > 100_000, stored.pinned) == (True, False)
    size, inodes = await usage()
    assert size > 100_000 > inodes > 0

    as_process = cri.ImageSpec(image=name, runtime_handler="process")
    with pytest.raises(grpc.aio.AioRpcError, match="give the pod another RuntimeClass"):
        await node.images.ImageStatus(cri.ImageStatusRequest(image=as_process))
    sandbox = await node.sandbox()
    with pytest.raises(grpc.aio.AioRpcError, match="no command specified"):
        await node.create(sandbox, image={"image": name})
    volume = {"container_path": "/a", "image": {"image": name}, "readonly": True}
    with pytest.raises(grpc.aio.AioRpcError, match='the image has no subPath "gone"'):
        await node.create(sandbox, "true", mounts=[volume | {"image_sub_path": "gone"}])

    for _ in range(2):
        await node.images.RemoveImage(cri.RemoveImageRequest(image={"image": name}))
    assert await listed(node) == await listed(node, name) == []
    assert (await usage())[0] < size
    with pytest.raises(grpc.aio.AioRpcError, match="the image of a volume has no files"):
        await node.create(sandbox, "true", mounts=[volume])


async def test_a_stopped_pod_takes_no_container_and_its_successor_gets_its_address(node):
    async def status(sandbox):
        return await node.cri.PodSandboxStatus(cri.PodSandboxStatusRequest(pod_sandbox_id=sandbox))

    first = await node.sandbox(level="process")
    container = await node.create(first, "true")
    before = await status(first)
    assert [each.id for each in before.containers_statuses] == [container]
    assert before.timestamp > before.status.created_at
    await node.cri.StopPodSandbox(cri.StopPodSandboxRequest(pod_sandbox_id=first))
    for call in (node.start_container(container), node.create(first, "true")):
        with pytest.raises(grpc.aio.AioRpcError, match=f"pod sandbox {first} is stopped"):
            await call

    other = await node.sandbox("other", "process")
    config = sandbox_config("web", node.folder)
    config.metadata.attempt = 1
    request = cri.RunPodSandboxRequest(config=config, runtime_handler="process")
    second = (await node.cri.RunPodSandbox(request)).pod_sandbox_id
    assert (await status(second)).status.network.ip == before.status.network.ip

    for wanted, expected in (
        ({"state": {"state": "SANDBOX_NOTREADY"}}, first),
        ({"id": other}, other),
    ):
        answer = await node.cri.ListPodSandbox(cri.ListPodSandboxRequest(filter=wanted))
        assert [each.id for each in answer.items] == [expected]
    for port in (0, 65536):
        with pytest.raises(grpc.aio.AioRpcError, match=f"{port} is not a valid port"):
            await node.cri.PortForward(cri.PortForwardRequest(pod_sandbox_id=other, port=[port]))
