"""What the runtime refuses under an image policy, or to a caller without the credentials."""

import grpc
import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.cri.image_calls import LOGINS
from tests import abilities
from tests.node.images.made_images import image, layer
from tests.node.images.registry import serving
from tests.node.images.signing import Key, settings
from tests.node.runtime.cri.image_calls import found, pull
from tests.node.runtime.launched import shares_shim
from tests.node.runtime.served import Node

pytestmark = pytest.mark.also_as_root

SHOP = image([layer({"file": b"shop"})], Cmd=["true"])
ANN, BOB = (cri.AuthConfig(username=name, password="secret") for name in ("ann", "bob"))
Refusal = grpc.aio.AioRpcError


@shares_shim
async def test_a_policy_holds_at_the_level_that_cannot_run_images(node: Node) -> None:
    signed = {"images": "127.0.0.1:1", "keys": [Key().pem]}
    local = {"images": "docker.io/library/python", "local": True}
    await node.stop()
    await node.start(registries=settings(signed, local), images={"127.0.0.1:1/mapped": ["true"]})
    sandbox = await node.sandbox("pod", "process")
    for name in ("127.0.0.1:1/shop:1", "127.0.0.1:1/mapped", "busybox"):
        wanted = cri.ImageSpec(image=name, runtime_handler="process")
        with pytest.raises(Refusal, match="the image policy refuses"):
            await node.images.PullImage(cri.PullImageRequest(image=wanted))
        with pytest.raises(Refusal, match="ErrImagePull: the image policy refuses"):
            await node.create(sandbox, "true", image=wanted)
    assert await node.create(sandbox, "true", image=cri.ImageSpec(image="python"))


@shares_shim
@abilities.needs(abilities.CONTAINERS)
async def test_programs_of_the_node_are_no_way_around_a_policy(node: Node) -> None:
    async with serving() as registry:
        cached = registry.push("shop:1", SHOP)
        await pull(node, cached)
    signed = {"images": registry.address, "keys": [Key().pem]}
    local = {"images": "docker.io/library/python", "local": True}
    mapped = f"{registry.address}/mapped"
    await node.stop()
    await node.start(registries=settings(signed, local), images={mapped: ["true"]})
    sandbox = await node.sandbox()
    for name, cause in {cached: "do request", mapped: "do request", "busybox": "allow"}.items():
        with pytest.raises(Refusal, match=cause):
            await pull(node, name)
        assert await found(node, name) is None
        with pytest.raises(Refusal, match="ErrImagePull: the image policy refuses"):
            await node.create(sandbox, "true", image=cri.ImageSpec(image=name))
    as_process = cri.ImageSpec(image=cached, runtime_handler="process")
    with pytest.raises(Refusal, match="takes a rule with `local: true`"):
        await node.images.PullImage(cri.PullImageRequest(image=as_process))
    assert await node.create(sandbox, "true", image=cri.ImageSpec(image="python"))


@shares_shim
@abilities.needs(abilities.CONTAINERS)
async def test_an_unreachable_registry_opens_a_private_image_to_nobody_else(node: Node) -> None:
    async with serving() as registry:
        registry.user = "ann:secret"
        name = registry.push("shop:1", SHOP)
        image_id = await pull(node, name, ANN)
    assert await pull(node, name, ANN) == image_id
    for auth in (None, BOB):
        with pytest.raises(Refusal, match="failed to do request"):
            await pull(node, name, auth)
    for spelling in (name, image_id, f"{name}@{SHOP.digest}"):
        status = await found(node, spelling)
        assert status is not None
        assert LOGINS in status.spec.annotations
    assert "secret" not in (node.folder / "images" / "index.json").read_text()
    with pytest.raises(Refusal, match="has just been replaced"):
        await node.create(await node.sandbox(), image=cri.ImageSpec(image=name, image_ref="other"))
