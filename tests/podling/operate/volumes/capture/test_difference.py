"""Changes of a volume that the sender could overlook."""

import os
import random
import sqlite3

import pytest

from podling.operate.volumes.capture.blocks import BLOCK, CHUNK
from podling.operate.volumes.replication.content import FEW_FILES
from tests.podling.operate.volumes.replication.pair import aged, described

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
    for numbers in (range(FEW_FILES + 2), range(100, 103)):
        for number in numbers:
            (pair.volume / str(number)).write_text(f"{number:03}")
        pair.copy()
    assert described(pair.arrive()) == described(pair.volume)


def test_a_copy_follows_any_writes_and_truncations_also_across_failed_transfers(pair):
    rng = random.Random(1)
    with (pair.volume / "file").open("w+b", buffering=0) as file:
        for _ in range(60):
            at = rng.choice([rng.randrange(12 * BLOCK), rng.randrange(12) * BLOCK])
            if rng.random() < 0.4:
                file.truncate(at)
            else:
                os.pwrite(file.fileno(), rng.choice([b"\0", b"x"]) * rng.randrange(2 * BLOCK), at)
            if rng.random() < 0.6:
                with pytest.raises(OSError, match="cut off"):
                    pair.copy(alter=lambda sent: sent[:-1])
            else:
                pair.copy()
                stored = pair.holder.volumes / ".copies.1/v/files/1"
                assert stored.read_bytes() == (pair.volume / "file").read_bytes()


def test_a_block_far_into_a_sparse_file_can_become_zeros_again(pair):
    with (pair.volume / "file").open("w+b", buffering=0) as file:
        file.truncate((offset := (1 << 26) + BLOCK) + 4 * CHUNK)
        for byte in (b"x", b"\0"):
            os.pwrite(file.fileno(), byte * BLOCK, offset)
            pair.copy()
            assert pair.sent_bytes() == BLOCK
    with (pair.arrive() / "file").open("rb") as file:
        assert os.pread(file.fileno(), 9 * CHUNK, offset) == bytes(4 * CHUNK)


def test_a_renamed_directory_is_not_sent_again_and_is_still_followed(pair):
    (pair.volume / "a/b").mkdir(parents=True)
    (pair.volume / "a/b/file").write_bytes(ONE)
    pair.copy()
    (pair.volume / "a").rename(pair.volume / "z")
    (pair.volume / "a/b").mkdir(parents=True)
    aged(pair.volume)
    pair.copy()
    assert pair.sent_bytes() == 0
    (pair.volume / "z/b/file").write_bytes(TWO)
    pair.copy()
    assert described(pair.arrive()) == described(pair.volume)


def test_a_write_through_one_hard_link_changes_all_of_them(pair):
    (pair.volume / "a").write_bytes(ONE)
    (pair.volume / "b").hardlink_to(pair.volume / "a")
    aged(pair.volume)
    pair.copy()
    (pair.volume / "a").write_bytes(ONE + TWO)
    pair.copy()
    assert described(pair.arrive()) == described(pair.volume)


def test_only_the_shared_memory_of_an_sqlite_database_is_left_out(pair):
    database = sqlite3.connect(pair.volume / "db")
    database.execute("create table t(n)")
    database.close()
    for name in ("db-shm", "photo", "photo-shm", "photo-wal", "lone-shm"):
        (pair.volume / name).write_bytes(ONE)
    pair.copy()
    assert described(pair.volume).keys() - described(pair.arrive()).keys() == {"db-shm"}
