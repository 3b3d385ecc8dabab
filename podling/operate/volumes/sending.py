"""The process that captures volumes of this machine, and writes their records to its output.

It is a process of its own because it enters the cluster's user namespace, changes its user ID, and
must be able to die at any moment. It has its own session, so that Ctrl-Z cannot prolong a pause.
"""

import contextlib
import fcntl
import itertools
import os
import resource
import signal
import sys
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

import msgspec

from podling.aiokit.files.file_trees import remove_tree
from podling.aiokit.system import os_errors
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.user_ids import user_namespace
from podling.kube.objects import own_volumes
from podling.launcher import other_hosts
from podling.node.pause_record import PauseRecord
from podling.operate.volumes import pausing, records, writers
from podling.operate.volumes.capture import Capture
from podling.operate.volumes.records import Failed, Record, Working

GRACE: Final = 5.0
"""The seconds beyond its limit after which a pause that hangs is ended by this process's death."""
SIGN_SECONDS: Final = 2.0


class PodWriters:
    """The pods of this machine that have any of some volumes."""

    def __init__(self, layout: Layout, folders: Sequence[str], limit: float) -> None:
        self._layout, self._folders, self._limit = layout, folders, limit
        self._record = PauseRecord(layout.pause_record)

    def are_running(self) -> bool:
        pods = writers.pods(self._layout, self._folders)
        if pods and (elsewhere := other_hosts.find(self._layout)):
            raise OSError(f"its pods cannot be paused from here, because {elsewhere}")
        return bool(writers.finder(self._layout, pods)())

    @contextlib.contextmanager
    def paused(self, check_time: Callable[[], object]) -> Iterator[set[int] | None]:
        pausing.check_kernel()
        # The lock admits one pause at a time, so no other capture resumes these pods early.
        with self._record.held():
            pods = writers.pods(self._layout, self._folders)
            find = writers.finder(self._layout, pods)
            signal.setitimer(signal.ITIMER_REAL, self._limit + GRACE)
            try:
                with self._record.announced([uid for _, uid in pods]):
                    check_time()
                    with pausing.paused(find, check_time) as pids:
                        yield pausing.shared_mappings(pids)
            finally:
                signal.setitimer(signal.ITIMER_REAL, 0)


def prepare_process() -> None:
    """Make this process fit for `PodWriters`. It must have no other thread yet."""
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    with contextlib.suppress(ValueError, OSError):  # Each paused process takes two descriptors.
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    signal.signal(signal.SIGALRM, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_SETMASK, [signal.SIGCONT])  # `pausing` sends it as a trial.


def _send(layout: Layout, limits: Mapping[str, float]) -> None:
    """Emit the volumes in `limits`, which has the longest pause for each. Raises OSError."""
    for folder in (missing := {each for each in limits if not (layout.volumes / each).is_dir()}):
        _emit(Failed(folder, "its directory is missing"))
    present, spool = limits.keys() - missing, layout.root / "run" / "capture"
    with layout.busy("capture").open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for group in writers.groups(present, writers.pods(layout, present).values()):
            remove_tree(spool)  # A capture that was killed leaves it.
            limit = max(limits[folder] for folder in group)
            paths = {folder: layout.volumes / folder for folder in group}
            try:
                spool.mkdir(0o700)
                capture = Capture(paths, spool, PodWriters(layout, group, limit), limit)
                with contextlib.closing(capture):
                    capture.take()
                    for record in itertools.chain(*map(capture.records, group)):
                        _emit(record)
            except OSError as error:
                for folder in group:  # The reader ignores this for those that have ended.
                    _emit(Failed(folder, os_errors.describe(error)))
            finally:
                remove_tree(spool)


def _emit(record: Record) -> None:
    sys.stdout.buffer.write(records.encode(record))


def _show_life() -> None:
    try:
        while not threading.Event().wait(SIGN_SECONDS):
            _emit(Working())
            sys.stdout.buffer.flush()
    except BrokenPipeError:
        os.kill(os.getpid(), signal.SIGTERM)


def _main() -> None:
    layout = Layout(Path(sys.argv[1]))
    limits = msgspec.json.decode(sys.stdin.buffer.read(), type=dict[str, float])
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # This removes the spool.
    prepare_process()
    try:
        try:
            for folder in limits:
                own_volumes.source_of(folder)
            user_namespace.enter(layout)
            threading.Thread(target=_show_life, daemon=True).start()
            _send(layout, limits)
        except (LauncherError, OSError, ValueError) as error:
            for folder in limits:
                _emit(Failed(folder, os_errors.describe(error)))
        sys.stdout.buffer.flush()
    except BrokenPipeError, KeyboardInterrupt:
        os._exit(1)  # The reader is gone, so nothing can be flushed.
    os._exit(0)


if __name__ == "__main__":
    _main()
