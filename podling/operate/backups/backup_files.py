"""Opens and checks a backup file, whose format `archive` describes."""

import contextlib
import fcntl
import gzip
import io
import os
import shutil
import tarfile
import tempfile
import zlib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import msgspec

from podling.aiokit.files import input_files, room
from podling.aiokit.files.file_trees import remove_tree
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.state import clock_file
from podling.controlplane.store.offline import current_keys
from podling.controlplane.store.offline.errors import OfflineError
from podling.controlplane.wal.disk import OsDisk
from podling.operate.backups import contents, passphrases
from podling.operate.backups.contents import Contents
from podling.operate.volumes import backup_stream

FORMAT, FORMAT_WITHOUT_DATA = backup_stream.FORMAT, 2
VERSION = "version"
SNAPSHOT = "snapshot"
_SCRATCH = "backup-scratch-"
SETTINGS = "cluster.yaml"
KEYS = ("pki/ca.crt", "pki/ca.key", "pki/sa.key")
OPTIONAL = ("images.yaml", clock_file.NAME, "backup-mounts.json")
SCHEDULE = "backups.json"
ENCRYPTION = "pki/encryption.yaml"
MEMBERS = (VERSION, SNAPSHOT, SETTINGS, SCHEDULE, ENCRYPTION, contents.NAME, *KEYS, *OPTIONAL)


class BackupError(LauncherError):
    """A backup or restore failed. The message tells the user what to do."""


@dataclass(frozen=True, slots=True)
class Opened:
    """A backup whose checksum is right."""

    plain: Path
    """The file without encryption."""
    snapshot: Path
    contents: Contents

    def keys(self) -> current_keys.CurrentKeys:
        return read_keys(self.snapshot)


def read_keys(snapshot: Path) -> current_keys.CurrentKeys:
    try:
        return current_keys.load(OsDisk(), snapshot)
    except OfflineError as error:
        raise BackupError(f"the backup cannot be restored: {error}") from None


@contextlib.contextmanager
def scratch_folder(layout: Layout) -> Iterator[Path]:
    """Yield a temporary directory inside the cluster's directory, which pods cannot see.

    It may hold the cluster's keys, so those that killed commands have left are removed first.
    """
    run = layout.root / "run"
    with layout.busy("scratch").open("a+") as lock:
        with contextlib.suppress(BlockingIOError):  # Another command has its own here.
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            for each in run.glob(f"{_SCRATCH}*"):
                remove_tree(each)
        fcntl.flock(lock, fcntl.LOCK_SH)
        with tempfile.TemporaryDirectory(prefix=_SCRATCH, dir=run) as folder:
            yield Path(folder)


def decompressed(plain: Path) -> io.BufferedIOBase:
    """Open a backup without encryption as a tar file."""
    with plain.open("rb") as file:
        is_from_restic = file.read(len(VERSION) + 1) == f"{VERSION}\0".encode()
    return plain.open("rb") if is_from_restic else gzip.open(plain)


def check_beginning(path: Path) -> None:
    """Refuse a file that does not begin like a backup. It may be huge, or have no end."""
    if not passphrases.is_encrypted(path):
        with _reading(path, path) as (_, archive):
            if archive.next() is None:
                raise BackupError(f"{path} is not from `podling backup`: it has no {SNAPSHOT}")


def is_backup(path: Path) -> bool:
    """Return whether a file begins as every release of `podling backup` has begun its files."""
    if passphrases.is_encrypted(path):
        return True
    try:
        with _reading(path, path) as (_, archive):
            first = archive.next()
    except BackupError:
        return False
    return first is not None and first.name in (VERSION, SNAPSHOT)


@contextlib.contextmanager
def _reading(path: Path, plain: Path) -> Iterator[tuple[io.BufferedIOBase, tarfile.TarFile]]:
    """Open `plain`, which is the backup at `path` without encryption. Raises BackupError."""
    try:
        with decompressed(plain) as stream, tarfile.open(None, "r|", stream) as archive:
            yield stream, archive
    except (tarfile.TarError, gzip.BadGzipFile, zlib.error, EOFError) as error:
        raise BackupError(f"{path} is damaged, or not from `podling backup`: {error}") from None


def extract(path: Path, folder: Path, passphrase: bytes) -> Opened:
    """Extract the content of the known backup files into `folder`, ignoring all other members."""
    (folder / "pki").mkdir()
    plain = path
    if passphrases.is_encrypted(path):
        if not passphrase:
            raise BackupError(f"{path} is encrypted: add --passphrase-file FILE")
        if (size := path.stat().st_size) > 1 << 20:
            room.check(folder, size)
        passphrases.decrypt(path, plain := folder / "decrypted", passphrase)
    with _reading(path, plain) as (stream, archive):
        for member in archive:
            wanted = member.isfile() and member.name in MEMBERS
            if wanted and (content := archive.extractfile(member)):
                if member.size > 1 << 20:
                    room.check(folder, member.size)
                with (folder / member.name).open("wb") as file:
                    shutil.copyfileobj(content, file)
        stream.seek(0, os.SEEK_END)  # the checksum is there
    version = input_files.read(folder / VERSION).strip() if (folder / VERSION).exists() else b"1"
    if not version.isdigit() or int(version) > FORMAT:
        raise BackupError(
            f"{path} has format {version[:20].decode(errors='replace')}, and this version of "
            f"Podling reads formats up to {FORMAT}: restore it with the version that made it"
        )
    if missing := [name for name in (SNAPSHOT, SETTINGS, *KEYS) if not (folder / name).exists()]:
        raise BackupError(f"{path} is not from `podling backup`: it has no {missing[0]}")
    held = Contents()
    if int(version) > FORMAT_WITHOUT_DATA:
        try:
            held = msgspec.json.decode(input_files.read(folder / contents.NAME), type=Contents)
        except (OSError, ValueError) as error:
            raise BackupError(f"{path} has no valid {contents.NAME}: {error}") from None
    return Opened(plain.absolute(), folder / SNAPSHOT, held)
