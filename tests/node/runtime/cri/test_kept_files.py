"""What a compose service writes outside its volumes is there again when it restarts."""

import os

import grpc
import pytest

from podling.node import container_notes as notes
from podling.node.cripb import api_pb2 as cri
from podling.node.images.image_store import ImageStore
from tests import abilities
from tests.node.images import made_images
from tests.node.images.registry import serving
from tests.node.runtime.cri.image_calls import pull
from tests.node.runtime.cri.packed_shop import packed_shop

pytestmark = [pytest.mark.ci, pytest.mark.also_as_root, abilities.needs(abilities.PRIVATE_MOUNTS)]


@pytest.fixture
def image(folder, tmp_path):
    return packed_shop(folder, tmp_path)


async def run(node, image, script, level="", **annotations):
    """Run a script in a new sandbox, as after a restart of the cluster, and return its output."""
    sandbox = await node.sandbox(level=level)
    annotations[notes.KEPT_FILES] = str(node.folder / "kept")
    container = await node.create(
        sandbox, "/bin/sh", "-c", script, image=image, annotations=annotations
    )
    for path in (node.folder / "kept", *node.folder.glob("kept/*")):
        os.chown(path, node.folder.stat().st_uid, -1)  # The shim may run as another user.
    (node.folder / "logs/main/0.log").unlink(missing_ok=True)
    await node.start_container(container)
    await node.ended(container)
    await node.cri.RemovePodSandbox(cri.RemovePodSandboxRequest(pod_sandbox_id=sandbox))
    return node.log().split()


@pytest.mark.parametrize("level", ["", "process"])
@pytest.mark.parametrize("code", ["/app", "/code"])
async def test_changes_to_packed_code_are_kept(node, image, level, code):
    place = {notes.CODE_AT: code}
    script = "echo again >>starts; cat starts; ls src; rm -f src/shop.py"
    assert "shop.py" in await run(node, image, script, level, **place)
    second = await run(node, image, script + "; tool", level, **place)
    assert (second.count("again"), "shop.py" in second, second[-1]) == (2, False, "tool")
    assert ImageStore(node.folder / "images").damaged() == []


async def test_files_outside_the_code_are_kept_except_those_in_run(node, image):
    script = """for each in /tmp /state /var/lib/shop $HOME /srv /run/shop; do
        mkdir -p $each; echo >>$each/starts; wc -l <$each/starts
    done"""
    await run(node, image, script)
    assert await run(node, image, script) == ["2", "2", "2", "2", "2", "1"]


async def test_no_link_of_an_earlier_run_leads_the_next_start_out_of_the_root(node, image):
    (outside := node.folder / "outside").mkdir()
    outside.chmod(0o777)
    await run(node, image, "true")
    links = 0
    for layer in node.folder.glob("kept/*/*"):
        for name in ("usr", "etc", "lib", "cache", "tmp", "run", "proc"):
            if (path := layer / name).is_dir() and not path.is_symlink():
                path.rename(layer / f"former-{name}")
                path.symlink_to(outside)
                links += 1
    assert links
    assert await run(node, image, "test -L /usr || test -L /tmp || echo whole") == ["whole"]
    assert not [*outside.iterdir()]


async def test_a_link_in_a_kept_copy_is_not_followed_by_the_node(node, image):
    (outside := node.folder / "outside/.machine").mkdir(parents=True)
    await run(node, image, f"mv .venv former; ln -s {outside.parent} .venv", "process")
    with pytest.raises(grpc.RpcError, match=r"has put a link on the way to /app/\.venv"):
        await run(node, image, "true", "process")
    assert not [*outside.iterdir()]


async def test_a_real_image_keeps_its_changes_but_another_image_does_not_get_them(node):
    script = "for each in /file /data/file; do echo x >>$each; cat $each; done"
    images = []
    async with serving() as registry:
        for tag in "12":
            layers = [made_images.programs("sh", "cat"), made_images.layer({"tag": tag.encode()})]
            name = registry.push(f"a:{tag}", made_images.image(layers, Volumes={"/data": {}}))
            await pull(node, name)
            images.append(cri.ImageSpec(image=name))
    counts = [len(await run(node, each, script)) for each in (images[0], *images)]
    assert counts == [2, 4, 2]
