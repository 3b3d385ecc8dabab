"""Which built images a node accepts, and what it says about the others."""

import asyncio

import pytest

from podling.node.images import packed_names, references
from podling.node.images.image_policy import OPEN, ImagePolicy, Rule
from podling.node.images.image_store import ImageStore
from podling.node.runtime.cri.built_images import BuiltImages
from podling.node.runtime.cri.cri_errors import CriError
from tests.podling.deploy.packing.made_projects import pack, plain, write


class Arriving:
    """An image whose blobs are in a store, and which has yet to get its built name."""

    def __init__(self, folder):
        self.store = ImageStore(folder / "cluster/images")
        packed = pack(folder / "cluster", plain(write(folder / "shop", {"a": ""})))
        self._manifest = self.store.find(packed.name).manifest
        self.store.name(references.parse(packed.name), self._manifest)  # No longer pinned.
        self.name = packed_names.of_built("shop", self._manifest.digest)

    def arrive(self, *, pinned=True):
        self.store.name(references.parse(self.name), self._manifest, pinned=pinned)

    def on_node(self, policy=OPEN):
        return BuiltImages(self.store, policy, lambda level: level != "process")


@pytest.fixture
def image(tmp_path):
    return Arriving(tmp_path)


async def test_a_pull_waits_for_its_arrival(image):
    image.arrive(pinned=False)
    with pytest.raises(CriError, match="has not reached this machine"):
        await image.on_node().wait_for(image.name, "", seconds=0)
    asyncio.get_running_loop().call_soon(image.arrive)
    policy = ImagePolicy((Rule(packed_names.BUILT),))
    assert image.name in (await image.on_node(policy).wait_for(image.name, "")).names


@pytest.mark.parametrize(
    ("level", "policy", "problem"),
    [
        ("process", OPEN, 'cannot run at the isolation level "process".*--no-build'),
        ("", ImagePolicy((Rule("*", keys=("key",)),)), "is refused by the image policy"),
    ],
)
async def test_a_node_that_cannot_run_it_says_so_at_once(image, level, policy, problem):
    image.arrive()
    with pytest.raises(CriError, match=problem):
        await image.on_node(policy).wait_for(image.name, level, seconds=1000)
