"""Image stores as a power cut leaves them, also those of releases that synced nothing."""

import json
import os
import shutil
from concurrent.futures import ThreadPoolExecutor

import pytest

from podling.node.images import archives, references
from podling.node.images.image_store import ImageStore
from podling.node.images.pulling import Puller
from podling.node.images.registry import ImageNotFound, RegistryError
from tests.node.images.made_images import image, layer, write_layout

SHOP = image([layer({"base": b"1"}), layer({"shop": b"sells"})], Cmd=["/shop"])
BANK = image([layer({"base": b"1"}), layer({"bank": b"lends"})], Cmd=["/bank"])
CONFIG, _, TOP = SHOP.blobs
SHOP_NAME = "docker.io/library/shop:1"


def empty(path):
    path.write_bytes(b"")


def zero(path):
    path.write_bytes(bytes(path.stat().st_size))


def remove(path):
    shutil.rmtree(path) if path.is_dir() else path.unlink()


PARTS = {
    "manifest": lambda store, found: store.blob(SHOP.digest),
    "config": lambda store, found: store.blob(CONFIG),
    "archive": lambda store, found: store.blob(TOP),
    "file": lambda store, found: found.layers[0] / "shop",
    "seal": lambda store, found: store.folder / "seals" / found.layers[0].name,
    "index": lambda store, found: store.folder / "index.json",
}


def as_an_earlier_release_wrote_it(store):
    shutil.rmtree(store.folder / "seals")


def assert_whole(store, name):
    store = ImageStore(store.folder)
    assert (store.find(name).layers[0] / "shop").read_bytes() == b"sells"
    assert all(store.blob(digest).read_bytes() == blob for digest, blob in SHOP.blobs.items())
    assert store.damaged() == []
    assert not store.has_damaged_index()


@pytest.fixture
def shop(store, tmp_path):
    write_layout(tmp_path / "shop", {"shop:1": SHOP})
    write_layout(tmp_path / "bank", {"bank:1": BANK})
    archives.load(store, tmp_path / "bank")
    return archives.load(store, tmp_path / "shop")[0]


@pytest.mark.parametrize("damage", [empty, zero, remove])
@pytest.mark.parametrize("part", PARTS)
def test_loading_an_image_again_mends_it(store, shop, tmp_path, part, damage):
    damage(PARTS[part](store, shop))
    archives.load(store, tmp_path / "shop")
    assert_whole(store, "shop:1")


@pytest.mark.parametrize("damage", [empty, zero])
@pytest.mark.parametrize("part", ["manifest", "config", "archive", "file"])
async def test_pulling_an_image_again_mends_it(registry, store, puller, part, damage):
    name = registry.push("shop:1", SHOP)
    damage(PARTS[part](store, await puller.pull(references.parse(name))))
    await puller.pull(references.parse(name))
    assert_whole(store, name)


async def test_the_pull_of_a_pod_mends_what_an_earlier_release_left(registry, store, executor):
    name = references.parse(registry.push("shop:1", SHOP))
    found = await Puller(store, executor).pull(name)
    as_an_earlier_release_wrote_it(store)
    for part in ("manifest", "archive", "file"):
        zero(PARTS[part](store, found))
    await Puller(ImageStore(store.folder), executor).pull(name, for_pod=True)
    assert_whole(store, str(name))


@pytest.mark.parametrize("part", ["manifest", "config", "archive", "file"])
def test_a_damaged_image_is_named_and_affects_no_other(store, shop, part):
    empty(PARTS[part](store, shop))
    store = ImageStore(store.folder)
    assert store.damaged() == [SHOP_NAME]
    assert (store.find("bank:1").layers[0] / "bank").read_bytes() == b"lends"
    store.remove(store.find("bank:1"))
    store.untag(None, SHOP_NAME)
    assert store.damaged() == []
    assert not [*store.folder.glob("layers/*"), *store.folder.glob("blobs/*/*")]


