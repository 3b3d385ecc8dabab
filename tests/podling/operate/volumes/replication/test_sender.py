"""What is sent to a volume's copy, and what the volume has after it was moved."""

import contextlib
import os
import random
import shutil
import struct
import tarfile
import time
from pathlib import Path

import pytest
from msgspec.structs import replace

from podling.kube.objects.volume_state import Mark, Version
from podling.node.runtime.official_images.written_volumes import WrittenVolumes
from podling.node.volume_marks import VolumeMarks
from podling.operate.volumes import changes
from podling.operate.volumes.capture.blocks import BLOCK
from podling.operate.volumes.replication import directories, store
from tests import abilities
from tests.contract.disks import A, B, at, order
from tests.podling.operate.volumes.replication.pair import (
    Pair,
    aged,
    arrived,
    described,
    interrupted,
    machine,
)

ACL = struct.pack("<I" + "HHi" * 4, 2, 1, 7, -1, 4, 5, -1, 16, 4, -1, 32, 0, -1)


def edit(rng, top):
    """Make a random change, which may fail."""
    one, other = (top.joinpath(*rng.choices("abc", k=rng.randint(1, 2))) for _ in range(2))
    at = rng.choice([rng.randrange(40 * BLOCK), rng.randrange(40) * BLOCK])

    def write():
        with open(os.open(one, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW), "wb") as file:
            file.seek(at)
            file.write(rng.choice([b"\0", rng.randbytes(1)]) * rng.randrange(3 * BLOCK))

    with contextlib.suppress(OSError):
        rng.choice(
            [
                *[write] * 5,
                lambda: os.truncate(one, at),
                one.mkdir,
                one.unlink,
                lambda: shutil.rmtree(one),
                lambda: one.rename(other),
                lambda: one.hardlink_to(other),
                lambda: one.symlink_to("missing/target"),
                lambda: one.chmod(rng.choice([0o700, 0o4755])),
                lambda: os.setxattr(one, "user.x", rng.randbytes(2)),
                lambda: os.removexattr(one, "user.x"),
            ]
        )()


@pytest.mark.parametrize(
    "seed", [0, 1, *(pytest.param(n, marks=pytest.mark.ci) for n in range(2, 20))]
)
@pytest.mark.parametrize("watches", [None, 2])
def test_a_moved_volume_equals_the_original_after_random_edits_and_failed_transfers(
    tmp_path, seed, watches
):
    with Pair(tmp_path / "a", tmp_path / "b", watches=watches) as pair:
        edit_and_copy(pair, random.Random(seed))
        assert described(pair.arrive()) == described(pair.volume)


def edit_and_copy(pair, rng):
    (pair.volume / "kept").touch()
    for _ in range(12):
        for _ in range(rng.randrange(12)):
            edit(rng, pair.volume)
        if rng.random() < 0.2:
            pair.restart()
        if rng.random() < 0.3:
            with pytest.raises(OSError, match="cut off"):
                pair.copy(alter=lambda sent: sent[: rng.randrange(len(sent))])
        else:
            pair.copy()
    pair.copy()


def test_a_move_preserves_owners_modes_sparse_files_and_acls(pair):
    (pair.volume / "closed").mkdir()
    with (sparse := pair.volume / "closed" / os.fsdecode(b"\xff")).open("wb") as file:
        file.seek(1 << 24)
        file.write(b"end")
    os.mkfifo(pair.volume / "pipe")
    if abilities.CHOWN:
        os.chown(sparse, 7, 8)
    os.setxattr(sparse, "user.x", b"y")
    os.setxattr(sparse, "system.posix_acl_access", ACL)
    os.setxattr(pair.volume, "system.posix_acl_default", ACL)
    sparse.chmod(0o4550)
    sparse.parent.chmod(0o500)
    pair.copy()
    stored = pair.holder.volumes / ".copies.1"
    assert {each.stat().st_mode for each in (stored, *stored.rglob("*"))} == {0o40700, 0o100600}
    assert described(new := pair.arrive()) == described(pair.volume)
    assert (new / sparse.relative_to(pair.volume)).stat().st_blocks < 1000
    assert not (stored / "v").exists()


