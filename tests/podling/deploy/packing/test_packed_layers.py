"""Packing reads and stores only the files that have changed, and never misses a change."""

import os
import random
import shutil

import pytest

from podling.cluster import platforms
from podling.cluster.layout import Layout
from podling.deploy.packing import packed_layers, packing
from podling.deploy.packing.packed_files import Entry
from podling.node.images.image_store import ImageStore
from podling.node.images.packed_format import PIECE_BYTES
from podling.node.images.shared_store import SharedStore
from tests.podling.deploy.packing.made_projects import pack, plain, stored, write
from tests.waiting import eventually


@pytest.fixture
def store(tmp_path):
    return ImageStore(tmp_path / "store")


@pytest.fixture
def file(tmp_path):
    return write(tmp_path / "shop", {"a": "old"}) / "a"


def listed(folder):
    return [Entry(f"/app/{it.name}", str(it), it.stat()) for it in sorted(folder.iterdir())]


def layer(store, entries):
    return packed_layers.write(store, entries, "it", "key", "ignore it")


def memo(store):
    return "".join(each.read_text() for each in store.folder.glob("packing/*"))


def remembered(store, entries):
    eventually(lambda: layer(store, entries) and "sha256" in memo(store), 30, lambda: "a memo")
    return layer(store, entries)


def test_unchanged_files_are_not_read_again_while_their_blobs_are_in_the_store(store, file):
    entries = listed(file.parent)
    first = remembered(store, lambda: entries)
    file.write_text("new")
    assert layer(store, lambda: entries) == first
    store.blob(first[0][0].digest).unlink()
    assert layer(store, lambda: entries) != first


def test_an_edit_that_keeps_a_file_s_size_and_mtime_is_still_packed(store, file):
    first, before = remembered(store, lambda: listed(file.parent)), file.stat()
    file.write_text("new")
    os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))
    assert layer(store, lambda: listed(file.parent)) != first


def test_a_file_written_within_the_last_clock_tick_is_read_again_by_the_next_pack(store, file):
    future = os.stat_result(file.stat(), {"st_ctime_ns": 1 << 62, "st_mtime_ns": 0})
    entries = [Entry("/app/a", str(file), future)]
    first = layer(store, lambda: entries)
    file.write_text("new")
    assert layer(store, lambda: entries) != first


@pytest.mark.parametrize("text", ["", "[]", '{"a": 1}', '{"a": [[1]]}'])
def test_a_damaged_packing_cache_is_ignored(store, file, text):
    first = remembered(store, lambda: listed(file.parent))
    next(store.folder.glob("packing/*")).write_text(text)
    assert layer(store, lambda: listed(file.parent)) == first


@pytest.mark.parametrize(
    "change",
    [
        lambda file: file.write_text("longer"),
        lambda file: file.write_text(""),
        lambda file: file.rename(file.with_name("b")),
        lambda file: file.with_name("b").write_text("added"),
    ],
)
def test_a_folder_that_changes_during_packing_is_read_again(store, file, tmp_path, change):
    changes = [change]

    def entries():
        found = listed(file.parent)
        while changes:
            changes.pop()(file)
        return found

    assert layer(store, entries) == layer(ImageStore(tmp_path / "other"), entries)


def test_packing_fails_with_the_name_of_a_file_that_keeps_changing(store, file):
    def entries():
        found = listed(file.parent)
        file.write_text(f"{file.read_text()}.")
        return found

    with pytest.raises(ValueError, match="shop/a keeps changing while it is packed"):
        layer(store, entries)


def test_editing_one_file_adds_only_one_layer_blob_to_the_store(tmp_path):
    names = [f"{number % 3}/{number}" for number in range(150)]
    project = write(tmp_path / "shop", {name: name * 3000 for name in names})
    cluster, store = tmp_path / "cluster", SharedStore(Layout(tmp_path / "cluster").image_store)
    old = stored(cluster, pack(cluster, plain(project)))
    write(project, {"1/70": "1/71" * 3000})
    new = stored(cluster, pack(cluster, plain(project)))

    before, after = ({*store.blobs_of(each.manifest)} for each in (old, new))
    assert len(after) > 4 and len(after - before) == len(["config", "piece"])
    trees = [each.layers[0] / "app" for each in (old, new)]
    assert [name for name in names if not (trees[0] / name).samefile(trees[1] / name)] == ["1/70"]
    store.remove(old)
    assert all((trees[1] / name).read_text() == (project / name).read_text() for name in names)
    assert store.damaged() == []


def test_editing_the_end_of_a_large_file_adds_only_one_layer_blob(tmp_path, file):
    cluster, store = tmp_path / "cluster", SharedStore(Layout(tmp_path / "cluster").image_store)
    content = random.Random(0).randbytes(1000) * (PIECE_BYTES // 400)
    file.write_bytes(content)
    old = stored(cluster, pack(cluster, plain(file.parent)))
    file.write_bytes(edited := content[:-1] + b"!")
    new = stored(cluster, pack(cluster, plain(file.parent)))
    assert len({*store.blobs_of(new.manifest)} - {*store.blobs_of(old.manifest)}) == 2
    assert [(it.layers[0] / "app/a").read_bytes() for it in (old, new)] == [content, edited]


def test_a_copy_of_a_project_packed_with_an_empty_cache_gets_the_same_image_name(tmp_path, file):
    write(file.parent, {"main.py": "", os.fsdecode(b"\xff"): ""})
    pack(tmp_path / "cluster", plain(file.parent))
    file.write_text("new")
    clone = shutil.copytree(file.parent, tmp_path / "clone", copy_function=shutil.copy)
    cache = packing.Destination(tmp_path / "cache", platforms.own())
    staged = packing.stage(cache, "shop", plain(clone))
    assert staged.name == pack(tmp_path / "cluster", plain(file.parent)).name
    assert {each.name for each in cache.store.iterdir()} == {"blobs", "packing"}


def test_a_newly_packed_image_is_protected_from_garbage_collection_until_its_first_use(
    tmp_path, file
):
    name = pack(tmp_path / "cluster", plain(file.parent)).name
    assert SharedStore(Layout(tmp_path / "cluster").image_store).held()[name].awaited
