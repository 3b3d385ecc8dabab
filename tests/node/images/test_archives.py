import io
import json
import tarfile
from pathlib import Path

import pytest

from podling.node.images import archives, layers, references
from podling.node.images.descriptors import InvalidImage, own_platform
from podling.node.images.image_store import ImageStore
from podling.node.images.pulling import Puller
from tests.node.images.made_images import image, index, layer, link, write_layout
from tests.node.images.registry import TestRegistry

SHOP = image([layer({"shop": b"1"}), layer({"cart": b"2"})], Cmd=["/shop"])


async def test_a_saved_image_is_the_same_after_loading(
    registry: TestRegistry, store: ImageStore, puller: Puller, tmp_path: Path
) -> None:
    name = registry.push("shop:1", SHOP)
    saved = await puller.pull(references.parse(name))
    with (tmp_path / "shop.tar").open("wb") as file:
        archives.save(store, [saved], file)
    other = ImageStore(tmp_path / "other")
    (loaded,) = archives.load(other, tmp_path / "shop.tar")
    assert (loaded.id, loaded.names, loaded.manifest) == (saved.id, saved.names, saved.manifest)
    assert (loaded.layers[1] / "shop").read_bytes() == b"1"


def docker_archive(path: Path, tags: list[str] | None) -> None:
    """The format of `docker save` before version 25."""
    contents = [layer({"shop": b"1"})]
    made = image(contents, Cmd=["/shop"])
    config = next(iter(made.blobs.values()))
    listed = [{"Config": "c.json", "RepoTags": tags, "Layers": ["a/layer.tar"]}]
    files = {
        "manifest.json": json.dumps(listed).encode(),
        "c.json": config,
        "a/layer.tar": contents[0],
    }
    with tarfile.open(path, "w:gz") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))


def test_an_archive_of_docker_save_is_loaded(store: ImageStore, tmp_path: Path) -> None:
    docker_archive(tmp_path / "shop.tgz", ["shop:1"])
    (loaded,) = archives.load(store, tmp_path / "shop.tgz")
    assert loaded.names == ("docker.io/library/shop:1",)
    assert (loaded.layers[0] / "shop").read_bytes() == b"1"


def test_an_image_without_a_name_is_given_one(store: ImageStore, tmp_path: Path) -> None:
    docker_archive(tmp_path / "shop.tgz", None)
    with pytest.raises(InvalidImage, match="the image has no name"):
        archives.load(store, tmp_path / "shop.tgz")
    (loaded,) = archives.load(store, tmp_path / "shop.tgz", "shop:2")
    assert loaded.names == ("docker.io/library/shop:2",)


def test_what_is_no_archive_is_refused(store: ImageStore, tmp_path: Path) -> None:
    (tmp_path / "a").write_text("no archive")
    with pytest.raises(InvalidImage, match="is not an image archive"):
        archives.load(store, tmp_path / "a")
    with pytest.raises(InvalidImage, match="neither an OCI image layout nor"):
        archives.load(store, tmp_path)


@pytest.mark.parametrize("diff_ids", [["/"], ["sha256:../.."], [7], []])
def test_an_image_cannot_have_a_directory_of_the_node_as_its_root(
    store: ImageStore, tmp_path: Path, diff_ids: list[object]
) -> None:
    (tmp_path / "c.json").write_text(json.dumps({"rootfs": {"diff_ids": diff_ids}}))
    listed = [{"Config": "c.json", "Layers": ["c.json"] * len(diff_ids)}]
    (tmp_path / "manifest.json").write_text(json.dumps(listed))
    with pytest.raises(InvalidImage, match="diff_ids"):
        archives.load(store, tmp_path, "shop:1")


def test_other_users_cannot_reach_setuid_files_and_devices_of_an_image(
    store: ImageStore, tmp_path: Path
) -> None:
    docker_archive(tmp_path / "shop.tgz", ["shop:1"])
    (loaded,) = archives.load(store, tmp_path / "shop.tgz")
    assert loaded.layers[0].parent.stat().st_mode & 0o077 == 0


def pack(folder: Path) -> bytes:
    files = [path for path in folder.rglob("*") if path.is_file()]
    return layer({f"./{path.relative_to(folder)}": path.read_bytes() for path in files})


