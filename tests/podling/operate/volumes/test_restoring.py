"""What a restore makes of the records in a backup, which may come from anybody."""

import io
import os
import stat

import pytest

from podling.operate.volumes import backup_stream, records, restoring
from podling.operate.volumes.backup_stream import Begin, Block, End, Group
from podling.operate.volumes.capture.blocks import BLOCK
from podling.operate.volumes.changes import Data, Gone, Item, Put, Resize
from podling.operate.volumes.records import Entry

GROUP = Group((("v", 0),))


def entry(path, kind=stat.S_IFREG, **fields):
    return Entry(path, kind | 0o750, 0, 0, 0, **fields)


def put(path, kind=stat.S_IFREG, file=0, attributes=(), **fields):
    return Put(0, Item(entry(path, kind, **fields), file, attributes))


TOP, NEW = put(b"", stat.S_IFDIR), Resize(0, 0, 0)


def restore(tmp_path, first, stream):
    (tmp_path / "stage").mkdir()
    return restoring.restore(first, iter(stream), {0: tmp_path / "stage/volume"})


def assert_refused(tmp_path, first, stream):
    (tmp_path / "secret").touch(0o600)
    with pytest.raises((OSError, ValueError)):
        restore(tmp_path, first, [*stream, End()])
    assert sorted(each.name for each in tmp_path.iterdir()) == ["secret", "stage"]
    status = (tmp_path / "secret").stat()
    assert (status.st_mode & 0o777, status.st_nlink) == (0o600, 1)


@pytest.mark.parametrize(
    "stream",
    [
        [entry(b"../../escaped")],
        [entry(b"/escaped")],
        [entry(b"up", stat.S_IFLNK, link=b"../.."), entry(b"up/escaped")],
        [entry(b"up", stat.S_IFLNK, link=b"../../escaped"), entry(b"up")],
        [entry(b"up", stat.S_IFLNK, link=b"../../secret"), entry(b"hard", link=b"up")],
        [entry(b"hard", link=b"../../secret")],
        [entry(b"device", stat.S_IFCHR)],
        [entry(b"file", size=1), Block(1, b"x")],
        [Block(0, b"x")],
    ],
)
def test_records_of_format_3_that_no_capture_makes_are_refused(tmp_path, stream):
    assert_refused(tmp_path, Begin("v"), stream)


@pytest.mark.parametrize(
    "stream",
    [
        [NEW, put(b"../../escaped", file=1)],
        [NEW, put(b"/escaped", file=1)],
        [put(b"up", stat.S_IFLNK, link=b"../.."), NEW, put(b"up/escaped", file=1)],
        [put(b"up", stat.S_IFLNK, link=b"../../secret", attributes=((b"user.a", b""),))],
        [put(b"", stat.S_IFLNK, link=b"../..")],
        [put(b"hard", link=b"../../secret")],
        [put(b"device", stat.S_IFCHR)],
        [NEW, put(b"file", file=1, size=1)],
        [NEW, put(b"file", file=2)],
        [NEW, Data(0, 1, 0, b"x")],
        [Data(0, 0, 0, b"x")],
        [Resize(0, 5, 0)],
        [Gone(0, b"")],
    ],
)
def test_changes_that_no_capture_makes_are_refused(tmp_path, stream):
    assert_refused(tmp_path, GROUP, [TOP, *stream])


@pytest.mark.parametrize(("first", "record"), [(Begin("v"), entry(b"file")), (GROUP, TOP)])
@pytest.mark.parametrize("rest", [[], [GROUP, End()]])
def test_a_volume_without_its_end_is_incomplete(tmp_path, first, record, rest):
    assert not restore(tmp_path, first, [record, *rest])


def test_a_record_that_is_cut_off_is_noticed():
    with pytest.raises(ValueError, match="cut off"):
        list(backup_stream.decode(io.BytesIO(records.encode(End())[:-1]).read))


def test_later_changes_rewrite_rename_and_delete_files(tmp_path):
    size = BLOCK + 1
    first = [Resize(0, 0, size), Data(0, 1, 0, b"a" * size), put(b"old", file=1, size=size)]
    second = [NEW, put(b"deleted", file=1)]
    later = [Data(0, 2, 0, b"b" * BLOCK), Gone(0, b"old"), put(b"new", file=2, size=size)]
    assert restore(tmp_path, GROUP, [TOP, *first, *second, *later, Gone(0, b"deleted"), End()])
    (file,) = (tmp_path / "stage/volume").iterdir()
    assert (file.name, file.read_bytes(), file.stat().st_nlink) == ("new", b"b" * BLOCK + b"a", 1)


def test_extended_attributes_that_cannot_be_set_are_left_out(tmp_path):
    given = (b"security.foreign", b"x"), (b"system.posix_acl_access", b"invalid")
    given += (b"user.\0", b"x"), (b"user.kept", b"x"), (b"user.large", bytes(1 << 17))
    assert restore(tmp_path, GROUP, [TOP, NEW, put(b"file", file=1, attributes=given), End()])
    file = tmp_path / "stage/volume/file"
    assert {name for name, _ in given} & {*map(os.fsencode, os.listxattr(file))} == {b"user.kept"}
    assert file.stat().st_mode & 0o777 == 0o750
