"""Which of the pods' images and host paths a machine with a real runtime reports as missing."""

import pytest

from podling.cluster.layout import Layout
from podling.controlplane.controllers.storage.copies.needs import NeededImage, Needs
from podling.node.images.image_store import ImageStore
from podling.node.runtime.cri.substitutes import StandInRules
from podling.operate.volumes.agent import pod_needs
from tests.node.runtime.conftest import folder, shim
from tests.node.runtime.cri.foreign_packs import python, relabeled
from tests.node.runtime.served import Node
from tests.podling.deploy.packing.made_projects import pack, shop

__all__ = ["folder", "shim"]
pytestmark = pytest.mark.ci


@pytest.fixture
def layout(tmp_path):
    (made := Layout.at(tmp_path / "cluster")).create()
    return made


async def test_a_machine_reports_the_images_programs_and_host_paths_that_it_lacks(
    layout, folder, shim, tmp_path
):
    packed = pack(folder, shop(tmp_path / "shop")).name
    foreign = relabeled(ImageStore(folder / "images"), packed, python=python("python3.1"))
    (layout.root / layout.socket("node-a-cri")).symlink_to(folder / "cri.sock")
    # This level pulls nothing.
    images = [NeededImage(name, "", "process") for name in ("busybox", "redis", packed, foreign)]
    images += [NeededImage("private:1", "Never"), NeededImage("python", "", "process", "sha256:1")]
    needs = Needs(tuple(images), (str(tmp_path), "/no/such/path"))
    node = Node(folder, shim)
    await node.start(environment={"PATH": str(tmp_path)}, stand_ins=StandInRules())
    try:
        lacks = (await pod_needs.examine(layout, "node-a", needs)).lacks
    finally:
        await node.stop()

    assert lacks.keys() == {"redis", foreign, "private:1", "python", "/no/such/path"}
    assert "which has no redis: install it" in lacks["redis"]
    assert "needs python3.1" in lacks[foreign]
    assert "pull policy of Never" in lacks["private:1"]
    assert "the real image has run before" in lacks["python"]


async def test_asking_a_stopped_node_about_images_raises_an_error(layout):
    with pytest.raises(OSError, match="its node does not answer"):
        await pod_needs.examine(layout, "node-a", Needs((NeededImage("busybox"),)))
