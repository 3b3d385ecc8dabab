"""Writes files as an image layer that is split into small blobs, called pieces; see
`packed_format`.

Consecutive files are grouped into bundles, and each bundle is compressed into one or more pieces.
The same files always give the same pieces. A bundle's end depends on the name and size of its last
file, unless it grows too large, so adding or editing a file leaves the other bundles unchanged. A
cache in the store, the memo, maps the `stat` results of each bundle's files to its pieces, so that
unchanged files are not read again.
"""

import contextlib
import hashlib
import json
import marshal
import os
import time
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from compression import zstd
from typing import Final

from podling.aiokit.files import durable_files, room
from podling.aiokit.text.terminal_text import one_line
from podling.deploy.packing.packed_files import Entry
from podling.node.images import descriptors, holders, packed_format
from podling.node.images.descriptors import Descriptor
from podling.node.images.image_store import ImageStore
from podling.node.images.packed_format import PIECE_BYTES, PIECES_MAX, Bundle, Item

MAX_BYTES: Final = 2 << 30
"""The largest size of a packed layer, which is less than an image store is willing to unpack."""
MAX_FILES: Final = 300_000
"""The most files that a packed layer may have, which is less than an image store is willing to
unpack.
"""
TIME: Final = 315_619_200
"""The modification time that all packed files get: January 2, 1980, since ZIP supports no earlier
year.

Nodes give the unpacked files another time; see `packed_dates`.
"""
BUNDLE_BYTES: Final = 512 << 10
ENTRY_WEIGHT: Final = 4096
"""The bytes that are added to each file's size when files are grouped into bundles, so that many
small files also fill a bundle.

With this weight included, a bundle has BUNDLE_BYTES on average.
"""
ATTEMPTS: Final = 5
MEMO_FORMAT: Final = 2
_WITHOUT_REFERENCES: Final = 2
"""The newest `marshal` format that always serializes equal values to equal bytes.

It is used for hashing, because it is faster than JSON.
"""


class _Changed(Exception):
    """A file has shrunk between being listed and being read. The argument is its path."""


def write(
    store: ImageStore, entries: Callable[[], Iterable[Entry]], what: str, key: str, remedy: str
) -> tuple[Bundle, ...]:
    """Write files into the image store as a layer, and return the bundles of files that it was
    split into. Raises ValueError and OSError.

    `entries` is called again until no file has changed since it was read, so that the layer is a
    consistent snapshot. `key` names the layer's cache. Error messages call the layer `what`, and
    end with `remedy`.
    """
    store.folder.mkdir(mode=0o755, parents=True, exist_ok=True)
    memo = _Memo(store, key)
    for _ in range(ATTEMPTS + 1):
        began, changed = time.time_ns(), ""
        bundles: list[Bundle] = []
        fingerprints = []
        try:
            for group in _grouped(_limited(entries(), what, remedy)):
                fingerprint, newest = _fingerprint(group)
                if not (bundle := memo.find(fingerprint)):
                    changed = _latest(group)
                    bundle = _stored(store, group)
                    memo.add(fingerprint, bundle, is_settled=_is_settled(newest, began))
                bundles.append(bundle)
                fingerprints.append(fingerprint)
        except _Changed as error:
            changed = str(error)
        except (FileNotFoundError, NotADirectoryError) as error:
            changed = os.fsdecode(error.filename or "a file")
        if not changed:
            if sum(map(len, bundles)) > PIECES_MAX:
                raise ValueError(f"{what} exceeds the limit of {PIECES_MAX:,} pieces; {remedy}")
            memo.save(fingerprints)
            return tuple(bundles)
    raise ValueError(
        f"{one_line(changed)} keeps changing while it is packed; stop what writes it, or {remedy}"
    )


class _Memo:
    """A cache that avoids compressing unchanged files again. It maps a hash of the `stat` results
    of a bundle of files to the blobs that were stored for them.
    """

    def __init__(self, store: ImageStore, key: str) -> None:
        name = hashlib.sha256(os.fsencode(key)).hexdigest()[:32]
        self._store = store
        self._file = store.folder / holders.PACKING / name
        self._saved: dict[str, Bundle] = {}
        with contextlib.suppress(OSError, ValueError, LookupError, TypeError, AttributeError):
            self._saved = {
                fingerprint: tuple(Descriptor("", str(digest), size) for digest, size in pieces)
                for fingerprint, pieces in json.loads(self._file.read_bytes()).items()
            }
        self._present: dict[str, Bundle] = {}
        self._unsettled: set[str] = set()
        self._has_written = False

    def find(self, fingerprint: str) -> Bundle | None:
        if fingerprint not in self._present and (bundle := self._saved.get(fingerprint)):
            with contextlib.suppress(OSError, ValueError):  # The pieces may have been collected.
                if all(self._store.blob(it.digest).stat().st_size == it.size for it in bundle):
                    self._present[fingerprint] = bundle
        return self._present.get(fingerprint)

    def add(self, fingerprint: str, bundle: Bundle, *, is_settled: bool) -> None:
        """Cache the blobs that were stored for a bundle of files.

        If `is_settled` is false, the entry is not saved for later runs: a file was read so soon
        after a write that a further write could have the same timestamp.
        """
        self._present[fingerprint], self._has_written = bundle, True
        if not is_settled:
            self._unsettled.add(fingerprint)

    def save(self, fingerprints: Iterable[str]) -> None:
        """Write the cache to disk, keeping only the entries with these keys.

        The blobs are synced first, because a later run trusts them without reading them.
        """
        if not self._has_written:
            return
        durable_files.sync_file_system(self._store.folder)
        kept = {
            key: [(it.digest, it.size) for it in self._present[key]]
            for key in fingerprints
            if key not in self._unsettled
        }
        self._file.parent.mkdir(exist_ok=True)
        with durable_files.replacing(self._file) as file:  # A damaged memo counts as empty.
            file.write(json.dumps(kept).encode())


