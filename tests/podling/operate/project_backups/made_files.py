"""Backups of projects that no cluster has made."""

from podling.operate.project_backups import archive
from podling.operate.project_backups.messages import Header, SavedVolume
from podling.operate.volumes.backup_stream import End, Group
from podling.operate.volumes.changes import Data, Item, Put, Resize
from podling.operate.volumes.records import Entry


def entry(path, mode, link=b""):
    return [Put(0, Item(Entry(path, mode, 0, 0, 0, link=link)))]


def file(path, content=b"x", mode=0o644, attributes=()):
    item = Item(Entry(path, 0o100000 | mode, 0, 0, 0, len(content)), 1, attributes)
    return [Resize(0, 0, len(content)), Data(0, 1, 0, content), Put(0, item)]


def volume(claim, *entries):
    inside = (record for each in entries for record in each)
    return [Group(((claim, 0),)), *entry(b"", 0o40755), *inside, End()]


def backup(stream, claims=("data",), namespace_uid="other"):
    header = Header("blog", namespace_uid, 0, dict.fromkeys(claims, SavedVolume("pv")))
    return b"".join(archive.encode(header, stream))
