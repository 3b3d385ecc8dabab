"""The process that gathers a project's volumes from all machines, and writes the backup's frames.

Its input is the `Header` and the volumes. As a process of its own, it does not slow the API server.
"""

import contextlib
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

import msgspec

from podling.aiokit.system import os_errors
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.operate.backups import saved_volumes
from podling.operate.backups.saved_volumes import Volume
from podling.operate.project_backups import archive
from podling.operate.project_backups.messages import BYTES_MAX, Done, Header, Part, Problem
from podling.operate.volumes import records
from podling.operate.volumes.backup_stream import Begin, Failed, Group, Record
from podling.operate.volumes.changes import Data
from podling.operate.volumes.sending import write_output


def gather(layout: Layout, volumes: Sequence[Volume]) -> Iterator[Record]:
    """Yield the volumes under their names. Raises OSError if one of them cannot be read."""
    names, total = {each.folder: each.name for each in volumes}, 0
    failed: dict[str, str] = {}
    cluster = cluster_file.load(layout.cluster_file)
    with contextlib.closing(saved_volumes.collect(layout, cluster, volumes, failed)) as stream:
        for record in stream:
            if failed:
                break
            if (total := total + (len(record.data) if isinstance(record, Data) else 0)) > BYTES_MAX:
                raise OSError(f"the volumes have more than {BYTES_MAX >> 40} TiB of data")
            if isinstance(record, Begin):
                raise OSError("a machine runs an older release; run there: podling upgrade")
            if isinstance(record, Group):
                yield Group(tuple((names[folder], size) for folder, size in record.volumes))
            else:
                yield Failed("", "") if isinstance(record, Failed) else record
    if failed:
        reasons = (f"the volume {name} cannot be read: {why}" for name, why in failed.items())
        raise OSError("; ".join(reasons))


def _main() -> None:
    layout = Layout(Path(sys.argv[1]))
    header, volumes = msgspec.json.decode(sys.stdin.buffer.read(), type=tuple[Header, list[Volume]])
    try:
        for piece in archive.encode(header, gather(layout, volumes)):
            write_output(records.encode(Part(piece)))
        write_output(records.encode(Done(header)))
    except (LauncherError, OSError) as error:
        write_output(records.encode(Problem(os_errors.describe(error))))


if __name__ == "__main__":
    _main()
