"""Layers that list their deletions mean the same as those with whiteouts."""

import contextlib
import os
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

from podling.node import layer_deletions
from podling.node.images import archives, layers
from podling.node.images.image_store import ImageStore
from podling.node.images.overlay import Overlay
from tests import abilities
from tests.node.images import made_images
from tests.node.images.made_images import layer, link

FORMAT_1 = Path(__file__).parents[2] / "releases/formats/layer-deletions-1.json"
BASE = ["a", "d/b", "d/e/c"]
LIST_MOUNTED = """
import os, sys, types
from podling.node.runtime.shim.isolation import overlays
overlays.mount_image(sys.argv[2:], sys.argv[1], types.SimpleNamespace(rootless=False))
os.execvp("find", ["find", sys.argv[1], "!", "-type", "d", "-printf", "%P "])
"""


@contextlib.contextmanager
def overlay(folder):
    """Yield a store on overlayfs, which begins with what is in `folder`/lower."""
    abilities.require(abilities.MOUNT)
    (folder / "lower").mkdir(exist_ok=True)
    script = """mkdir top; mount --make-private -t tmpfs none top; cd top; mkdir upper work merged
        mount -t overlay -o lowerdir=../lower,upperdir=upper,workdir=work,redirect_dir=off x merged
    """
    try:
        subprocess.run(["sh", "-ec", script], cwd=folder, check=True)
        yield ImageStore(folder / "top/merged")
    finally:
        subprocess.run(["umount", "--lazy", folder / "top"], check=True)


def load(store, folder, *lists):
    made = [layer({e: b"" if isinstance(e, str) else e for e in each}) for each in lists]
    shutil.rmtree(folder / "layout", ignore_errors=True)
    made_images.write_layout(folder / "layout", {"shop:1": made_images.image(made)})
    return archives.load_folder(store, folder / "layout", "", "")[0]


@pytest.mark.parametrize(
    ("above", "expected"),
    [
        ([[".wh.a", "d/.wh.e", "new/.wh.never"]], "d/b"),
        ([["d/n", "d/.wh..wh..opq", "d/e/m"]], "a d/e/m d/n"),
        ([[".wh.d"], ["d/e/n"]], "a d/e/n"),
        ([[".wh.d", "d/n", ".wh.a", "a"]], "a d/n"),
        ([["d/e/.wh.c", "d/.wh.b", ".wh.d"]], "a"),
        ([["d/e/.wh.c", "d"]], "a d"),
        ([[link("l", "d")], ["l/.wh.b", ".wh.l", "l/n"]], "a d/e/c l/n"),
        ([[link("a", "", tarfile.CHRTYPE)]], "d/b d/e/c"),
        ([[".wh.a", layer_deletions.NAME, f".wh.{layer_deletions.NAME}"]], "d/b d/e/c"),
        pytest.param([[".wh.a"]] * 126, "d/b d/e/c", marks=pytest.mark.release),
    ],
)
def test_the_kernel_and_our_readers_see_only_what_is_left(tmp_path, above, expected):
    with overlay(tmp_path) as store:
        stack = load(store, tmp_path, BASE, *above).layers
        command = ["unshare", "--mount", sys.executable, "-c", LIST_MOUNTED, tmp_path / "m", *stack]
        mounted = subprocess.check_output(command, text=True).split()
        (flat := tmp_path / "flat").mkdir()
        layers.flatten(stack, flat)
        copied = [str(path.relative_to(flat)) for path in flat.rglob("*") if path.is_file()]
        found = filter(Overlay(stack).file, {*BASE, *expected.split()})
        assert sorted(mounted) == sorted(copied) == sorted(found) == expected.split()


@pytest.mark.parametrize("damage", [os.unlink, lambda path: os.truncate(path, 0)])
def test_the_seal_covers_the_list_and_a_load_repairs_it(tmp_path, damage):
    with overlay(tmp_path) as store:
        top = load(store, tmp_path, BASE, [".wh.a"]).layers[0]
        damage(top / layer_deletions.NAME)
        assert store.damaged()
        load(store, tmp_path, BASE, [".wh.a"])
        assert (store.damaged(), layer_deletions.read(top)) == ([], ["a"])


def test_a_layer_of_an_earlier_release_gets_its_list_while_it_is_in_use(tmp_path):
    with overlay(tmp_path) as store:
        top = load(store, tmp_path, BASE, ["d/.wh..wh..opq", "d/n"]).layers[0]
        (top / layer_deletions.NAME).unlink()
        with (top / "d/n").open() as used:
            load(store, tmp_path, BASE, ["d/.wh..wh..opq", "d/n"])
            assert os.fstat(used.fileno()).st_nlink == 1
        assert layer_deletions.read(top) == ["d"]


def test_a_store_that_came_with_a_containers_image_is_collected(tmp_path):
    load(ImageStore(tmp_path / "lower"), tmp_path, BASE)
    with overlay(tmp_path) as store:
        store.remove(*store.images())
        assert os.listdir(store.folder / "layers") == []


def test_the_first_format_is_read_and_a_later_one_refused(tmp_path):
    (tmp_path / ".wh..wh.deletions").write_text(FORMAT_1.read_text())
    assert layer_deletions.read(tmp_path) == ["etc/gone", "opaque"]
    (tmp_path / ".wh..wh.deletions").write_text(FORMAT_1.read_text().replace("1", "2"))
    with pytest.raises(OSError, match="newer Podling"):
        layer_deletions.read(tmp_path)
