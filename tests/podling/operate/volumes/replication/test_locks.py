"""Each operation takes its locks before it changes a copy or a directory."""

import fcntl
import os
import sys

import pytest

from podling.node.volume_marks import VolumeMarks
from podling.operate.volumes.replication import arriving, directories, store
from tests.contract.disks import A, B, at
from tests.podling.operate.volumes.replication.pair import Pair


def is_locked(path):
    with path.open() as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def locks_at_first_change(top, work):
    """Return the locks that are held when `work` first renames or removes a file."""
    seen = []

    def before_call(frame, event, function):
        if event == "c_call" and function in (os.rename, os.replace, os.unlink) and not seen:
            locks = filter(is_locked, top.glob("*/run/volume-*/v"))
            seen.append({f"{each.parts[-4]} {each.parts[-2]}" for each in locks})

    sys.setprofile(before_call)
    try:
        work()
    finally:
        sys.setprofile(None)
    return seen[0]


def adopt(pair):
    directories.adopt(pair.owner, at(A), "other")


def drop_copy(pair):
    replica = directories.look(pair.holder, B, None).copies["v"]
    arriving.drop(pair.holder, "v", replica, sets_aside=False)


def drop_directory(pair):
    directories.drop(
        pair.owner, at(A), VolumeMarks(pair.owner.volumes).read(at(A)), sets_aside=False
    )


def recover(pair):
    (unfinished := store.Store(pair.holder, "v").next).mkdir()
    (unfinished / "journal").touch()
    store.recover(pair.holder)


@pytest.mark.parametrize(
    ("operation", "expected"),
    [
        (Pair.copy, {"b volume-copies"}),
        (Pair.arrive, {"b volume-directories", "b volume-copies"}),
        (adopt, {"a volume-directories"}),
        (drop_directory, {"a volume-directories"}),
        (drop_copy, {"b volume-copies"}),
        (recover, {"b volume-copies"}),
    ],
)
def test_an_operation_locks_each_copy_and_directory_before_it_changes_them(
    pair, tmp_path, operation, expected
):
    (pair.volume / "file").write_text("one")
    pair.copy()
    (pair.volume / "other").touch()
    assert locks_at_first_change(tmp_path, lambda: operation(pair)) == expected