def test_a_later_copy_sends_only_the_blocks_that_have_changed(pair):
    for name in "ab":
        (pair.volume / name).write_bytes(random.Random(0).randbytes(20 * BLOCK))
    pair.copy()
    (pair.volume / "a").rename(pair.volume / "c")
    with (pair.volume / "b").open("r+b") as file:
        os.pwrite(file.fileno(), b"x", 3 * BLOCK + 1)
    pair.copy()
    assert pair.sent_bytes() == BLOCK
    put = {each.item.entry.path for each in pair.sent if isinstance(each, changes.Put)}
    assert put <= {b"", b"b", b"c"}


def test_a_move_keeps_the_record_of_which_image_wrote_a_database(pair):
    (pair.volume / "file").touch()
    pair.copy()
    WrittenVolumes(pair.owner.volumes).add_real([str(pair.volume / "data")], None)
    new = pair.holder.volumes / at(B)
    (written := WrittenVolumes(pair.holder.volumes)).replace(new, [("postgres", ".")])
    pair.copy()
    pair.arrive()
    assert written.within(new) == [("real", "data")]


def test_a_volume_is_not_in_use_just_because_ended_pods_on_a_stopped_node_left_mounts_of_it(pair):
    link = pair.owner.data(A) / "kubelet/pods/uid/volumes/data"
    link.parent.mkdir(parents=True)
    link.symlink_to(pair.volume)
    disk = directories.look(pair.owner, A, None)
    assert (disk.node_runs, disk.owned[at(A)].is_used) == (False, False)
    pair.copy(closed=1)


def test_an_unchanged_volume_is_not_read_again_even_by_a_new_sender(pair):
    (pair.volume / "file").write_text("one")
    aged(pair.volume)
    version = pair.copy()
    for prepare in (lambda: None, pair.restart):
        prepare()
        assert pair.copy(version=version) == version
        assert [type(each) for each in pair.sent] == [changes.Start, changes.Finish, changes.Commit]


def test_a_new_sender_sends_only_what_has_changed_meanwhile(pair):
    for name in "abc":
        (pair.volume / name).write_bytes(name.encode() * 3 * BLOCK)
    aged(pair.volume)
    pair.copy()
    pair.restart()
    (pair.volume / "a").unlink()
    (pair.volume / "b").write_bytes(b"b" * 2 * BLOCK + b"x" * BLOCK)
    pair.copy()
    assert pair.sent_bytes() == BLOCK
    assert described(pair.arrive()) == described(pair.volume)


@pytest.mark.parametrize("restarts", [False, True])
def test_a_first_copy_that_was_cut_off_is_continued_within_its_file(pair, restarts):
    (pair.volume / "file").write_bytes(random.Random(0).randbytes(size := 4 << 20))
    with pytest.raises(OSError, match="cut off"):
        pair.copy(alter=lambda sent: sent[:-7])
    lost = sum(len(each.data) for each in pair.sent[-7:] if isinstance(each, changes.Data))
    assert not directories.look(pair.holder, B, None).copies
    if restarts:
        pair.restart()
    pair.copy()
    assert pair.sent_bytes() == lost < size / 2
    assert described(pair.arrive()) == described(pair.volume)


def test_changes_that_were_staged_but_not_committed_are_committed_by_the_next_transfer(pair):
    (pair.volume / "file").write_text("one")
    first = pair.copy()
    (pair.volume / "file").write_text("two")
    aged(pair.volume)
    with pytest.raises(OSError, match="cut off"):
        pair.copy(alter=lambda sent: sent[:-1])
    assert (pair.copy() > first, pair.sent_bytes()) == (True, 0)
    assert (pair.arrive() / "file").read_text() == "two"


