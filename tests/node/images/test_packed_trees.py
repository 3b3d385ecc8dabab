"""Unpacking the pieces of packed code, which a user with few rights can craft."""

import json
import os
from compression import zstd

import pytest

from podling.node.images import descriptors, layers, packed_format, packed_names, references
from podling.node.images.descriptors import Descriptor, InvalidImage
from podling.node.images.image_store import ImageStore
from podling.node.images.packed_format import Item, Layer, header

APP = Item(b"app", 0o755, 0)


@pytest.fixture
def store(tmp_path):
    return ImageStore(tmp_path / "images")


def file(name, size=0, mode=0o644):
    return Item(name, mode, 0, size)


def link(name, target):
    return Item(name, 0o755, 0, None, os.fsencode(target))


def put(store, *bundles, **options):
    """Name an image with one piece for each bundle, and return its /app."""
    return put_pieces(store, [[each] for each in bundles], **options)


def put_pieces(store, bundles, python="python3", kind=None, diff_id=None):
    def piece(plain):
        return Descriptor("", store.add_blob(blob := zstd.compress(plain)), len(blob))

    layer = Layer(tuple(tuple(map(piece, each)) for each in bundles), python)
    rootfs = {"diff_ids": [diff_id or layer.diff_id]}
    config = json.dumps({"rootfs": rootfs, descriptors.BYTECODE: python}).encode()
    listed = [Descriptor(descriptors.CONFIG, store.add_blob(config), len(config)), *layer.pieces]
    first, *pieces = (
        {"mediaType": kind or it.media_type, "digest": it.digest, "size": it.size} for it in listed
    )
    manifest = json.dumps({"config": first, "layers": pieces}).encode()
    name = references.parse(packed_names.name("shop", store.add_blob(manifest)))
    return store.name(name, descriptors.describe(manifest), pinned=True).layers[0] / "app"


@pytest.mark.parametrize(
    ("bundle", "problem"),
    [
        (header([file(b"app/../../out")]), "cannot be at"),
        (header([file(b"/app/a")]), "cannot be at"),
        (header([file(b"etc/a")]), "cannot be at"),
        (header([file(b"app/__pycache__/a.pyc")]), "cannot be at"),
        (header([file(b"app/a\0")]), "null"),
        (header([file(b"app/" + b"a/" * 3000 + b"a")]), "name is too long"),
        (header([file(b"app/a", -1)]), "negative size"),
        (header([file(b"app/a", 2)]) + b"a", "ends too early"),
        (header([file(b"app/a", 1)]) + b"ab", "more bytes"),
        (header([Item(b"app", 0o755, 1 << 63)]), "not valid"),
        (b"\0\0\0\1x", "list of packed files is damaged"),
        (b"\xff\xff\xff\xff", "too long"),
        (bytes(13 << 20), "allowed size"),
    ],
    ids=lambda each: each if isinstance(each, str) else "",
)
def test_a_malformed_bundle_is_refused_and_leaves_nothing(store, bundle, problem):
    with pytest.raises(InvalidImage, match=problem):
        put(store, bundle)
    assert not store.images() and not [*store.folder.glob("layers/*")]


@pytest.mark.parametrize("second", [file(b"app/out/a"), file(b"app/out"), Item(b"app/out", 0, 0)])
def test_no_entry_goes_through_a_link(store, tmp_path, second):
    (outside := tmp_path / "outside").mkdir()
    with pytest.raises(FileExistsError):
        put(store, header([link(b"app/out", outside), second]))
    assert not [*outside.iterdir()]


def test_no_file_is_shared_through_a_link_of_an_earlier_layer(store, tmp_path):
    (own := tmp_path / "own").write_bytes(b"a")
    own.chmod(0o644)
    put(store, header([link(b"app/out", tmp_path)]))
    assert not (put(store, header([file(b"app/out/own", 1)]) + b"a") / "out/own").samefile(own)


def test_no_file_gets_the_rights_of_its_owner(store):
    app = put(store, header([file(b"app/a", mode=0o6755)]))
    assert (app / "a").stat().st_mode & 0o7777 == 0o755


def test_the_size_of_a_layer_is_bounded(store, monkeypatch):
    monkeypatch.setattr(layers, "SIZE_LIMIT", 10 * layers.ENTRY_SIZE)
    with pytest.raises(InvalidImage, match="unpacks to over"):
        put(store, header([file(b"app/" + b"a/" * 10 + b"a")]))
    with pytest.raises(InvalidImage, match="unpacks to over"):
        put(store, header([file(b"app/a", 50_000)]) + bytes(50_000))


def test_the_reserve_of_the_disk_is_kept(store):
    with pytest.raises(OSError, match="kept free"):
        put(store, header([file(b"app/a", 1 << 60)]))


def test_an_image_cannot_claim_another_layer(store):
    put(store, header([APP]))
    (image,) = store.images()
    with pytest.raises(InvalidImage, match="different layers"):
        put(store, header([file(b"app/a")]), diff_id=image.config.diff_ids[0])


def test_a_later_format_asks_for_an_upgrade(store):
    with pytest.raises(InvalidImage, match="upgrade Podling"):
        put(store, header([APP]), kind=packed_format.LAYER.replace("v2", "v3"))


def test_damage_is_not_passed_on_to_the_next_layer(store):
    shared = header([file(b"app/a", 1)]) + b"a"
    (put(store, shared) / "a").write_bytes(b"")
    assert (put(store, shared, header([file(b"app/b")])) / "a").read_bytes() == b"a"


def test_a_piece_with_another_digest_is_removed_so_that_it_is_fetched_again(store):
    put(store, header([APP]))
    (image,) = store.images()
    (piece,) = descriptors.manifest(store.blob(image.manifest.digest).read_bytes()).layers
    store.blob(piece.digest).write_bytes(zstd.compress(header([file(b"app/a")])))
    with pytest.raises(InvalidImage, match="is damaged"):
        store.unpack(image.manifest, verify=True)
    assert not store.has_blob(piece.digest)


def test_a_file_whose_mode_has_changed_is_not_taken_from_an_earlier_layer(store):
    put(store, header([file(b"app/run", 1)]) + b"a")
    app = put(store, header([file(b"app/run", 1, 0o755)]) + b"a")
    assert (app / "run").stat().st_mode & 0o777 == 0o755


def test_the_pieces_of_large_files_stay_with_their_bundles(store):
    bundles = [[header([file(b"app/" + each, 2)]), each, each] for each in (b"a", b"b", b"c")]
    app = put_pieces(store, bundles)
    assert [(app / name).read_text() for name in "abc"] == ["aa", "bb", "cc"]
    bundles[1][2] = b"x"
    assert (put_pieces(store, bundles) / "b").read_text() == "bx"
