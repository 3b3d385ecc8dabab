"""Containers of a packed project whose folder is gone, through CRI."""

import grpc
import pytest

from podling.aiokit.files.file_trees import remove_tree
from podling.node.cripb import api_pb2 as cri
from podling.node.images import packed_names, references
from podling.node.images.image_store import ImageStore
from tests import abilities
from tests.node.runtime.cri.image_calls import found
from tests.node.runtime.cri.packed_shop import packed_shop, start

pytestmark = [pytest.mark.ci, pytest.mark.also_as_root]


@pytest.fixture
def store(folder):
    return ImageStore(folder / "images")


@pytest.fixture
def image(folder, tmp_path):
    return packed_shop(folder, tmp_path)


@pytest.mark.parametrize("level", ["", "process"])
async def test_its_programs_run_and_its_files_are_each_container_s_own(node, store, image, level):
    (volume := node.folder / "volume").mkdir()
    mounts = [cri.Mount(container_path="/app/src/data", host_path=str(volume))]
    first = await start(node, image, "first", level, mounts=mounts)
    for command in (["show"], ["/app/.venv/bin/long"], ["/bin2/show"], ["python", "-m", "shown"]):
        assert await first(*command) == "old found"
    script = "echo new | tee src/shop.py node_modules/new >/app/src/data/file; tool"
    assert await first("sh", "-c", script) == "tool"
    assert (volume / "file").read_text() == "new\n"
    assert store.damaged() == []

    second = await start(node, image, "second", level)
    store.remove(store.find(image.image))
    assert await second("sh", "-c", "show; ls node_modules") == "old found\ntool"


async def test_a_read_only_root_includes_the_project_but_not_its_volumes(node, image):
    abilities.require(abilities.CONTAINERS)
    (volume := node.folder / "volume").mkdir()
    mounts = [cri.Mount(container_path="/app/data", host_path=str(volume))]
    linux = {"security_context": {"readonly_rootfs": True}}
    inside = await start(node, image, "web", mounts=mounts, linux=linux)
    assert (await inside("touch", "a", ".venv/a", "data/a")).count("Read-only file system") == 2
    assert (volume / "a").exists()


async def test_nothing_runs_in_place_of_a_project_that_is_absent(node):
    absent = cri.ImageSpec(image=packed_names.name("shop", f"sha256:{'0' * 64}"))
    await node.stop()
    await node.start(images={f"{packed_names.REGISTRY}/shop": ["true"]})
    assert await found(node, absent.image) is None
    with pytest.raises(grpc.RpcError, match="has not reached this machine yet"):
        await node.create(await node.sandbox(), "true", image=absent)


async def test_the_label_under_another_name_gives_no_access_to_the_node_s_files(node, store, image):
    abilities.require(abilities.CONTAINERS)
    store.name(references.parse("example.com/app:1"), store.find(image.image).manifest)
    with pytest.raises(grpc.RpcError, match="/bin/sh"):
        await node.run("/bin/sh")


@pytest.mark.parametrize(
    ("layer", "link"), [(0, ".venv/bin"), (0, ".venv/bin/show"), (-1, ".venv/.machine")]
)
async def test_no_link_in_an_environment_leads_the_node_out_of_the_copy(
    node, store, image, layer, link
):
    (outside := node.folder / "outside").mkdir()
    path = store.find(image.image).layers[layer] / "app" / link
    path.parent.mkdir(parents=True, exist_ok=True)
    remove_tree(path)
    path.symlink_to(outside / "show" if link.endswith("show") else outside)
    inside = await start(node, image, "web", "process")
    assert list(outside.iterdir()) == []
    assert await inside("show") == "old found"