def test_the_files_that_a_move_has_left_behind_are_the_base_of_the_next_copy(pair):
    (left := pair.holder.volumes / at(B)).mkdir(parents=True)
    directories.adopt(pair.holder, at(B), "id")
    (left / "deleted").write_text("old")
    for folder, last in ((left, b"x"), (pair.volume, b"y")):
        (folder / "file").write_bytes(b"x" * 9 * BLOCK + last * BLOCK)
    before = described(left)
    pair.copy()
    assert (pair.sent_bytes(), described(left)) == (BLOCK, before)
    assert described(pair.arrive()) == described(pair.volume)


@pytest.mark.parametrize("reason", ["cluster", "version"])
def test_an_unchanged_copy_gets_a_new_version_if_its_cluster_or_version_is_outdated(pair, reason):
    (pair.volume / "file").write_text("one")
    later = Version(1, pair.copy().serial + 5)
    VolumeMarks(pair.owner.volumes).write(at(A), Mark("id", later))
    ordered = replace(order(), cluster=8) if reason == "cluster" else order(version=later)
    version = pair.copy(ordered=ordered)
    replica = directories.look(pair.holder, B, None).copies["v"]
    assert replica.cluster == ordered.cluster
    assert replica.version == version > later


def test_the_reported_time_and_age_of_a_copy_lie_within_the_duration_of_the_transfer(pair):
    (pair.volume / "file").write_text("one")
    for _ in range(2):
        began = time.clock_gettime(time.CLOCK_MONOTONIC)
        pair.copy()
        age = directories.look(pair.holder, B, None).ages["v"]
        took = time.clock_gettime(time.CLOCK_MONOTONIC) - began
        assert 0 <= pair.copied.delay <= took and 0 < age <= took


def test_the_reported_size_follows_the_files_without_their_holes(pair):
    (pair.volume / "a").write_bytes(bytes(3 * BLOCK))
    (pair.volume / "link").hardlink_to(pair.volume / "a")
    (pair.volume / "b").write_bytes(bytes(BLOCK))
    os.truncate(pair.volume / "b", 1 << 24)
    pair.copy()
    assert pair.copied.sizes == {at(A): 4 * BLOCK}
    (pair.volume / "b").unlink()
    pair.copy()
    assert pair.copied.sizes == {at(A): 3 * BLOCK}


def test_a_volume_whose_directory_was_swapped_for_another_is_copied_from_the_new_one(pair):
    (pair.volume / "file").write_text("one")
    pair.copy()
    pair.volume.rename(pair.volume.with_name("old"))
    pair.volume.mkdir()
    (pair.volume / "file").write_text("two")
    pair.copy()
    assert (pair.arrive() / "file").read_text() == "two"


def test_volume_copies_stored_in_format_1_can_still_be_read(tmp_path):
    assert (arrived(interrupted(tmp_path)) / "folder/file").read_text() == "two"


def test_a_copy_of_format_1_is_the_base_of_the_next_one(tmp_path):
    interrupted(tmp_path)
    with Pair(tmp_path / "a", tmp_path / "b") as pair:
        VolumeMarks(pair.owner.volumes).write(at(A), Mark("id", Version(1, 9)))
        (pair.volume / "folder").mkdir(exist_ok=True)
        (pair.volume / "folder/file").write_text("two")
        pair.copy()
        assert (pair.sent_bytes(), store.Store(pair.holder, "v").head().format) == (0, 2)
        assert described(pair.arrive()) == described(pair.volume)


def test_volume_copies_stored_in_format_2_can_still_be_read(tmp_path):
    """The fixture has a commit that is not merged yet."""
    with tarfile.open(Path(__file__).parents[4] / "releases/formats/copies-2.tar.gz") as archive:
        archive.extractall(tmp_path, filter="data")
    assert (arrived(machine(tmp_path / "b")) / "folder/file").read_text() == "two"
