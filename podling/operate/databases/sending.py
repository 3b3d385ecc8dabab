"""The process that writes the base backup of one database of this machine, as a `backup_stream`.

It has the input and the output of `volumes.sending`, which gets the volume if this fails.
"""

import io
import os
import signal
import sys
import threading
from pathlib import Path
from typing import Final

import msgspec

from podling.aiokit.system import os_errors
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.network import cluster_network
from podling.cluster.user_ids import user_namespace
from podling.kube.objects import own_volumes
from podling.operate.databases import base_backup, container_output
from podling.operate.databases.container_output import Output
from podling.operate.databases.data_directory import DataDirectory
from podling.operate.volumes import records, trees
from podling.operate.volumes.backup_stream import End, Failed, Group, Numbering
from podling.operate.volumes.capture import writers
from podling.operate.volumes.sending import Write, show_life, write_output

STALL_SECONDS: Final = 600
"""A backup that makes no progress for so long is given up, because the server keeps log for it."""


def send(layout: Layout, folder: str, write: Write) -> None:
    """Write the base backup of a volume's server. Raises OSError, possibly after a part of it."""
    volume = layout.volumes / folder
    if (directory := DataDirectory.find(volume)) is None:
        raise OSError("it has no data directory of PostgreSQL")
    command = "sh", "-c", base_backup.SCRIPT, "sh", str(base_backup.port_of(volume, directory))
    why = "no container of its pods runs"
    for node, pod in writers.pods(layout, [folder]):
        for container in container_output.containers(layout, node, pod):
            with container_output.started(layout, node, container, command) as output:
                if (archive := io.BufferedReader(output)).peek(1):
                    write(records.encode(Group(((folder, trees.size(volume)),))))
                    numbering = Numbering()
                    for change in base_backup.changes(volume, directory, archive):
                        write(records.encode(numbering.to_stored(change)))
                    _finish(output)
                    write(records.encode(End()))
                    return
                why = output.errors.decode(errors="replace")
    raise OSError(why)


def _finish(output: Output) -> None:
    """A whole archive proves nothing, since wrong checksums are reported only after it."""
    while output.read(io.DEFAULT_BUFFER_SIZE):
        pass
    if base_backup.COMPLETE.encode() not in output.errors.splitlines():
        raise OSError(output.errors.decode(errors="replace"))


def _write_in_time(content: bytes) -> None:
    signal.alarm(STALL_SECONDS)
    write_output(content)


def _main() -> None:
    layout = Layout(Path(sys.argv[1]))
    (folder,) = msgspec.json.decode(sys.stdin.buffer.read(), type=dict[str, float])
    writers.prepare_process()
    signal.alarm(STALL_SECONDS)
    try:
        own_volumes.source_of(folder)
        cluster_network.enter(layout)  # The runtime streams on the localhost of that network.
        user_namespace.enter(layout)
        threading.Thread(target=show_life, daemon=True).start()
        send(layout, folder, _write_in_time)
    except (LauncherError, OSError, ValueError) as error:
        write_output(records.encode(Failed(folder, os_errors.describe(error))))
    os._exit(0)


if __name__ == "__main__":
    _main()
