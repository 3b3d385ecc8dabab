"""Backups that no cluster has made."""

import io
import tarfile

from podling.operate.backups import contents
from podling.operate.volumes import records
from podling.operate.volumes.backup_stream import Begin, Block, End, Group
from podling.operate.volumes.changes import Data, Item, Put, Resize
from podling.operate.volumes.records import Entry


def whole(*folders, mode=0o755):
    """Return the records of a group of volumes. Each has one file, with its directory's name."""
    stream = [Group(tuple((each, 0) for each in folders))]
    for position, folder in enumerate(folders):
        top, file = _entries(folder, mode)
        stream += [Put(position, Item(top)), Resize(position, 0, file.size)]
        stream += [Data(position, 1, 0, folder.encode()), Put(position, Item(file, 1))]
    return [*stream, End()]


def whole_in_format_3(folder, mode=0o755):
    return [Begin(folder), *_entries(folder, mode), Block(0, folder.encode()), End()]


def _entries(folder, mode):
    return Entry(b"", 0o40000 | mode, 0, 0, 0), Entry(b"file", 0o100600, 0, 0, 0, len(folder))


def as_bytes(stream):
    return b"".join(map(records.encode, stream))


def backup(path, stream, others=()):
    """`others` has the content of further members, by their names."""
    with tarfile.open(path, "w:gz") as file:
        for name, content in {**dict(others), f"{contents.VOLUMES}0": as_bytes(stream)}.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            file.addfile(member, io.BytesIO(content))
    return path
