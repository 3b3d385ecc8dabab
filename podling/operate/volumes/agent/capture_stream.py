"""Streams this machine's volumes to the machine that is making a backup."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import Final

from podling.cluster.layout import Layout
from podling.operate.volumes import sender_command

CHUNK: Final = 1 << 18


async def read(layout: Layout, limits: bytes) -> AsyncIterator[bytes]:
    """Start a process that reads this machine's volumes for a backup, and yield its output. The
    process is ended when the caller stops reading.
    """
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(
        *sender_command(layout.root), stdin=pipe, stdout=pipe, start_new_session=True, limit=CHUNK
    )
    assert process.stdin is not None and process.stdout is not None
    try:
        process.stdin.write(limits)
        process.stdin.close()
        while chunk := await process.stdout.read(CHUNK):
            yield chunk
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.terminate()
        await process.communicate()