def test_a_malformed_entry_of_the_index_affects_no_other(store, shop):
    index = json.loads((store.folder / "index.json").read_text())
    del index["manifests"][0]["digest"]
    index["manifests"].append(7)
    (store.folder / "index.json").write_text(json.dumps(index))
    assert [found.names for found in store.images()] == [(SHOP_NAME,)]


def test_an_emptied_holder_does_not_prevent_removal(store, shop, tmp_path):
    store.hold(shop, tmp_path / "shop")
    empty(next(store.folder.glob("holders/*")))
    store.remove(shop)
    assert not shop.layers[0].exists()


def test_recovery_remakes_only_the_damaged_layers_of_an_earlier_release(store, shop):
    as_an_earlier_release_wrote_it(store)
    zero(shop.layers[0] / "shop")
    in_use = shop.layers[1].stat().st_ino
    said = []
    store.recover(said.append)
    store.recover(said.append)
    assert_whole(store, "shop:1")
    assert shop.layers[1].stat().st_ino == in_use
    assert len(said) == 2


def test_a_layer_that_cannot_be_checked_does_not_run(store, shop):
    as_an_earlier_release_wrote_it(store)
    zero(store.blob(TOP))
    store.recover(print)
    assert store.find("shop:1") is None
    assert store.damaged() == [SHOP_NAME]


def test_recovery_removes_what_an_interrupted_load_left(store, shop):
    (store.folder / "layers/.new-1/bin").mkdir(parents=True)
    (store.folder / "blobs/sha256/.new-2").touch()
    store.recover(print)
    assert not [*store.folder.glob("layers/.*"), *store.folder.glob("blobs/*/.*")]


async def test_a_damaged_image_is_not_taken_for_one_that_does_not_exist(
    registry, store, puller, tmp_path
):
    """Programs of the node would run in its place."""
    name = registry.push("bank:1", BANK).replace("bank", "shop")
    write_layout(tmp_path / "shop", {name: SHOP})
    archives.load(store, tmp_path / "shop")
    empty(store.blob(SHOP.digest))
    with pytest.raises(RegistryError, match="damaged: pull or load it again") as caught:
        await puller.pull(references.parse(name), for_pod=True)
    assert not isinstance(caught.value, ImageNotFound)


def test_the_seal_of_format_1_stays_valid(store, shop):
    seal = "1 fb3b3a80fe1c269f4032fc7fd163ea62060d8e23cc915bba28a5edd7338cd9f5\n"
    assert (store.folder / "seals" / shop.layers[0].name).read_text() == seal


@pytest.mark.parametrize("mode", [0o700, 0o777])
async def test_the_root_of_an_image_has_the_usual_mode_whatever_its_archive_says(
    registry, store, puller, mode
) -> None:
    packed = image([layer({"./": None, "./shop": b""}, mode)])
    (root,) = (await puller.pull(references.parse(registry.push("shop:1", packed)))).layers
    assert root.stat().st_mode & 0o7777 == 0o755

    root.chmod(mode)  # As earlier releases unpacked it.
    store.recover(print)
    assert root.stat().st_mode & 0o7777 == 0o755
    assert store.damaged() == []


@pytest.mark.parametrize("change", ["stored", "removed"])
def test_an_image_that_comes_or_goes_during_a_check_is_not_damaged(store, shop, tmp_path, change):
    if change == "stored":
        store.remove(shop)
    manifest, pipe = store.blob(BANK.digest), tmp_path / "pipe"
    content = manifest.read_bytes()
    os.mkfifo(pipe)
    manifest.unlink()
    manifest.symlink_to(pipe)
    with ThreadPoolExecutor() as pool:
        check = pool.submit(ImageStore(store.folder).damaged)
        with pipe.open("wb") as holding_the_check:
            manifest.unlink()
            manifest.write_bytes(content)
            archives.load(store, tmp_path / "shop") if change == "stored" else store.remove(shop)
            holding_the_check.write(content)
        assert check.result() == []
