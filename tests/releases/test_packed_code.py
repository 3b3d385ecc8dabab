"""Code that was packed in each format still opens and runs."""

import json
import subprocess
from pathlib import Path

import pytest

from podling.node.images import descriptors
from podling.node.images.image_policy import OPEN
from podling.node.images.image_store import ImageStore
from podling.node.runtime.cri.packed_images import PackedImages
from tests.releases import unpack


@pytest.mark.skipif(descriptors.own_platform() != "linux/amd64", reason="it was packed for amd64")
@pytest.mark.parametrize("number", [1, 2])
@pytest.mark.parametrize("has_layers", [True, False], ids=["stored", "from another machine"])
def test_it_runs_with_its_environment(tmp_path, number, has_layers):
    archive = Path(__file__).parent / f"formats/packed-layers-{number}.tar.gz"
    store = ImageStore(unpack(archive, tmp_path) / "images")
    (entry,) = json.loads((store.folder / "index.json").read_bytes())["manifests"]
    if not has_layers:
        (store.folder / "layers").rename(tmp_path / "gone")
        store.unpack(descriptors.descriptor(entry), verify=False)
    store.sweep(0)
    assert store.damaged() == []
    image = PackedImages(store, OPEN, "").open(store.images()[0].names[0])
    variables = {"PATH": str(image.environments["node_modules"] / ".bin")}
    assert subprocess.check_output([image.project / "serve"], env=variables) == b"old tool\n"
