"""The file of a project's backup, which may come from anybody.

It begins with the line `podling project backup FORMAT`. One Zstandard frame with a checksum
follows. That has a `Header`, and then a `backup_stream` that names each volume by its claim.
"""

import contextlib
from collections.abc import Iterable, Iterator
from compression import zstd
from typing import BinaryIO, Final

import msgspec

from podling.operate.project_backups.messages import BYTES_MAX, VOLUMES_MAX, Header
from podling.operate.volumes import backup_stream, records
from podling.operate.volumes.backup_stream import End, Failed, Group, Record
from podling.operate.volumes.changes import Data

FORMAT: Final = 1
MAGIC: Final = b"podling project backup "


class Unusable(ValueError):
    """A file cannot be restored. The message continues a sentence that begins with its name."""


def encode(header: Header, stream: Iterable[Record]) -> Iterator[bytes]:
    """Yield the file in pieces. It lacks its end if `stream` raises an error."""
    compressor = zstd.ZstdCompressor(options={zstd.CompressionParameter.checksum_flag: 1})
    yield b"%s%d\n" % (MAGIC, FORMAT) + compressor.compress(records.encode(header))
    for record in stream:
        if piece := compressor.compress(records.encode(record)):
            yield piece
    yield compressor.flush()


@contextlib.contextmanager
def reading(file: BinaryIO) -> Iterator[tuple[Header, Iterator[Record]]]:
    """Yield a file's header and records. The checksum is checked after the last record.

    Raises Unusable, also for a ValueError in the block, and OSError.
    """
    line = file.readline(len(MAGIC) + 8)
    if not (line.startswith(MAGIC) and (number := line[len(MAGIC) : -1]).isdigit()):
        raise Unusable("is not a file that `podling project backup` has written")
    if int(number) != FORMAT:
        raise Unusable(f"has the format {int(number)}, which needs a newer release of Podling")
    try:
        with zstd.ZstdFile(file) as plain:

            def read(count: int) -> bytes:
                if plain.tell() > BYTES_MAX:
                    raise Unusable(f"has more than {BYTES_MAX >> 40} TiB of data")
                return plain.read(count)

            header = msgspec.msgpack.decode(next(records.frames(read), b""), type=Header)
            yield header, _checked(header, backup_stream.decode(read))
    except Unusable:
        raise
    except EOFError:
        raise Unusable("is cut off") from None
    except (ValueError, OverflowError, zstd.ZstdError) as error:
        raise Unusable(f"is damaged: {error}") from None


def sizes(stream: Iterable[Record]) -> dict[str, int]:
    """Read all records, and return the bytes of data that each volume has."""
    found: dict[str, int] = {}
    claims: list[str] = []
    for record in stream:
        if isinstance(record, Group):
            claims = [claim for claim, _ in record.volumes]
            found = dict.fromkeys(claims, 0) | found
        elif isinstance(record, Data):
            found[claims[record.volume]] += len(record.data)
    return found


def _checked(header: Header, stream: Iterator[Record]) -> Iterator[Record]:
    """Raise ValueError unless each of the header's volumes is complete exactly once."""
    lacking, attempts = set(header.volumes), 0
    current: list[str] = []
    for record in stream:
        if isinstance(record, backup_stream.EDITS):
            is_in_order = record.volume < len(current)
        elif isinstance(record, Group):
            names, attempts = [claim for claim, _ in record.volumes], attempts + 1
            is_new = len(lacking.intersection(names)) == len(names)
            is_in_order, current = is_new and not current and attempts <= 2 * VOLUMES_MAX, names
        else:  # A base backup that has failed is followed by the volume's files.
            is_in_order = isinstance(record, End | Failed)
            lacking.difference_update(current if isinstance(record, End) else ())
            current = []
        if not is_in_order:
            raise ValueError("its records are out of order")
        yield record
    if lacking:
        raise ValueError(f"the volume {min(lacking)} is incomplete")
