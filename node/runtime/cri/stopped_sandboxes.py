"""Frees the disk space of stopped sandboxes, which stay for as long as their finished pods do.

No container starts in such a sandbox again, so only its records are still of use.
"""

import asyncio
import threading
from concurrent.futures import Executor

from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.cri.pod_table import PodTable


async def strip_all(table: PodTable, remover: Executor) -> None:
    """Strip the sandboxes that are stopped now or later, until canceled.

    They take turns with the other work of `remover`, because an earlier release may have left
    thousands. What is left at the end is found again by the next call.
    """
    waiting = asyncio.Queue[str]()
    table.on_stopped = waiting.put_nowait
    for sandbox in table.sandboxes():
        if not sandbox.ready:
            waiting.put_nowait(sandbox.id)
    loop, canceled = asyncio.get_running_loop(), threading.Event()
    try:
        while True:
            sandbox_id = await waiting.get()
            if cri.CONTAINER_RUNNING not in map(table.state, table.containers(sandbox_id)):
                await loop.run_in_executor(remover, table.files.strip, sandbox_id, canceled)
    finally:
        canceled.set()  # A large writable layer must not delay the node's end.