def _fingerprint(group: Sequence[Entry]) -> tuple[str, int]:
    """Return a hash of the files' names and `stat` results, and the latest ctime among them."""
    facts = [(it.name, it.link, it.content, it.mode, it.time) for it in group]
    statuses = [
        (it.st_ctime_ns, it.st_mtime_ns, it.st_ino, it.st_size, it.st_mode)
        for entry in group
        if (it := entry.status)
    ]
    digest = hashlib.sha256(marshal.dumps((MEMO_FORMAT, facts, statuses), _WITHOUT_REFERENCES))
    return digest.hexdigest(), max(statuses, default=(0,))[0]


def _is_settled(changed: int, listed: int) -> bool:
    """Return whether a file's last change was at least one clock tick before it was listed.

    Two writes within one tick of the file system's clock get the same timestamp.
    """
    tick = 20_000_000 if changed % 10**9 else 2 * 10**9
    return listed - changed > tick


def _latest(group: Sequence[Entry]) -> str:
    entry = max(group, key=lambda each: each.status.st_ctime_ns if each.status else 0)
    return entry.source or entry.name


def _limited(entries: Iterable[Entry], what: str, remedy: str) -> Iterator[Entry]:
    size = 0
    for count, entry in enumerate(entries, 1):
        size += entry.status.st_size if entry.status else 0
        if size > MAX_BYTES or count > MAX_FILES:
            raise ValueError(
                f"{what} exceeds the limit of {MAX_BYTES >> 30} GiB and {MAX_FILES:,} files at "
                f"{entry.source or entry.name}; {remedy}"
            )
        yield entry


def _grouped(entries: Iterable[Entry]) -> Iterator[list[Entry]]:
    """Split the files to pack into bundles, which are compressed separately. A large file gets a
    bundle of its own.
    """
    group, total = list[Entry](), 0
    for entry in entries:
        weight = ENTRY_WEIGHT + _size(entry)
        if group and (weight >= BUNDLE_BYTES or total >= 2 * BUNDLE_BYTES):
            yield group
            group, total = [], 0
        group.append(entry)
        total += weight
        if zlib.crc32(entry.name.encode(errors="surrogateescape")) % BUNDLE_BYTES < weight:
            yield group
            group, total = [], 0
    if group:
        yield group


def _size(entry: Entry) -> int:
    if entry.content is not None:
        return len(entry.content)
    return entry.status.st_size if entry.status else 0


def _item(entry: Entry) -> Item:
    mode = 0o644 if entry.status and not entry.status.st_mode & 0o100 else 0o755
    return Item(
        os.fsencode(entry.name.lstrip("/")),
        mode if entry.mode is None else entry.mode,
        TIME if entry.time is None else entry.time,
        _size(entry) if entry.status else None,
        os.fsencode(entry.link),
    )


def _stored(store: ImageStore, group: Sequence[Entry]) -> Bundle:
    pieces, plain = [], bytearray(packed_format.header([*map(_item, group)]))
    end = len(plain) + PIECE_BYTES  # So a longer header does not move the cuts in a large file.
    for entry in group:
        for block in _read(entry):
            plain += block
            while len(plain) > end:
                pieces.append(_piece(store, plain[:end]))
                del plain[:end]
                end = PIECE_BYTES
    return (*pieces, _piece(store, plain))


def _piece(store: ImageStore, plain: bytearray) -> Descriptor:
    compressed = zstd.compress(plain)
    digest = descriptors.digest_of(compressed)
    store.discard_if_damaged(digest)
    if not store.has_blob(digest):
        room.check(store.folder, len(compressed))
        with store.new_blob(digest, durable=False) as file:
            file.write(compressed)
    return Descriptor("", digest, len(compressed))


def _read(entry: Entry) -> Iterator[bytes]:
    if entry.content is not None:
        yield entry.content
    elif size := _size(entry):
        with open(os.open(entry.source, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as file:
            while size and (block := file.read(min(size, PIECE_BYTES))):
                size -= len(block)
                yield block
        if size:
            raise _Changed(entry.source)
