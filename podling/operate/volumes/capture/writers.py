"""Finds the pods and processes that use volumes, from the files of this machine's nodes.

It asks no process, so it works while a node process is down, and with a shim of any release.
"""

import contextlib
import errno
import os
import resource
import signal
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Final

from podling.aiokit.timing.clock import system_stopwatch
from podling.cluster.layout import Layout
from podling.launcher import other_hosts
from podling.node.pause_record import PauseRecord
from podling.node.runtime.cri.record_files import RecordFiles
from podling.node.runtime.shim import container_processes, process_table
from podling.node.runtime.shim.process_files import ProcessFiles, StateError
from podling.node.runtime.shim.process_table import Stat
from podling.operate.volumes.capture import pausing

GRACE: Final = 5.0
"""The seconds beyond its limit after which a pause that hangs is ended by this process's death."""
SEARCH_SECONDS: Final = 300.0
"""The longest time for which the pods of some volumes are taken to be the same."""

type Pod = tuple[str, str]
"""The name of a node, and the UID of a pod on it."""


class PodWriters:
    """The pods of this machine that have any of some volumes. Its methods raise OSError."""

    def __init__(self, layout: Layout, folders: Sequence[str]) -> None:
        self._layout, self._folders = layout, folders
        self._record = PauseRecord(layout.pause_record)
        self._shims: set[int] = set()
        self._seen: set[int | str] = set()
        """The shims' children and the names of their records, when the pods were last sought."""
        self._expiry = 0.0
        self._roots: list[int] = []
        self.used: set[str] = set()
        """Volumes of which `processes` has found that a running pod has them."""

    def processes(self) -> Iterator[int]:
        """Yield the IDs of the pods' processes.

        Each descends from a child of a shim, so the pods are sought only if one of those changes.
        """
        layout, present = self._layout, set[int | str]()
        for node in _names(layout.root / "data"):
            present.update(_names(layout.shim_state(node.partition("/")[0]) / "processes"))
        present.update(*map(process_table.children_of_all_threads, self._shims))
        is_same = present <= self._seen and present.issuperset(self._roots)
        if not is_same or system_stopwatch() > self._expiry:
            users = pods(layout, self._folders)
            if users and (elsewhere := other_hosts.find(layout)):
                raise OSError(f"its pods cannot be paused from here, because {elsewhere}")
            found = {each.pid: each for each in finder(layout, users)()}
            roots = [each for each in found.values() if each.parent not in found]
            self._roots, self._shims = [each.pid for each in roots], {e.parent for e in roots}
            self._seen, self._expiry = present, system_stopwatch() + SEARCH_SECONDS
            self.used = set().union(*users.values()) if roots else set()
        for root in self._roots:
            yield root
            yield from process_table.descendants(root)

    @contextlib.contextmanager
    def paused(self, limit: float, check_time: Callable[[], object]) -> Iterator[set[int]]:
        pausing.check_kernel()
        # The lock admits one pause at a time, so no other capture resumes these pods early.
        with self._record.held():
            users = pods(self._layout, self._folders)
            find = finder(self._layout, users)
            signal.setitimer(signal.ITIMER_REAL, limit + GRACE)
            try:
                with self._record.announced([uid for _, uid in users]):
                    check_time()
                    with pausing.paused(find, check_time) as pids:
                        yield pids
            finally:
                signal.setitimer(signal.ITIMER_REAL, 0)


def raise_file_limit() -> None:
    """Allow this process all descriptors. Each paused process and each copy takes a few."""
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    with contextlib.suppress(ValueError, OSError):
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


def prepare_process() -> None:
    """Make this process fit for `PodWriters`. It must have no other thread yet."""
    raise_file_limit()
    signal.signal(signal.SIGALRM, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_SETMASK, [signal.SIGCONT])  # `pausing` sends it as a trial.


def pods(layout: Layout, folders: Iterable[str]) -> dict[Pod, set[str]]:
    """Return which of these volumes each pod has, for the pods that have any."""
    wanted = {os.path.realpath(layout.volumes / folder): folder for folder in folders}
    names = {os.path.basename(path) for pair in wanted.items() for path in pair}
    found: dict[Pod, set[str]] = {}
    for link in layout.root.glob("data/*/kubelet/pods/*/volumes/*"):
        try:
            name = link.readlink().name
        except OSError as error:
            if error.errno in (errno.EINVAL, errno.ENOENT):
                continue
            raise
        # Other links are not followed, because they may lead to a file server that hangs.
        if name in names and (folder := wanted.get(os.path.realpath(link))):
            found.setdefault((link.parts[-6], link.parts[-3]), set()).add(folder)
    return found


def groups(folders: Iterable[str], used_together: Iterable[set[str]]) -> list[list[str]]:
    """Divide volumes into the smallest groups that part no pod's volumes."""
    group_of = {folder: frozenset({folder}) for folder in folders}
    for used in used_together:
        joined = frozenset().union(*(group_of[folder] for folder in used))
        group_of |= dict.fromkeys(joined, joined)
    return sorted(map(sorted, set(group_of.values())))


def finder(layout: Layout, users: Collection[Pod]) -> Callable[[], list[Stat]]:
    """Return what lists the processes of these pods, with execs and orphans. Raises OSError."""
    found = []
    for node in {node for node, _ in users}:
        uids = {uid for name, uid in users if name == node}
        try:
            ids = RecordFiles(layout.data(node) / "runtime").containers_of(uids)
            records = ProcessFiles(layout.shim_state(node)).load()
        except StateError as error:
            raise OSError(str(error)) from None
        found += [each for each in records if each.id in ids and not each.finished_at]
    return partial(container_processes.below, found)


def _names(folder: Path) -> list[str]:
    """Return a directory's entries as NAME/INODE, which changes when a record is replaced."""
    try:
        with os.scandir(folder) as entries:
            return [f"{each.name}/{each.inode()}" for each in entries]
    except FileNotFoundError, NotADirectoryError:
        return []
