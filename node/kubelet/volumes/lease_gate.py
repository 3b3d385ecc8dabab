"""Lets a container start only while the leases of its pod's volumes are valid."""

import contextlib
import os
from pathlib import Path

from podling.kube.objects import own_volumes
from podling.node import lease_files


def why_closed(links: Path, volumes: Path) -> str:
    """Return why no container of a pod may start, or "". `links` has the pod's volumes."""
    if not (volumes / lease_files.FOLDER).exists():
        return ""
    for link in links.glob("*"):
        parts = Path(os.readlink(link)).parts[-3:] if link.is_symlink() else ()
        if parts[:1] != (own_volumes.LOCAL,):
            continue
        with (
            contextlib.suppress(FileNotFoundError),
            lease_files.LeaseFile(volumes, "/".join(parts)) as file,
        ):
            if not file.lets_start():
                return (
                    f'the lease of the volume "{link.name}" has expired, so another machine may be '
                    "taking it over; see `podling status`"
                )
    return ""
