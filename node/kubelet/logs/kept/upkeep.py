"""Compresses a project's kept logs, and drops the oldest. Calls block, and raise OSError."""

import errno
import logging
from typing import Final

from podling.aiokit.files import durable_files
from podling.kube.objects import kept_logs
from podling.node.kubelet.logs.kept import segments
from podling.node.kubelet.logs.kept.shelf import AGE, BUDGET, DISK, PACKED, PLAIN, Entry, Shelf

log = logging.getLogger(__name__)

KEPT_DAYS: Final = 14
BUDGET_BYTES: Final = 1 << 30
"""The disk space for the compressed logs of one project on one node."""


def tend(shelf: Shelf, now: float, budget: int = BUDGET_BYTES) -> None:
    """Compress the files that the kubelet has deleted, and keep the limits of age and size."""
    for unfinished in shelf.folder.glob(f".*{durable_files.UNFINISHED}"):
        unfinished.unlink()
    entries = shelf.entries()
    packed = {each.number for each in entries if each.kind == PACKED}
    for entry in sorted(each for each in entries if each.kind == PLAIN):
        try:
            if (shelf.folder / entry.name).stat().st_nlink == 1:
                if entry.number not in packed:
                    _pack_or_make_room(shelf, entry)
                shelf.remove(entry)
        except OSError as error:
            log.warning("cannot compress %s: %s", shelf.folder / entry.name, error)
    sizes = _sizes(shelf)
    oldest = kept_logs.stamp(now - KEPT_DAYS * 86400)
    _drop(shelf, [each for each in sizes if each.last < oldest], AGE)
    _drop(
        shelf,
        _beyond({it: size for it, size in sizes.items() if it.last >= oldest}, budget),
        BUDGET,
    )


def _pack_or_make_room(shelf: Shelf, entry: Entry) -> None:
    """Compress a file. On a full disk, drop the older half of the others, and at last give up."""
    with (shelf.folder / entry.name).open("rb", buffering=0) as plain:
        if not (blocks := segments.cut(plain)):
            return
        first, last = min(each.first for each in blocks), max(each.last for each in blocks)
        path = shelf.packed_path(entry, first, last)
        while True:
            try:
                with durable_files.replacing(path, durable=True) as target:
                    segments.pack(plain, segments.Index(shelf.origin(entry), blocks), target)
            except OSError as error:
                if error.errno not in (errno.ENOSPC, errno.EDQUOT):
                    raise
                sizes = _sizes(shelf)
                older = _beyond(sizes, sum(sizes.values()) // 2)
                _drop(shelf, older or [entry._replace(last=last)], DISK)
                if older:
                    continue
            return


def _sizes(shelf: Shelf) -> dict[Entry, int]:
    """Return the disk space of each compressed file, the one with the newest line first."""
    packed = (each for each in shelf.entries() if each.kind == PACKED)
    ordered = sorted(packed, key=lambda each: each.last, reverse=True)
    return {each: (shelf.folder / each.name).stat().st_blocks * 512 for each in ordered}


def _beyond(sizes: dict[Entry, int], budget: int) -> list[Entry]:
    return [entry for entry, size in sizes.items() if (budget := budget - size) < 0]


def _drop(shelf: Shelf, newest_first: list[Entry], reason: str) -> None:
    if not newest_first:
        return
    note = newest_first[0].number, newest_first[0].last, reason
    try:
        shelf.note_drop(*note)
    except OSError:  # The disk may be too full even for that.
        shelf.remove(newest_first[-1])
        shelf.note_drop(*note)
    for entry in newest_first:
        shelf.remove(entry)
