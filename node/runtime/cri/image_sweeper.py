"""Removes the files of replaced images, which have no name by which a kubelet could do so."""

import asyncio
import logging
from pathlib import Path

from podling.aiokit import os_errors
from podling.aiokit.clock import WallClock
from podling.node.images.image_store import ImageStore

log = logging.getLogger(__name__)


async def run(store: ImageStore, clock: WallClock, interval: float) -> None:
    """Remove what is garbage twice in a row, until canceled.

    The delay is for nodes of earlier releases, which take no lock while they create a container.
    """
    loop = asyncio.get_running_loop()
    garbage = set[Path]()
    while True:
        await asyncio.sleep(interval)
        try:
            if store.folder.exists():
                garbage = await loop.run_in_executor(None, store.sweep, clock(), garbage)
        except OSError as error:
            log.warning("cannot remove replaced images: %s", os_errors.describe(error))
