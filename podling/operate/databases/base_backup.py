"""Turns the base backup of a running PostgreSQL into the changes that build its volume.

The server's own `pg_basebackup` writes a tar archive with all the log that it needs, so no pod is
paused. These functions raise OSError where that fails, or would not give the whole volume.
"""

import contextlib
import os
import stat
import tarfile
from collections.abc import Iterator
from pathlib import Path, PurePath
from typing import IO, Final

from podling.kube.objects.database_roles import OWN_NAME
from podling.kube.objects.postgres_containers import LOGIN
from podling.operate.databases.data_directory import DataDirectory
from podling.operate.volumes import unpacking
from podling.operate.volumes.capture.blocks import CHUNK
from podling.operate.volumes.changes import Data, Edit, Item, Put, Resize
from podling.operate.volumes.records import Entry
from podling.operate.volumes.trees import Tree

COMPLETE: Final = "podling-complete"
SCRIPT: Final = f"""{LOGIN}
exec psql -XwqAt -d postgres -o /dev/null -c "SELECT pg_catalog.pg_create_physical_replication_slot(
        'podling_backup_' || pg_catalog.pg_backend_pid(), true, true)" \\
    -c '\\! pg_basebackup -w -D - -F tar -X fetch -c fast --no-manifest && echo {COMPLETE} >&2'
"""
"""It takes the port. The temporary slot keeps the log until that is fetched at the end."""
_CONTROL: Final = "global/pg_control"
_SYSTEM_BYTES: Final = 8
"""The system identifier, with which the control file begins."""


def port_of(volume: Path, directory: DataDirectory) -> int:
    """Return the port of a running server whose base backup has all of its volume."""
    files, path = directory.describe(), PurePath(directory.path)
    if files is None or not files.is_serving or files.is_standby:
        raise OSError("its server is not running as a primary")
    with contextlib.closing(Tree(volume)) as tree:
        if any(len(os.listdir(tree.folder(_encoded(each)))) > 1 for each in path.parents):
            raise OSError("it has other files beside the data directory")
        slots = os.listdir(tree.folder(_encoded(path / "pg_replslot")))
        if not all(each.startswith((OWN_NAME, "podling_backup_")) for each in slots):
            raise OSError("it has replication slots of its own")
        waiting = [path]
        while waiting:
            folder = waiting.pop()
            with contextlib.suppress(FileNotFoundError):
                with os.scandir(tree.folder(_encoded(folder))) as entries:
                    found = list(entries)
                if any(each.is_symlink() for each in found):
                    raise OSError("it has tablespaces or other symbolic links")
                waiting += [folder / it.name for it in found if it.is_dir(follow_symlinks=False)]
    return files.port


def changes(volume: Path, directory: DataDirectory, archive: IO[bytes]) -> Iterator[Edit]:
    """Yield the changes for a group's only volume, but none before the archive has begun."""
    path, control = PurePath(directory.path), b""
    try:
        with (
            contextlib.closing(Tree(volume)) as tree,
            tarfile.open(None, "r|", archive, bufsize=CHUNK, stream=True) as members,  # type: ignore[call-overload]
        ):
            for each in (*reversed(path.parents), path):
                top = os.fstat(tree.folder(_encoded(each)))
                entry = Entry(_encoded(each), top.st_mode, top.st_uid, top.st_gid, top.st_mtime_ns)
                yield Put(0, Item(entry))
            number = 0
            while member := members.next():
                entry = _entry(tree, _encoded(path / member.name), member, top)
                if content := members.extractfile(member):
                    number += 1
                    yield Resize(0, number, member.size)
                    for offset in range(0, member.size, CHUNK):
                        if (data := content.read(CHUNK)).count(0) < len(data):
                            yield Data(0, number, offset, data)
                        if member.name == _CONTROL:
                            control = data
                yield Put(0, Item(entry, number if content else 0))
    except (tarfile.TarError, ValueError) as error:
        raise OSError(f"its base backup is damaged: {error}") from None
    if control[:_SYSTEM_BYTES] != directory.read(_CONTROL)[:_SYSTEM_BYTES]:
        raise OSError("its base backup is that of another server")


def _entry(tree: Tree, path: bytes, member: tarfile.TarInfo, top: os.stat_result) -> Entry:
    """The owner comes from the volume, because a container may see other IDs."""
    unpacking.check_path(path)
    if not (member.isfile() or member.isdir()):
        raise ValueError(f"{member.name} is neither a file nor a directory")
    owner = top
    with contextlib.suppress(FileNotFoundError):  # It is gone, or exists only in a base backup.
        parent, name = tree.parent(path)
        owner = os.lstat(name, dir_fd=parent)
    mode = stat.S_IMODE(member.mode) | (stat.S_IFDIR if member.isdir() else stat.S_IFREG)
    modified, size = int(member.mtime) * 10**9, member.size * member.isfile()
    entry = Entry(path, mode, owner.st_uid, owner.st_gid, modified, size)
    unpacking.check_item(Item(entry, int(member.isfile())))
    return entry


def _encoded(path: PurePath) -> bytes:
    return os.fsencode(path) if path.parts else b""
