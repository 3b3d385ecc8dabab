"""The process that captures volumes of this machine, and writes a `backup_stream` to its output.

It is a process of its own because it enters the cluster's user namespace, changes its user ID, and
must be able to die at any moment. It has its own session, so that Ctrl-Z cannot prolong a pause.
"""

import contextlib
import os
import sqlite3
import sys
import threading
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final, override

import msgspec

from podling.aiokit.files.file_trees import remove_tree
from podling.aiokit.system import os_errors
from podling.aiokit.timing.clock import system_stopwatch
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.user_ids import user_namespace
from podling.kube.objects import own_volumes
from podling.operate.volumes import records, trees
from podling.operate.volumes.backup_stream import EDITS, End, Failed, Group, Numbering, Working
from podling.operate.volumes.capture import writers
from podling.operate.volumes.capture.change_stream import ChangeStream
from podling.operate.volumes.capture.journal import Watches
from podling.operate.volumes.capture.moments import PATIENCE, Capture, NoMoment, Writers
from podling.operate.volumes.changes import Change

SIGN_SECONDS: Final = 2.0
LEAST_PATIENCE: Final = 5.0
"""The groups share one `PATIENCE`. After that, each waits this many seconds before a pause."""
RETRIES: Final = 2
"""How often a capture that has found no moment is continued."""

type Write = Callable[[bytes], None]


class _StoredChanges(ChangeStream):
    """Writes changes as a backup stores them, and only whole ones, since others write between."""

    def __init__(self, write: Write, spool: Path) -> None:
        super().__init__(self._write_whole, spool)
        self._write, self._numbering, self._rest = write, Numbering(), b""

    @override
    def write(self, change: Change) -> None:
        assert isinstance(change, EDITS)
        super().write(self._numbering.to_stored(change))

    def _write_whole(self, batch: bytes) -> None:
        whole, self._rest = records.split(self._rest + batch)
        self._write(whole)


def send(
    layout: Layout, limits: Mapping[str, float], write: Write, patience: float = PATIENCE
) -> None:
    """Write the volumes in `limits`, which has the longest pause for each. Raises OSError."""
    for folder in (missing := {each for each in limits if not (layout.volumes / each).is_dir()}):
        write(records.encode(Failed(folder, "its directory is missing")))
    remove_tree(layout.root / "run" / "capture")  # A killed backup of an older release leaves it.
    present, due = limits.keys() - missing, system_stopwatch() + patience
    least = min(patience, LEAST_PATIENCE)
    groups = writers.groups(present, writers.pods(layout, present).values())
    places = {folder: place for place, folder in enumerate(limits)}  # Databases come first.
    for group in sorted(groups, key=lambda each: min(map(places.__getitem__, each))):
        limit = own_volumes.common_pause([limits[folder] for folder in group])
        waits = [max(due - system_stopwatch(), least), *[least] * RETRIES]
        try:
            send_group(layout, group, writers.PodWriters(layout, group), limit, waits, write)
        except (OSError, sqlite3.Error) as error:
            for folder in group:
                write(records.encode(Failed(folder, os_errors.describe(error))))


def send_group(
    layout: Layout,
    folders: Sequence[str],
    pods: Writers,
    limit: float,
    waits: Sequence[float],
    write: Write,
) -> None:
    """Write one moment of some volumes. `waits` has the patience of each try to find one."""
    roots = [layout.volumes / folder for folder in folders]
    write(records.encode(Group(tuple(zip(folders, map(trees.size, roots), strict=True)))))
    out = _StoredChanges(write, layout.root / "run")
    # inotify does not report what other machines write to a shared volume.
    most = None if all(map(own_volumes.node_of, folders)) else 0
    with (
        contextlib.closing(Watches(most)) as watches,
        contextlib.closing(Capture(roots, pods, watches)) as capture,
    ):
        for patience in waits[:-1]:
            with contextlib.suppress(NoMoment):
                capture.take(out, limit, threading.Event(), patience)
                break
        else:
            capture.take(out, limit, threading.Event(), waits[-1])
    out.flush()
    write(records.encode(End()))


def write_output(content: bytes) -> None:
    try:
        sys.stdout.buffer.write(content)
        sys.stdout.buffer.flush()
    except ConnectionError:
        os._exit(1)  # The reader is gone.


def show_life() -> None:
    while not threading.Event().wait(SIGN_SECONDS):
        write_output(records.encode(Working()))


def _main() -> None:
    layout = Layout(Path(sys.argv[1]))
    limits = msgspec.json.decode(sys.stdin.buffer.read(), type=dict[str, float])
    writers.prepare_process()
    try:
        for folder in limits:
            own_volumes.source_of(folder)
        user_namespace.enter(layout)
        threading.Thread(target=show_life, daemon=True).start()
        send(layout, limits, write_output)
    except (LauncherError, OSError, ValueError) as error:
        for folder in limits:  # The reader ignores this for those that have ended.
            write_output(records.encode(Failed(folder, os_errors.describe(error))))
    os._exit(0)


if __name__ == "__main__":
    _main()
