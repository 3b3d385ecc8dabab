import gzip
import io
import os
import shutil
import stat
import tarfile
from pathlib import Path

import pytest

from podling.aiokit.files import room
from podling.node.images import descriptors, layers
from podling.node.images.descriptors import InvalidImage
from podling.node.images.overlay import Overlay
from tests import abilities
from tests.node.images.made_images import Entry, layer, link


def unpack(tmp_path: Path, *archives: dict[str, Entry | None]) -> list[Path]:
    """The folders of all layers, the lowest first."""
    folders: list[Path] = []
    for number, files in enumerate(archives):
        archive = layer(files)
        folder = tmp_path / str(number)
        folder.mkdir()
        layers.unpack(
            io.BytesIO(gzip.compress(archive)),
            folder,
            folders[::-1],
            descriptors.digest_of(archive),
        )
        folders.append(folder)
    return folders


def is_whiteout(path: Path) -> bool:
    status = path.lstat()
    return stat.S_ISCHR(status.st_mode) and status.st_rdev == 0


def test_files_folders_and_links_are_made(tmp_path: Path) -> None:
    files = {
        "etc": None,
        "etc/motd": b"hello",
        "motd": link("motd", "/etc/motd"),
        "also": link("also", "etc/motd", tarfile.LNKTYPE),
    }
    (folder,) = unpack(tmp_path, files)
    assert (folder / "etc/motd").read_bytes() == b"hello"
    assert os.readlink(folder / "motd") == "/etc/motd"
    assert (folder / "also").samefile(folder / "etc/motd")


def test_what_a_layer_removes_is_marked_for_overlayfs(tmp_path: Path) -> None:
    _, upper = unpack(
        tmp_path, {"a": b"1", "b/c": b"2"}, {".wh.a": b"", "b/.wh..wh..opq": b"", "b/d": b"3"}
    )
    assert is_whiteout(upper / "a")
    assert os.getxattr(upper / "b", "user.overlay.opaque") == b"y"
    assert (upper / "b/d").read_bytes() == b"3"


def test_links_on_the_way_are_followed_as_in_a_container(tmp_path: Path) -> None:
    lower, upper = unpack(
        tmp_path,
        {"usr/bin/sh": b"1", "bin": link("bin", "usr/bin"), "up": link("up", "../../../usr")},
        {"bin/ls": b"2", "up/lib/so": b"3"},
    )
    assert (upper / "usr/bin/ls").read_bytes() == b"2"
    assert (upper / "usr/lib/so").read_bytes() == b"3"
    assert not (upper / "bin").exists()
    assert sorted(path.name for path in lower.iterdir()) == ["bin", "up", "usr"]


@pytest.mark.parametrize("name", ["../out", "/../../out", "way/out", "absolute/out"])
def test_nothing_is_written_outside(tmp_path: Path, name: str) -> None:
    outside = tmp_path / "outside"
    outside.mkdir()
    files = {
        "way": link("way", "../outside"),
        "absolute": link("absolute", str(outside)),
        name: b"stolen",
    }
    unpack(tmp_path, files)
    assert not (tmp_path / "out").exists()
    assert list(outside.iterdir()) == []


@pytest.mark.parametrize(
    ("files", "text"),
    [
        ({"a": link("a", "a"), "a/b": b""}, "[Tt]oo many levels"),
        ({"a": link("a", "gone", tarfile.LNKTYPE)}, "hard link target gone"),
        ({"a/..": b""}, "invalid entry name"),
    ],
)
def test_a_layer_that_makes_no_sense_is_refused(
    tmp_path: Path, files: dict[str, Entry | None], text: str
) -> None:
    with pytest.raises(InvalidImage, match=text):
        unpack(tmp_path, files)


def test_other_content_than_promised_is_refused(tmp_path: Path) -> None:
    with pytest.raises(InvalidImage, match="has the digest"):
        layers.unpack(io.BytesIO(layer({"a": b"1"})), tmp_path, [], "sha256:" + 64 * "0")


