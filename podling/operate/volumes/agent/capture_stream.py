"""Streams this machine's volumes to the machine that is making a backup."""

import asyncio
import contextlib
from collections.abc import AsyncGenerator, Iterable, Sequence
from typing import Final

from podling.cluster.layout import Layout
from podling.operate.volumes import records, sender_command
from podling.operate.volumes.backup_stream import Failed

CHUNK: Final = 1 << 18


def refusal(folders: Iterable[str]) -> bytes:
    """Return the answer for a release that cannot read this one's stream. It reports each volume as
    not saved.
    """
    why = (
        "its machine runs another release of Podling; upgrade all machines, or make the backup on "
        "one that is upgraded"
    )
    return b"".join(records.encode(Failed(folder, why)) for folder in folders)


def read(layout: Layout, limits: bytes, *, is_base_backup: bool = False) -> AsyncGenerator[bytes]:
    """Yield the output of a process that reads this machine's volumes for a backup."""
    return output_of(sender_command(layout.root, is_base_backup=is_base_backup), limits)


async def output_of(command: Sequence[str], given: bytes) -> AsyncGenerator[bytes]:
    """Start a process with this input, and yield its output. The process is ended when the caller
    stops reading.
    """
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(
        *command, stdin=pipe, stdout=pipe, start_new_session=True, limit=CHUNK
    )
    assert process.stdin is not None and process.stdout is not None
    try:
        process.stdin.write(given)
        process.stdin.close()
        while chunk := await process.stdout.read(CHUNK):
            yield chunk
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.terminate()
        await process.communicate()