@pytest.mark.parametrize(
    ("given", "name"), [("1.0", "cart:1.0"), ("latest", "cart:latest"), ("shop", "shop:latest")]
)
def test_a_layout_with_only_a_tag_is_named_after_its_file(store, tmp_path, given, name) -> None:
    write_layout(tmp_path / "layout", {given: SHOP})
    (tmp_path / "Cart.tar.zst").write_bytes(layers.zstd.compress(pack(tmp_path / "layout")))
    (loaded,) = archives.load(store, tmp_path / "Cart.tar.zst")
    assert loaded.names == (f"docker.io/library/{name}",)


def test_referrers_in_a_layout_are_skipped(store: ImageStore, tmp_path: Path) -> None:
    write_layout(tmp_path / "layout", {"shop:1": SHOP})
    index = json.loads((tmp_path / "layout/index.json").read_text())
    subject = {"io.containerd.manifest.subject": SHOP.digest}
    index["manifests"].append({"mediaType": "x", "digest": "y", "size": 1, "annotations": subject})
    (tmp_path / "layout/index.json").write_text(json.dumps(index))
    for given in ("", "other:2"):
        (loaded,) = archives.load(store, tmp_path / "layout", given)
        assert loaded.manifest.digest == SHOP.digest


def test_links_in_an_archive_are_followed_and_nothing_is_written_outside(store, tmp_path) -> None:
    content = layer({"shop": b"1"})
    config = next(iter(image([content, content]).blobs.values()))
    listed = [{"Config": "c.json", "RepoTags": ["a:1"], "Layers": ["a/layer.tar", "b/layer.tar"]}]
    files = {
        "manifest.json": json.dumps(listed).encode(),
        "c.json": config,
        "b/layer.tar": link("b/layer.tar", "../a/layer.tar"),
        "a/layer.tar": content,
        "way": link("way", str(tmp_path)),
        "way/out": b"",
        f"../../..{tmp_path}/out": b"",
    }
    (tmp_path / "a.tar").write_bytes(layer(files))
    (loaded,) = archives.load(store, tmp_path / "a.tar")
    assert len(loaded.layers) == 2
    assert not (tmp_path / "out").exists()


def test_only_the_platforms_that_were_saved_count(store: ImageStore, tmp_path: Path) -> None:
    own, absent = own_platform().removeprefix("linux/"), image([layer({"a": b"absent"})])
    write_layout(tmp_path / "saved", {"shop:1": SHOP})
    listed = index({"s390x": SHOP, own: absent})
    (tmp_path / "saved/index.json").write_bytes(listed)
    with pytest.raises(InvalidImage, match=r"no match for platform .* it has linux/s390x$"):
        archives.load(store, tmp_path / "saved", "shop:1")
    variant = f'"{own}", "variant": "{"v2" if own == "amd64" else "v8"}"'
    (tmp_path / "saved/index.json").write_bytes(listed.replace(b'"s390x"', variant.encode()))
    assert archives.load(store, tmp_path / "saved", "shop:1")[0].manifest.digest == SHOP.digest


def test_a_manifest_that_was_changed_in_the_archive_is_refused(
    store: ImageStore, tmp_path: Path
) -> None:
    write_layout(tmp_path / "oci", {"shop:1": SHOP})
    (tmp_path / "oci/blobs" / SHOP.digest.replace(":", "/")).write_bytes(SHOP.manifest + b" ")
    with pytest.raises(InvalidImage, match=f"does not have the digest {SHOP.digest}"):
        archives.load(store, tmp_path / "oci")
    assert store.images() == []


def test_a_name_with_a_digest_is_given_only_to_the_image_that_has_it(
    store: ImageStore, tmp_path: Path
) -> None:
    write_layout(tmp_path / "oci", {"shop:1": SHOP})
    docker_archive(tmp_path / "shop.tgz", None)
    for source in ("oci", "shop.tgz"):
        with pytest.raises(InvalidImage, match="does not have the digest sha512:"):
            archives.load(store, tmp_path / source, f"shop@sha512:{'0' * 128}")
    (loaded,) = archives.load(store, tmp_path / "oci", f"shop@{SHOP.digest}")
    assert loaded.names == (f"docker.io/library/shop@{SHOP.digest}",)
