"""The process that makes new volume directories from an uploaded backup, all of them or none.

Its input is an `Order`, and its output is spaces as signs of life, and then a `Filled`. It is a
process of its own because it enters the cluster's user namespace, and limits its memory.
"""

import contextlib
import fcntl
import os
import resource
import signal
import stat
import sys
import tempfile
import threading
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import BinaryIO, Final

import msgspec
from msgspec.structs import replace

from podling.aiokit.files import durable_files, room
from podling.aiokit.files.file_trees import remove_tree
from podling.aiokit.system import os_errors
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.user_ids import user_namespace
from podling.kube.objects import own_volumes
from podling.operate.databases import restored
from podling.operate.databases.data_directory import DataDirectory
from podling.operate.project_backups import archive
from podling.operate.project_backups.messages import BYTES_MAX, Filled, Order, Target
from podling.operate.volumes import restore_uploads, restoring
from podling.operate.volumes.backup_stream import Group, Record
from podling.operate.volumes.changes import Data, Item, Put, Resize

MEMORY_MAX: Final = 2 << 30
SIGN_SECONDS: Final = 2.0
_STAGE: Final = ".project-restore-"
_HARMLESS: Final = (b"user.", b"system.posix_acl_")


def fill(layout: Layout, order: Order) -> None:
    """Create the order's directories durably, and remove the upload.

    Raises OSError, and ValueError for a file that cannot be restored.
    """
    upload = restore_uploads.file(layout, order.namespace_uid, order.digest)
    with contextlib.ExitStack() as cleaning:
        try:
            file = cleaning.enter_context(upload.open("rb"))
        except FileNotFoundError:
            raise OSError("the upload is gone, or the volumes have moved; try again") from None
        upload.unlink()  # So not even a kill leaves it behind.
        stages = {}
        for claim, target in order.targets.items():
            own_volumes.source_of(target.folder)
            stages[claim] = _stage((layout.volumes / target.folder).parent, cleaning)
            room.check(stages[claim], sum(each.size for each in order.targets.values()))
        with archive.reading(file) as (header, stream):
            if lacking := order.targets.keys() - header.volumes.keys():
                raise archive.Unusable(f"lacks the volume {min(lacking)}")
            _unpack(_tamed(stream, order.targets), stages)
        for claim, stage in stages.items():
            if present := order.targets[claim].present:
                _check_database(claim, stage / "new/volume", layout.volumes / present)
            restored.detach(stage / "new/volume")
            durable_files.sync_file_system(stage)
        with contextlib.ExitStack() as undoing:
            for claim, stage in stages.items():
                folder = layout.volumes / order.targets[claim].folder
                durable_files.move(stage / "new/volume", folder)
                undoing.callback(remove_tree, folder)
            undoing.pop_all()


def _stage(parent: Path, cleaning: contextlib.ExitStack) -> Path:
    """Make a directory that no pod can enter, and remove those that killed processes have left."""
    durable_files.make_folder(parent, 0o755)
    for each in parent.glob(f"{_STAGE}*"):
        with contextlib.suppress(BlockingIOError, FileNotFoundError), _lock(each) as lock:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if (each / "new").exists():  # Without that, its process may be about to lock it.
                remove_tree(each)
    stage = Path(tempfile.mkdtemp(prefix=_STAGE, dir=parent))
    fcntl.flock(cleaning.enter_context(_lock(stage)), fcntl.LOCK_EX)
    cleaning.callback(remove_tree, stage)
    return stage


def _lock(stage: Path) -> BinaryIO:
    return (stage / "lock").open("ab")


def _unpack(stream: Iterator[Record], stages: Mapping[str, Path]) -> None:
    for record in stream:
        if isinstance(record, Group):
            places = {
                position: stages[claim] / "new/volume"
                for position, (claim, _) in enumerate(record.volumes)
                if claim in stages
            }
            for place in places.values():
                remove_tree(place.parent)  # It may have the start of a failed base backup.
            restoring.restore(record, stream, places)


def _tamed(stream: Iterator[Record], targets: Mapping[str, Target]) -> Iterator[Record]:
    """Yield the records without privileges. Raises ValueError beyond the announced sizes."""
    left, claims = {claim: each.size for claim, each in targets.items()}, list[str]()
    for record in stream:
        if isinstance(record, Group):
            claims = [claim for claim, _ in record.volumes]
        elif isinstance(record, Data) and (claim := claims[record.volume]) in left:
            left[claim] -= len(record.data)
            if left[claim] < 0:
                raise ValueError("it has more data than was announced")
        elif isinstance(record, Resize) and record.size > BYTES_MAX:
            raise archive.Unusable(f"has a file of more than {BYTES_MAX >> 40} TiB")
        yield Put(record.volume, _unprivileged(record.item)) if isinstance(record, Put) else record


def _unprivileged(item: Item) -> Item:
    entry = item.entry
    if not stat.S_ISDIR(entry.mode):
        entry = replace(entry, mode=entry.mode & ~(stat.S_ISUID | stat.S_ISGID))
    return Item(
        entry, item.file, tuple(it for it in item.attributes if it[0].startswith(_HARMLESS))
    )


def _check_database(claim: str, new: Path, present: Path) -> None:
    """Raise Unusable if the PostgreSQL that has the present data could not open the new."""
    saved, running = _database(new), _database(present)
    if saved and running and saved != running:
        raise archive.Unusable(
            f"has {saved} in the volume {claim}, but the project has {running}. Restore it into a "
            "project like the one that it is from, and copy the data from there with pg_dump"
        )


def _database(volume: Path) -> str:
    with contextlib.suppress(OSError):
        if directory := DataDirectory.find(volume):
            version = directory.read("PG_VERSION")[:8].decode(errors="replace").strip()
            place = "" if directory.path == "." else f" (in the directory {directory.path!r})"
            return f"data of PostgreSQL {version}{place}"
    return ""


def _show_life() -> None:
    try:
        while not threading.Event().wait(SIGN_SECONDS):
            os.write(sys.stdout.fileno(), b" ")
    except OSError:  # The reader is gone.
        os.kill(os.getpid(), signal.SIGTERM)


def _main() -> None:
    layout = Layout(Path(sys.argv[1]))
    order, problem = msgspec.json.decode(sys.stdin.buffer.read(), type=Order), ""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    signal.pthread_sigmask(signal.SIG_SETMASK, [])
    try:
        user_namespace.enter(layout)
        with contextlib.suppress(ValueError):  # A lower limit is in force.
            resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_MAX, MEMORY_MAX))
        threading.Thread(target=_show_life, daemon=True).start()
        fill(layout, order)
    except archive.Unusable as error:
        problem = f"the backup {error}"
    except MemoryError:
        problem = f"the backup needs more than {MEMORY_MAX >> 30} GiB of memory"
    except (LauncherError, OSError, ValueError) as error:
        problem = os_errors.describe(error)
    os.write(sys.stdout.fileno(), msgspec.json.encode(Filled(problem=problem[:1000])))


if __name__ == "__main__":
    _main()
