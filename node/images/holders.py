"""The files that protect what no name in an image store needs from garbage collection.

holders/<container>-<image>    a manifest that is needed while the container's record exists
holders/<container>-layers     the same for layers whose manifest is no longer known
ingest/<hash>.blobs            the digests with which an unfinished pull can resume
packing/<hash>                 notes which blobs have the files of a pack, and protects nothing
"""

import contextlib
import json
import re
from collections.abc import Iterator, Mapping, Set
from pathlib import Path
from typing import Any, Final

from podling.aiokit.files import durable_files

PACKING: Final = "packing"
LAYERS_FORMAT: Final = 1
RESUMABLE: Final = 24 * 3600.0
"""Seconds after its last attempt for which an unfinished pull keeps its downloads."""


def add(store: Path, record: Path, suffix: str, fields: Mapping[str, Any]) -> None:
    holder = store / "holders" / f"{record.stem}-{suffix}"
    holder.parent.mkdir(mode=0o755, exist_ok=True)
    with durable_files.replacing(holder) as file:  # No container outlasts a power cut.
        file.write(json.dumps({**fields, "record": str(record.absolute())}).encode())


def of_containers(store: Path) -> Iterator[Mapping[str, Any]]:
    """Yield the holders of the containers that exist, and remove the others."""
    for path in (store / "holders").glob("[!.]*"):
        # A power cut may have emptied it, or another node removed it.
        with contextlib.suppress(ValueError, FileNotFoundError):
            holder = json.loads(path.read_bytes())
            if Path(holder["record"]).exists():
                yield holder
                continue
        path.unlink(missing_ok=True)


def of_pulls(ingest: Path, now: float) -> Iterator[str]:
    """Yield the names of the files that recent unfinished pulls need."""
    for path in ingest.glob("*.blobs"):
        with contextlib.suppress(ValueError, FileNotFoundError):
            if now - path.stat().st_mtime < RESUMABLE:
                yield path.name
                yield from path.read_text().replace("sha256:", "").split()


def useless_notes(store: Path, needed: Set[str]) -> Iterator[Path]:
    """Yield the notes of packs that are unfinished, or that name none of the needed blobs."""
    for path in (store / PACKING).glob("*"):
        with contextlib.suppress(FileNotFoundError):
            words = re.split(r"\W", path.read_text(errors="replace"))
            if path.name.startswith(".") or needed.isdisjoint(words):
                yield path
