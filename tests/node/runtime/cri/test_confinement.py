"""The pod of a project's user gets none of the node's files by its image or its mounts."""

import os
import sys
from dataclasses import replace

import grpc
import pytest

from podling.node.container_notes import CONFINED
from podling.node.cripb import api_pb2 as cri
from podling.node.images.image_policy import OPEN
from podling.node.images.image_store import ImageStore
from podling.node.images.mapped_images import MappedImage
from podling.node.runtime.cri.cri_errors import CriError
from podling.node.runtime.cri.given_paths import GivenPaths
from podling.node.runtime.cri.images import ImageTable
from podling.node.runtime.cri.packed_images import PackedImages
from tests import abilities
from tests.podling.deploy.packing.made_projects import SITE, pack, shop, write

ALWAYS = {CONFINED: "always"}
PYTHON = f"python{sys.version_info.major}.{sys.version_info.minor}"


@pytest.fixture
def home(tmp_path, monkeypatch):
    files = dict.fromkeys(("named/a", "linked/a", "blog/a", f"conda/lib/{PYTHON}/os.py"), "")
    home = write(tmp_path / "home", files | {f"conda/bin/{PYTHON}": "#!"})
    write(home, {f"conda/{SITE}/blog.pth": str(home / "blog")})
    monkeypatch.setenv("HOME", str(home))
    return home


@pytest.fixture
def packed(home, tmp_path):
    """An image whose command, variables and environment name parts of the home."""
    project = shop(tmp_path / "shop")
    write(tmp_path / "shop/.venv", {f"{SITE}/more.pth": str(home / "linked")})
    name = pack(tmp_path / "cluster", project).name
    image = PackedImages(ImageStore(tmp_path / "cluster/images"), OPEN, os.defpath).open(name)
    return replace(image, settings=MappedImage([f"{home}/named/a"], env={"A": f"{home}/named"}))


def in_home(grants, home):
    return {os.path.relpath(each, home) for each in grants.shown if each.startswith(str(home))}


@pytest.mark.ci
def test_a_packed_image_adds_no_path_and_editable_projects_stay_hidden(packed, home):
    given = GivenPaths(ImageTable({}), f"{home}/conda/bin")
    assert in_home(given.of_image(packed), home) == {"blog", "conda", "linked", "named"}
    for image in (packed, replace(packed, interpreter=f"{home}/conda/bin/{PYTHON}"), "busybox"):
        given.check_confined(image)
        assert in_home(given.of_image(image, is_confined=True), home) == {"conda"}


@pytest.mark.ci
def test_a_label_cannot_name_a_program_or_a_python_that_the_node_does_not_offer(packed, home):
    given = GivenPaths(ImageTable({}), os.defpath)
    with pytest.raises(CriError, match="not on the PATH"):
        given.check_confined(replace(packed, interpreter=f"{home}/conda/bin/{PYTHON}"))
    with pytest.raises(CriError, match="--path"):
        given.check_confined(replace(packed, settings=MappedImage(paths={"/a": ["/bin/sh"]})))


@pytest.mark.ci
async def test_a_mapped_image_and_a_mount_among_credentials_are_refused(node):
    abilities.require(abilities.CONTAINERS)
    await node.stop()
    await node.start(images={"shop": ["true"]})
    own, other = await node.sandbox(annotations=ALWAYS), await node.sandbox("other")
    mapped = {"image": {"image": "docker.io/library/shop:2"}}
    with pytest.raises(grpc.RpcError, match="which is mapped on this node"):
        await node.create(own, **mapped)
    await node.create(other, **mapped)
    for path in ("/etc/ssl/private/a", "/etc/shadow/../../a"):
        mounts = [cri.Mount(container_path=path, host_path=str(node.folder))]
        with pytest.raises(grpc.RpcError, match="where the node has credentials"):
            await node.create(own, "true", image={"image": "busybox"}, mounts=mounts)
    await node.create(own, "true", image={"image": "busybox"})


@pytest.mark.ci
async def test_without_namespaces_only_the_pod_of_a_trusted_user_runs(node):
    settings = {"image": {"image": "busybox"}}
    with pytest.raises(grpc.RpcError, match="where pods have no namespaces"):
        await node.create(await node.sandbox("a", "process", annotations=ALWAYS), **settings)
    trusted = await node.sandbox("b", "process", annotations={CONFINED: "where-possible"})
    await node.create(trusted, **settings)
