"""Lets a container start only while the leases of its pod's volumes are valid."""

import asyncio
import contextlib
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from podling.aiokit.timing.clock import system_wall_clock
from podling.kube.objects import own_volumes
from podling.node import lease_files

POLL_SECONDS: Final = 0.05


def why_closed(links: Path, volumes: Path) -> str:
    """Return why no container of a pod may start, or "". `links` has the pod's volumes."""
    for name, _ in _closed(links, volumes):
        return (
            f'the lease of the volume "{name}" has expired, so another machine may be taking it '
            "over; see `podling status`"
        )
    return ""


async def why_closed_after_start(links: Path, volumes: Path) -> str:
    """Return why a container that has just started must be killed, or "".

    A lease may have begun during the start, as on any new volume. Its fence is awaited.
    """
    while True:
        are_new = [file.is_new(system_wall_clock()) for _, file in _closed(links, volumes)]
        if not (are_new and all(are_new)):
            return why_closed(links, volumes) if are_new else ""
        await asyncio.sleep(POLL_SECONDS)


def _closed(links: Path, volumes: Path) -> Iterator[tuple[str, lease_files.LeaseFile]]:
    """Yield the name of each volume whose lease lets nothing start, with that lease."""
    if not (volumes / lease_files.FOLDER).exists():
        return
    for link in links.glob("*"):
        parts = Path(os.readlink(link)).parts[-3:] if link.is_symlink() else ()
        if parts[:1] != (own_volumes.LOCAL,):
            continue
        with (
            contextlib.suppress(FileNotFoundError),
            lease_files.LeaseFile(volumes, "/".join(parts)) as file,
        ):
            if not file.lets_start():
                yield link.name, file
