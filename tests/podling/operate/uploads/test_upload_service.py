"""Which uploads of a project's images a machine accepts, and which it refuses."""

import dataclasses
import json

import pytest

from podling.aiokit.files import room
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.layout import Layout
from podling.cluster.project_api import BLOBS_MAX, BYTES_MAX, MANIFEST_MAX, Offer, Receipt
from podling.node.images import descriptors, holders, packed_names
from podling.node.images.descriptors import Descriptor
from podling.node.images.image_store import ImageStore
from podling.node.images.shared_store import SharedStore
from podling.operate.uploads.staging import NotWanted
from podling.operate.uploads.upload_service import UploadService
from tests.podling.operate.uploads.made_uploads import Laptop


@pytest.fixture
def layout(tmp_path):
    layout = Layout(tmp_path / "cluster")
    layout.image_store.mkdir(parents=True)
    return layout


@pytest.fixture
def laptop(tmp_path):
    return Laptop(tmp_path)


def service(layout, project="shop", sees_all=False):
    return UploadService(layout, project, system_wall_clock, sees_all=sees_all)


def send(to, laptop, offer, change=bytes):
    """Offer an image once, upload the blobs that are asked for, and return those."""
    receipt = to.offer(offer)
    assert not receipt.problem
    for wanted in receipt.missing:
        to.write(wanted.blob, wanted.offset, change(laptop.content(wanted)))
    return receipt.missing


def upload(to, laptop, offer):
    """Upload an image completely, and return the number of bytes that were sent."""
    sent = []
    while missing := send(to, laptop, offer):
        sent += missing
    return sum(each.blob.size - each.offset for each in sent)


def crafted(to, *sizes):
    """Upload a manifest of blobs with these sizes, and return the receipt."""
    blobs = [
        {"mediaType": descriptors.LAYER, "digest": f"sha256:{number:064x}", "size": size}
        for number, size in enumerate(sizes)
    ]
    content = json.dumps({"schemaVersion": 2, "config": blobs[0], "layers": blobs[1:]}).encode()
    offer = Offer(packed_names.name("shop", descriptors.digest_of(content)), len(content), 0)
    (wanted,) = to.offer(offer).missing
    to.write(wanted.blob, 0, content)
    return to.offer(offer)


def staged(layout):
    return [*layout.image_store.glob("ingest/*")]


@pytest.mark.ci
def test_a_stored_blob_must_be_uploaded_again_only_by_a_user_of_another_project(layout, laptop):
    offer = laptop.offer()
    assert upload(service(layout), laptop, offer) > 5000
    (layer,) = ImageStore(layout.image_store).find(offer.name).layers
    assert (layer / "app/data").read_bytes() == (laptop.project / "data").read_bytes()
    assert not staged(layout)
    (layer / "app/data").unlink()
    assert upload(service(layout), laptop, offer) == 0
    assert (layer / "app/data").exists(), "a deploy repairs its image"

    # Whoever knows only the digests of another project's code must not get that code.
    theirs, other = laptop.offer("shop-2"), service(layout, "shop-2")
    send(other, laptop, theirs)
    asked = send(other, laptop, theirs, lambda content: bytes(len(content)))
    assert other.offer(theirs).missing == asked != []
    assert ImageStore(layout.image_store).find(theirs.name) is None

    assert upload(service(layout, "blog", sees_all=True), laptop, laptop.offer("blog")) == 0


def test_an_interrupted_upload_can_be_resumed_for_a_day(layout, laptop):
    offer, store = laptop.offer(), ImageStore(layout.image_store)
    send(service(layout), laptop, offer)
    asked = send(service(layout), laptop, offer, lambda content: content[:10])
    store.sweep(system_wall_clock())
    assert service(layout).offer(offer).missing == [
        dataclasses.replace(it, offset=10) for it in asked
    ]

    store.sweep(system_wall_clock() + holders.RESUMABLE + 60)
    assert not staged(layout)
    with pytest.raises(NotWanted):
        service(layout).write(asked[0].blob, 10, b"a")


def test_an_uploaded_manifest_that_does_not_match_its_digest_is_requested_again(layout, laptop):
    offer = laptop.offer()
    asked = send(service(layout), laptop, offer, lambda content: content[::-1])
    assert service(layout).offer(offer).missing == asked


@pytest.mark.parametrize(("offset", "more"), [(1, -1), (0, 1), (-1, 0)])
def test_an_uploaded_part_is_refused_if_it_leaves_a_gap_or_exceeds_its_blob(
    layout, laptop, offset, more
):
    (wanted,) = service(layout).offer(laptop.offer()).missing
    with pytest.raises(NotWanted):
        service(layout).write(wanted.blob, offset, bytes(wanted.blob.size + more))


