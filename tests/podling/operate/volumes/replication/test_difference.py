"""Changes of a volume that the sender could overlook, and the time that it reports for a copy."""

import random
import time

import pytest
from msgspec.structs import replace

from podling.kube.objects.volume_state import Mark, Version
from podling.node.volume_marks import VolumeMarks
from podling.operate.volumes.replication import directories, index, store
from podling.operate.volumes.spool import BLOCK
from tests.contract.disks import A, B, at, order
from tests.podling.operate.volumes.families import Family
from tests.podling.operate.volumes.replication.pair import described, settled, transfer

ONE, TWO = (random.Random(seed).randbytes(BLOCK) for seed in range(2))


@pytest.mark.parametrize(
    "contents",
    [
        [b"x"],
        [ONE * 3, ONE, ONE * 3],
        [ONE * 2, ONE + ONE[:9], ONE * 2],
        [ONE * 3, TWO + ONE + TWO],
        [ONE * 3, bytes(3 * BLOCK)],
    ],
)
def test_a_file_that_is_rewritten_between_copies_is_moved_with_its_last_content(pair, contents):
    for content in contents:
        (pair.volume / "file").write_bytes(content)
        pair.copy()
    assert described(pair.arrive()) == described(pair.volume)


def test_files_added_between_two_copies_each_keep_their_own_content_in_the_copy(pair):
    for numbers in (range(store.FEW_FILES + 2), range(100, 103)):
        for number in numbers:
            (pair.volume / str(number)).write_text(f"{number:03}")
        pair.copy()
    assert described(pair.arrive()) == described(pair.volume)


@pytest.mark.parametrize("doubt", ["boot", "mapping"])
def test_a_file_whose_timestamps_cannot_be_trusted_is_compared_by_content(pair, doubt):
    for name in "ab":
        (pair.volume / name).write_bytes(ONE)
    settled(pair)
    [stored] = index.place(pair.owner, at(A)).iterdir()
    known = index.load(pair.owner, at(A), stored.name)
    known.files[0].sums[0] = bytes(8)  # Its content has changed, and its times have not.
    if doubt == "boot":
        known.boot = "earlier"
    else:
        known.files[0].stamp = None
    index.save(pair.owner, at(A), stored.name, known)
    pair.copy()
    assert pair.sent_bytes() == BLOCK


@pytest.mark.parametrize("reason", ["cluster", "version"])
def test_an_unchanged_copy_gets_a_new_version_if_its_cluster_or_version_is_outdated(pair, reason):
    (pair.volume / "file").write_text("one")
    settled(pair)
    later = Version(1, pair.copy().serial + 5)
    VolumeMarks(pair.owner.volumes).write(at(A), Mark("id", later))
    ordered = replace(order(), cluster=8) if reason == "cluster" else order(version=later)
    copied = transfer(pair.owner, pair.holder, ordered, Family())
    replica = directories.look(pair.holder, B, None).copies["v"]
    assert replica.cluster == ordered.cluster
    assert replica.version == copied.versions[at(A)] > later


@pytest.mark.parametrize("is_idle", [False, True])
def test_the_reported_time_of_a_copy_lies_within_the_duration_of_the_transfer(pair, is_idle):
    (pair.volume / "file").write_text("one")
    if is_idle:
        settled(pair)
    began = time.clock_gettime(time.CLOCK_MONOTONIC)
    delay = transfer(pair.owner, pair.holder, order(), Family()).delay
    assert 0 <= delay <= time.clock_gettime(time.CLOCK_MONOTONIC) - began
