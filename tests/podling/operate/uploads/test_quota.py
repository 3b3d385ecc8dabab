"""The limits on the disk space and the number of images of a project's uploads."""

import random

import pytest

from podling.node.images import descriptors, packed_names
from podling.node.images.descriptors import Descriptor, InvalidImage
from podling.node.images.shared_store import SharedStore
from podling.operate.uploads import quota
from podling.operate.uploads.quota import Quota
from tests.podling.operate.uploads.made_uploads import Laptop

MIB = 1 << 20


def check(laptop, limit, added=1, project="shop"):
    room = Quota(SharedStore(laptop.store.folder), project, limit)
    blob = Descriptor(descriptors.LAYER, f"sha256:{0:064}", added)
    room.check(room.stored_blobs(), [blob])


def store(laptop, project="shop"):
    """Name and unpack the laptop's code, as the end of an upload does."""
    offer = laptop.offer(project)
    manifest = Descriptor(descriptors.MANIFEST, offer.name.partition("@")[2], offer.size)
    assert packed_names.belongs_to(offer.name, project)
    SharedStore(laptop.store.folder).name_copy(offer.name, manifest)


def test_the_quota_counts_stored_blobs_unpacked_files_and_the_new_upload(tmp_path):
    laptop = Laptop(tmp_path, size=MIB)
    store(laptop)
    check(laptop, "3Mi")
    check(laptop, "1Mi", project="blog")
    for limit, added in ("2Mi", 1), ("3Mi", MIB):
        with pytest.raises(InvalidImage, match=f"exceed the {limit} .* {quota.ANNOTATION}=SIZE"):
            check(laptop, limit, added)


def test_a_file_that_several_images_share_counts_once_toward_the_quota(tmp_path):
    laptop = Laptop(tmp_path, size=0)
    for number in range(8):
        (laptop.project / f"part-{number}").write_bytes(random.Random(number).randbytes(MIB // 2))
    for edit in "abc":
        (laptop.project / "zzz").write_text(edit)
        store(laptop)
    check(laptop, "12Mi")


def test_an_upload_is_refused_once_a_project_has_the_maximum_number_of_images(
    tmp_path, monkeypatch
):
    store(laptop := Laptop(tmp_path))
    monkeypatch.setattr(quota, "IMAGES_MAX", 1)
    with pytest.raises(InvalidImage, match="has 1 images, which is its limit"):
        check(laptop, quota.DEFAULT)


def test_a_malformed_quota_annotation_gets_an_error_that_quotes_it(tmp_path):
    limit = quota.of({"metadata": {"annotations": {quota.ANNOTATION: "5 GB"}}})
    with pytest.raises(InvalidImage, match="must be a size such as 50Gi, not '5 GB'"):
        check(Laptop(tmp_path), limit)
