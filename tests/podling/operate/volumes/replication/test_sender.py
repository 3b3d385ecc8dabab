"""What is sent to a volume's copy, and what the volume has after it was moved."""

import contextlib
import os
import random
import shutil
import struct
import sys

import pytest

from podling.node.runtime.official_images.written_volumes import WrittenVolumes
from podling.operate.volumes.replication import change_stream, changes, directories, index
from podling.operate.volumes.spool import BLOCK
from tests import abilities
from tests.contract.disks import A, B, at
from tests.podling.operate.volumes.families import Family, running
from tests.podling.operate.volumes.replication.pair import (
    Pair,
    arrived,
    described,
    interrupted,
    machine,
    settled,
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
def test_a_moved_volume_equals_the_original_after_random_edits_and_failed_transfers(pair, seed):
    rng = random.Random(seed)
    (pair.volume / "kept").touch()
    for _ in range(12):
        for _ in range(rng.randrange(12)):
            edit(rng, pair.volume)
        if rng.random() < 0.3:
            with pytest.raises(OSError, match="cut off"):
                pair.copy(alter=lambda sent: sent[: rng.randrange(len(sent))])
        else:
            pair.copy()
    pair.copy()
    assert described(pair.arrive()) == described(pair.volume)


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


def test_an_idle_volume_is_not_paused_and_causes_no_write(pair, tmp_path):
    def changed():
        return {path: path.lstat().st_ctime_ns for path in tmp_path.rglob("*")}

    (pair.volume / "file").write_text("one")
    settled(pair)
    version, before = pair.copy(), changed()
    with running("sh", "-c", "echo; read x") as process:
        assert pair.copy(family := Family(process.pid), version=version) == version
        assert (family.pauses, changed()) == ([], before)
        (pair.volume / "file").write_text("two")
        assert pair.copy(family) > version
        assert family.pauses


def test_after_a_reboot_files_are_compared_by_hash_instead_of_by_timestamp(pair):
    (pair.volume / "file").write_bytes(b"x" * 3 * BLOCK)
    settled(pair)
    [stored] = index.place(pair.owner, at(A)).iterdir()
    known = index.load(pair.owner, at(A), stored.name)
    [file] = known.files
    # This is what a power cut leaves if it keeps a file's times, and loses one write.
    known.boot, file.sums[0] = "earlier", bytes(8) + file.sums[0][8:]
    known.device, file.identity = 1, (1, file.identity[1])
    index.save(pair.owner, at(A), stored.name, known)
    pair.copy()
    assert pair.sent_bytes() == BLOCK


def test_the_whole_volume_is_sent_if_the_index_of_block_hashes_is_lost(pair):
    for name in "ab":
        (pair.volume / name).write_text(name)
    pair.copy()
    shutil.rmtree(pair.owner.volumes / index.FOLDER)
    (pair.volume / "a").unlink()
    pair.copy()
    assert described(pair.arrive()) == described(pair.volume)


def test_changes_are_buffered_while_pods_are_paused_and_sent_in_order_afterward(tmp_path):
    sent = bytearray()
    written = [
        changes.Data(0, 1, n, bytes(1 << 20)) for n in range((change_stream.IN_MEMORY >> 20) + 2)
    ]
    with contextlib.closing(change_stream.ChangeStream(sent.extend, tmp_path, Family())) as out:
        with out.paused(lambda: None):
            for change in written[:-1]:
                out.write(change)
        assert not sent
        out.write(written[-1])
    (tmp_path / "sent").write_bytes(sent)
    with (tmp_path / "sent").open("rb") as stream:
        assert list(changes.decode(stream.read)) == written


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


def test_volume_copies_stored_in_format_1_can_still_be_read(tmp_path):
    assert (arrived(interrupted(tmp_path)) / "folder/file").read_text() == "two"
    owner = machine(tmp_path / "a")
    [known] = [index.load(owner, at(A), each.name) for each in index.place(owner, at(A)).iterdir()]
    assert [each.size for each in known.files] == [3]


@pytest.mark.ci
def test_two_volumes_that_a_process_keeps_writing_are_copied_at_one_point_in_time(tmp_path):
    pair = Pair(tmp_path / "a", tmp_path / "b", ("v", "w"))
    script = """
import itertools, os, sys
files = [os.open(f"{each}/n", os.O_WRONLY | os.O_CREAT, 0o600) for each in sys.argv[1:]]
for number in itertools.count():
    for file in files:
        os.pwrite(file, number.to_bytes(8), 40 << 20)
    number or print(flush=True)
"""
    with running(sys.executable, "-c", script, *pair.volumes) as process:
        for _ in range(5):
            pair.copy(Family(process.pid))
    first, second = (int.from_bytes((pair.arrive(name) / "n").read_bytes()[-8:]) for name in "vw")
    assert first - second in (0, 1)