def test_a_damaged_archive_is_refused(tmp_path: Path) -> None:
    archive = gzip.compress(layer({"a": b"1" * 100_000}))
    with pytest.raises(InvalidImage, match="is damaged"):
        layers.unpack(io.BytesIO(archive[: len(archive) // 2]), tmp_path, [], "sha256:0")


@pytest.mark.parametrize("name", [".wh...", ".wh..", ".wh."])
def test_a_whiteout_cannot_remove_other_layers(tmp_path: Path, name: str) -> None:
    with pytest.raises(InvalidImage, match="invalid entry name"):
        unpack(tmp_path, {"a": b"1"}, {name: b""})
    assert (tmp_path / "0/a").exists()


def test_a_directory_replaced_by_a_link_changes_no_mode_outside(tmp_path: Path) -> None:
    outside = tmp_path / "outside"
    outside.mkdir(0o700)
    (outside / "key").touch(0o600)
    unpack(tmp_path, {"a": None, "a/key": None, "again": link("a", str(outside))})
    modes = [stat.S_IMODE(path.stat().st_mode) for path in (outside, outside / "key")]
    assert modes == [0o700, 0o600]


def test_a_layer_may_be_several_frames_of_zstd(tmp_path: Path) -> None:
    """With a skippable one, as in podman's zstd:chunked. RFC 8878, with raw blocks."""
    archive = layer({"a": b"1"})
    frames = [
        b"\x28\xb5\x2f\xfd\x00\x50" + (len(part) << 3 | 1).to_bytes(3, "little") + part
        for part in (archive[:100], archive[100:])
    ]
    packed = b"".join([*frames, b"\x50\x2a\x4d\x18\x01\0\0\0x"])
    layers.unpack(io.BytesIO(packed), tmp_path, [], descriptors.digest_of(archive))
    assert (tmp_path / "a").read_bytes() == b"1"


@pytest.mark.parametrize(
    ("kind", "text"),
    [(tarfile.REGTYPE, "unpacks to over 4096 MiB"), (tarfile.XHDTYPE, "header .* too long")],
)
def test_a_bomb_fills_neither_disk_nor_memory(tmp_path: Path, kind: bytes, text: str) -> None:
    entry = tarfile.TarInfo("a")
    entry.type, entry.size = kind, 5 << 30
    with pytest.raises(InvalidImage, match=text):
        layers.unpack(io.BytesIO(entry.tobuf() + bytes(5 << 20)), tmp_path, [], "sha256:0")
    assert not list(tmp_path.iterdir())


def test_what_would_fill_the_disk_is_refused(tmp_path: Path) -> None:
    with pytest.raises(OSError, match="no space left"):
        room.check(tmp_path, shutil.disk_usage(tmp_path).total)


def test_flattened_layers_look_like_their_overlay(tmp_path: Path) -> None:
    stack = unpack(
        tmp_path,
        {"gone": b"", "opaque/old": b"", "both/a": b"old", "both/b": b"", "e": link("e", "/etc")},
        {".wh.gone": b"", "opaque/.wh..wh..opq": b"", "both/a": b"new", "e": None},
    )
    root = tmp_path / "root"
    root.mkdir()
    layers.flatten(stack[::-1], root)
    found = sorted(str(path.relative_to(root)) for path in root.rglob("*"))
    assert found == ["both", "both/a", "both/b", "e", "opaque"]
    assert (root / "both/a").read_bytes() == b"new"


def directory(name: str, mode: int) -> tarfile.TarInfo:
    entry = tarfile.TarInfo(name)
    entry.type, entry.mode = tarfile.DIRTYPE, mode
    return entry


def test_an_implied_parent_gets_its_read_only_mode_after_its_files(tmp_path: Path) -> None:
    _, upper = unpack(tmp_path, {"bin": directory("bin", 0o555)}, {"bin/app": b"1"})
    assert (upper / "bin/app").read_bytes() == b"1"
    status = (upper / "bin").stat()
    assert (stat.S_IMODE(status.st_mode), status.st_mtime) == (0o555, 0)


@pytest.mark.parametrize("separate", [True, False])
def test_a_parent_inherits_nothing_from_what_a_whiteout_removed(tmp_path: Path, separate) -> None:
    above = [{".wh.a": b""}, {"a/2": b""}] if separate else [{".wh.a": b"", "a/2": b""}]
    stack = unpack(tmp_path, {"a": directory("a", 0o700), "a/1": b""}, *above)
    assert stat.S_IMODE((stack[-1] / "a").stat().st_mode) == 0o755
    view = Overlay(stack[::-1])
    assert (view.file("a/1"), view.file("a/2")) == (None, stack[-1] / "a/2")


@pytest.mark.parametrize("separate", [True, False])
def test_a_link_below_an_opaque_directory_is_not_followed(tmp_path: Path, separate) -> None:
    mark, file = {"d/.wh..wh..opq": b""}, {"d/link/file": b""}
    above = [mark, file] if separate else [mark | file]
    stack = unpack(tmp_path, {"d/link": link("d/link", "/elsewhere")}, *above)
    assert (stack[-1] / "d/link/file").is_file()


@pytest.mark.parametrize("length", [0, 512 + 5])
def test_an_archive_may_be_empty_or_lack_its_padding(tmp_path: Path, length: int) -> None:
    archive = layer({"a": b"hello"})[:length]
    layers.unpack(io.BytesIO(gzip.compress(archive)), tmp_path, [], descriptors.digest_of(archive))
    assert [path.read_bytes() for path in tmp_path.iterdir()] == [b"hello"] * bool(length)


def test_user_attributes_and_the_times_of_links_are_kept(tmp_path: Path) -> None:
    file, symbolic = tarfile.TarInfo("file"), link("link", "file")
    file.pax_headers = {"SCHILY.xattr.user.color": "red", "SCHILY.xattr.user.overlay.redirect": "/"}
    symbolic.mtime = 1234
    (folder,) = unpack(tmp_path, {"file": file, "link": symbolic})
    assert [name for name in os.listxattr(folder / "file") if "user." in name] == ["user.color"]
    assert (folder / "link").lstat().st_mtime == 1234


def test_a_fifo_is_made(tmp_path: Path) -> None:
    (folder,) = unpack(tmp_path, {"pipe": link("pipe", "", tarfile.FIFOTYPE)})
    assert (folder / "pipe").is_fifo()


@pytest.mark.also_as_root
@abilities.needs(abilities.CHOWN)
def test_owners_are_kept_also_for_a_directory_that_a_higher_layer_implies(tmp_path: Path) -> None:
    data = tarfile.TarInfo("data")
    data.type = tarfile.DIRTYPE
    data.mode = 0o750
    data.uid = 101
    data.gid = 102
    for folder in unpack(tmp_path, {"data": data}, {"data/seed": b""}):
        status = (folder / "data").stat()
        assert (status.st_uid, status.st_gid, stat.S_IMODE(status.st_mode)) == (101, 102, 0o750)
