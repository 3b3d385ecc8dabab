"""Remembers the mounted file systems that backups have gone to, and notices when one is missing.

The directory of a share that is not mounted still takes files, but they land on the machine's own
disk, and are lost with it.
"""

import json
import os
from pathlib import Path
from typing import Literal

import msgspec

from podling.cluster.layout import Layout
from podling.cluster.private_files import write_private
from podling.operate.backups.backup_files import BackupError


class _Record(msgspec.Struct, frozen=True):
    version: Literal[1] = 1
    mounts: frozenset[str] = frozenset()


def check(layout: Layout, place: Path) -> None:
    """Raise BackupError if a file system is missing that earlier backups there have gone to."""
    if missing := _missing(layout, place):
        raise BackupError(
            f"{max(missing)} is not mounted, although earlier backups went to a file system "
            "there. Mount it, or if it is gone for good, back up once with --allow-unmounted"
        )


def forget_missing(layout: Layout, place: Path) -> None:
    if missing := _missing(layout, place):
        _save(layout, _load(layout) - missing)


def note(layout: Layout, place: Path) -> None:
    """Remember the file system of a file or directory, unless the cluster itself is on it."""
    mount = next(each for each in _upward(place) if os.path.isdir(each) and os.path.ismount(each))
    is_apart = mount != "/" and os.stat(mount).st_dev != layout.root.stat().st_dev
    if is_apart and mount not in (known := _load(layout)):
        _save(layout, known | {mount})


def _missing(layout: Layout, place: Path) -> set[str]:
    expected = _load(layout).intersection(_upward(place))
    # Looking into a directory makes an automounter mount it.
    return {e for e in expected if not (os.path.exists(f"{e}/.") and os.path.ismount(e))}


def _upward(place: Path) -> list[str]:
    real = Path(os.path.realpath(place))
    return [str(each) for each in (real, *real.parents)]


def _load(layout: Layout) -> frozenset[str]:
    try:
        return msgspec.convert(json.loads(layout.backup_mounts.read_bytes()), _Record).mounts
    except FileNotFoundError:
        return frozenset()
    except ValueError:
        raise BackupError(
            f"{layout.backup_mounts} is damaged, or from a newer Podling. Check that the disk or "
            "share of the backups is mounted, and delete that file"
        ) from None


def _save(layout: Layout, mounts: frozenset[str]) -> None:
    # Unlike msgspec, this module can encode a path that is not UTF-8.
    text = json.dumps({"version": 1, "mounts": sorted(mounts)})
    write_private(layout.backup_mounts, text, durable=True)
