"""The files of the code that starts are newer than those of its project's other images."""

import os

import pytest

from podling.cluster.layout import Layout
from podling.node.images.image_policy import OPEN
from podling.node.images.image_store import ImageStore
from podling.node.runtime.cri.packed_images import PackedImages
from tests.podling.deploy.packing.made_projects import SITE, pack, pack_whole, shop, write


async def test_an_edit_and_a_rollback_are_newer_and_nothing_else_changes(tmp_path):
    layout, image = Layout(tmp_path / "cluster"), shop(tmp_path / "shop")
    store, began = ImageStore(layout.image_store), tmp_path.stat().st_mtime

    def dates(name):
        project, environment = store.find(name).layers
        files = project / "app/src/shop.py", environment / f"app/.venv/{SITE}/shown.py"
        return [int(file.stat().st_mtime) for file in files]

    async def start(name):
        await PackedImages(store, OPEN, "").renew_dates([name, "", "nginx"])
        return dates(name)

    old = pack(layout.root, image).name
    first = await start(old)
    assert min(first) > began
    write(tmp_path / "shop", {"src/shop.py": "WORD = 'new'\n"})
    new = pack(layout.root, image).name
    edited = await start(new)
    assert await start(new) == edited
    undone = await start(old)
    assert first[0] < edited[0] < undone[0]
    assert first[1] == edited[1] == undone[1]
    assert dates(new) == edited

    os.utime(write(tmp_path / "data", {"a": ""}) / "a", (5, 5))
    data = pack_whole(layout, "shop", str(tmp_path / "data")).name
    await PackedImages(store, OPEN, "").renew_dates([data])
    assert (store.find(data).layers[0] / "app/a").stat().st_mtime == 5


@pytest.mark.ci
async def test_the_files_that_an_edit_leaves_alone_keep_their_dates(tmp_path):
    """Pods of the old version share them, and a server with live reload would restart."""
    layout, image = Layout(tmp_path / "cluster"), shop(tmp_path / "shop")
    store = ImageStore(layout.image_store)

    async def start(**files):
        write(tmp_path / "shop", files)
        name = pack(layout.root, image).name
        await PackedImages(store, OPEN, "").renew_dates([name])
        top = store.find(name).layers[0] / "app"
        return {each: (top / each).stat().st_mtime for each in "abc"}

    first = await start(a="1", b="1", c="1")
    second = await start(a="2")
    assert second["a"] > first["a"] and (second["b"], second["c"]) == (first["b"], first["c"])
    back = await start(a="1")
    assert back["a"] > second["a"] and back["c"] == first["c"]

    # Whichever layer it shares its files with, each that differs from the last version is newer.
    await start(a="3", b="3")
    third = await start(a="4", b="4")
    mixed = await start(a="1", b="1", c="5")
    assert all(mixed[each] > third[each] for each in "abc")