def test_an_uploaded_part_is_refused_if_its_project_or_blob_size_was_not_announced(layout, laptop):
    (wanted,) = service(layout).offer(laptop.offer()).missing
    with pytest.raises(NotWanted):
        service(layout, "blog").write(wanted.blob, 0, b"a")
    with pytest.raises(NotWanted):
        service(layout).write(Descriptor("", wanted.blob.digest, 1 << 40), 0, b"a")


@pytest.mark.parametrize(
    ("name", "size", "problem"),
    [
        (packed_names.name("blog", f"sha256:{0:064}"), 1, "name for code of the project shop"),
        (f"nginx@sha256:{0:064}", 1, "name for code of the project shop"),
        (packed_names.name("shop", "sha256:../a"), 1, "name for code of the project shop"),
        (packed_names.name("shop", f"sha256:{0:064}"), MANIFEST_MAX + 1, "at most 4 MiB"),
        (packed_names.name("shop", f"sha256:{0:064}"), 0, "at most 4 MiB"),
    ],
)
def test_an_upload_with_a_bad_image_name_or_manifest_size_is_refused_and_stores_nothing(
    layout, name, size, problem
):
    assert problem in service(layout).offer(Offer(name, size, 0)).problem
    assert not staged(layout)


@pytest.mark.parametrize(
    ("sizes", "problem"),
    [
        ((1, BYTES_MAX), "exceeds the limit of 8 GiB"),
        ((1,) * (BLOBS_MAX + 1), "in 25,000 blobs"),
        ((1, 0), "malformed"),
    ],
    ids=["bytes", "blobs", "empty"],
)
def test_an_image_beyond_the_limits_is_refused_before_its_blobs_are_sent(layout, sizes, problem):
    assert problem in crafted(service(layout), *sizes).problem


def test_a_new_upload_evicts_the_project_s_unfinished_ones_if_together_they_are_too_large(
    layout, monkeypatch
):
    monkeypatch.setattr(room, "FREE_BYTES", -BYTES_MAX)
    (small,) = crafted(service(layout), 5).missing
    (first,) = crafted(service(layout), BYTES_MAX // 2).missing
    service(layout).write(small.blob, 0, b"a")
    crafted(service(layout), BYTES_MAX // 2 + 1)
    with pytest.raises(NotWanted):
        service(layout).write(first.blob, 0, b"a")


def test_an_upload_is_refused_if_it_would_use_the_disk_s_reserved_free_space(
    layout, laptop, monkeypatch
):
    offer = laptop.offer()
    (wanted,) = service(layout).offer(offer).missing
    monkeypatch.setattr(room, "FREE_BYTES", 1 << 60)
    with pytest.raises(OSError, match="no space left"):
        service(layout).write(wanted.blob, 0, b"a")
    assert not staged(layout)
    assert "are kept free" in service(layout).offer(offer).problem
    assert not staged(layout)


def test_each_project_gets_its_own_stable_salt_for_secret_names(layout):
    layout.key("admin").parent.mkdir()
    layout.key("admin").write_bytes(b"key")
    first, again, other = (service(layout, it).about().salt for it in ("shop", "shop", "blog"))
    assert first == again != other


def test_a_blob_can_be_uploaded_in_consecutive_parts_even_if_one_is_repeated(layout, laptop):
    (wanted,) = service(layout).offer(offer := laptop.offer()).missing
    content = laptop.content(wanted)
    for start, end in (0, 10), (0, 10), (10, None):
        service(layout).write(wanted.blob, start, content[start:end])
    assert wanted.blob not in [each.blob for each in service(layout).offer(offer).missing]


@pytest.mark.ci
def test_an_uploaded_image_is_pinned_but_gets_no_grace_period_before_its_first_use(layout, laptop):
    offer, store = laptop.offer(), SharedStore(layout.image_store)
    upload(service(layout), laptop, offer)
    assert store.held()[offer.name].is_pinned and not store.held()[offer.name].awaited
    assert service(layout).offer(offer, "0") == Receipt(), "what is stored needs no more room"


def test_an_upload_beyond_the_quota_is_refused_before_its_blobs_are_sent(layout, laptop):
    offer = laptop.offer()
    send(service(layout), laptop, offer)
    assert "would exceed the 4Ki" in service(layout).offer(offer, "4Ki").problem
    assert not staged(layout)


@pytest.mark.ci
def test_an_upload_that_cannot_be_unpacked_is_refused(layout):
    blob = {"mediaType": descriptors.LAYER, "digest": descriptors.digest_of(b"x"), "size": 1}
    content = json.dumps({"schemaVersion": 2, "config": blob, "layers": [blob]}).encode()
    offer = Offer(packed_names.name("shop", descriptors.digest_of(content)), len(content), 0)
    for part in (content, b"x"):
        (wanted,) = service(layout).offer(offer).missing
        service(layout).write(wanted.blob, 0, part)
    assert service(layout).offer(offer).problem
    assert ImageStore(layout.image_store).find(offer.name) is None
