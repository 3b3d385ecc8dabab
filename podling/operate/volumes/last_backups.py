"""Records when this machine last backed up each volume, for `podling volume list`."""

import contextlib
from collections.abc import Iterable

import msgspec

from podling.cluster.layout import Layout
from podling.cluster.private_files import write_private


def key(folder: str) -> str:
    """Return the part of a volume's directory that a move does not change."""
    return folder.rpartition("/")[2]


def load(layout: Layout) -> dict[str, float]:
    """Return the Unix time at which each volume's last backup began, by `key`."""
    try:
        return msgspec.json.decode(layout.last_backups.read_bytes(), type=dict[str, float])
    except OSError, msgspec.DecodeError:
        return {}


def note(layout: Layout, folders: Iterable[str], began: float) -> None:
    """Record the time of a finished backup for its volumes. A failure to record it is ignored."""
    if saved := dict.fromkeys(map(key, folders), began):
        with contextlib.suppress(OSError):
            write_private(layout.last_backups, msgspec.json.encode(load(layout) | saved))
