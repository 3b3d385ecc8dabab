"""Brings volumes and images out of a backup. It runs in the cluster's user namespace."""

import contextlib
import os
import tarfile
import tempfile
import zlib
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

from podling.aiokit.files import durable_files, room
from podling.aiokit.files.file_trees import remove_tree
from podling.aiokit.system import os_errors
from podling.cluster.errors import LauncherError
from podling.node.images.descriptors import Descriptor, InvalidImage
from podling.node.images.shared_store import OFFERED, SharedStore
from podling.operate.backups import backup_files, contents
from podling.operate.databases import restored
from podling.operate.volumes import restoring
from podling.operate.volumes.backup_stream import Begin, Group

_STAGE: Final = ".restoring-"


def fill_volumes(backup: Path, targets: Mapping[str, Path]) -> None:
    """Create each target directory from the volume that is its key, all of them or none.

    They appear only when they are whole and on disk. Raises LauncherError.
    """
    with _reading(backup) as archive, contextlib.ExitStack() as cleaning:
        staged: dict[str, Path] = {}
        stream = contents.volume_records(archive)
        for record in stream:
            if not isinstance(record, Group | Begin):
                continue
            wanted = {
                folder: position
                for position, (folder, _) in enumerate(record.volumes)
                if folder in targets and folder not in staged
            }
            stages = {folder: _stage(targets[folder], cleaning) for folder in wanted}
            places = {wanted[folder]: stage / "volume" for folder, stage in stages.items()}
            if places and restoring.restore(record, stream, places):
                staged |= stages
        if lacking := targets.keys() - staged.keys():
            raise ValueError(f"the volume {min(lacking)} is incomplete")
        for stage in staged.values():
            restored.detach(stage / "volume")
            _sync(stage)
        for folder, stage in staged.items():
            durable_files.move(stage / "volume", targets[folder])


def fill_images(backup: Path, folder: Path, images: Mapping[str, Descriptor]) -> None:
    """Add the images whose names the store in `folder` lacks. Raises LauncherError."""
    store = SharedStore(folder)
    if lacking := images.keys() - store.held().keys():
        with _reading(backup) as archive, store.importing():
            for digest, content in contents.members(archive, contents.BLOBS):
                with store.new_blob(digest) as file:
                    while chunk := content.read(1 << 20):
                        room.check(folder, len(chunk))
                        file.write(chunk)
            for name in sorted(lacking):
                store.name_copy(name, images[name], OFFERED)


def _stage(target: Path, cleaning: contextlib.ExitStack) -> Path:
    """Make a directory beside `target` that no pod can enter."""
    durable_files.make_folder(target.parent, 0o755)
    prefix = f"{_STAGE}{target.name}."
    for each in target.parent.iterdir():
        if each.name.startswith(prefix):  # A restore was killed.
            remove_tree(each)
    stage = Path(tempfile.mkdtemp(prefix=prefix, dir=target.parent))
    cleaning.callback(remove_tree, stage)
    return stage


def _sync(stage: Path) -> None:
    if os.uname().sysname == "Linux":
        durable_files.sync_file_system(stage)
    else:
        os.sync()


@contextlib.contextmanager
def _reading(backup: Path) -> Iterator[tarfile.TarFile]:
    try:
        with (
            backup_files.decompressed(backup) as stream,
            tarfile.open(None, "r|", stream) as archive,
        ):
            yield archive
    except (
        OSError, ValueError, OverflowError, EOFError, InvalidImage, tarfile.TarError, zlib.error
    ) as error:  # fmt: skip
        raise LauncherError(f"the backup cannot be restored: {os_errors.describe(error)}") from None
