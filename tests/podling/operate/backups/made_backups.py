"""Backups that no cluster has made."""

import io
import tarfile

from podling.operate.backups import contents
from podling.operate.volumes import records
from podling.operate.volumes.records import Begin, Block, End, Entry


def whole(folder, mode=0o755):
    """Return the records of a volume whose only file has the name of its directory."""
    entries = Entry(b"", 0o40000 | mode, 0, 0, 0), Entry(b"file", 0o100600, 0, 0, 0, len(folder))
    return [Begin(folder), *entries, Block(0, folder.encode()), End()]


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
