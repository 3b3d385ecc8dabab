"""The component that links the log files of projects' pods, and serves what is kept.

A pod's namespace alone decides whose logs they are. Its labels only say whether they are kept.
"""

import asyncio
import contextlib
import functools
import logging
import os
from collections.abc import AsyncGenerator
from pathlib import Path
from typing import Final

from podling.aiokit.concurrency.own_threads import in_own_thread
from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.files.file_trees import remove_tree
from podling.aiokit.timing.clock import WallClock
from podling.kube import kinds
from podling.kube.control.informer import Informer, InformerFactory
from podling.kube.objects import kept_logs, meta, project_labels, project_users, timestamps
from podling.kube.objects.database_roles import STANDBY_POD
from podling.kube.objects.meta import Object
from podling.node.kubelet.logs.kept.shelf import DISK, PLAIN, Origin, Shelf
from podling.node.kubelet.logs.log_directory import LogDirectory

log = logging.getLogger(__name__)

SKEW_SECONDS: Final = 60.0
"""By how much a pod may seem older than its namespace, as API servers' clocks differ."""
UPKEEP_DELAY: Final = 0.5
UPKEEP_INTERVAL: Final = 3600.0
THREADS: Final = 2
"""How many requests read at one moment. Others take turns with them."""


class LogKeeper:
    name = "log-keeper"

    def __init__(
        self, root: Path, logs: Path, node: str, informers: InformerFactory, clock: WallClock
    ) -> None:
        """`logs` is the kubelet's log directory, which must be on the file system of `root`."""
        self._root = root
        self._logs = LogDirectory(logs)
        self._node = node
        self._informers = informers
        self._clock = clock
        self._pods = informers.informer(kinds.POD, field_selector=f"spec.nodeName={node}")
        self._namespaces: Informer | None = None
        self._shelf = functools.cache(lambda key: Shelf(root / key))
        self._origins: dict[str, tuple[str, Origin]] = {}
        """The key and the origin of each kept pod, by its UID."""
        self._lost: dict[str, tuple[int, str, str]] = {}
        """The drops that have yet to be noted on disk, by key."""
        self._newest = 0
        self._is_due = asyncio.Event()
        self._threads = asyncio.Semaphore(THREADS)
        self._tasks = TaskSet(self.name)

    async def start(self) -> None:
        if self._root.exists():
            await in_own_thread(self._recall)
            self._watch_namespaces()
        self._unsubscribe = self._pods.subscribe(self._pod_changed)

    async def stop(self) -> None:
        self._unsubscribe()
        await self._tasks.close()

    def before_removal(self, folder: Path) -> None:
        """Link the files in a pod's log directory, some of which are about to be deleted."""
        if kept := self._origins.get(LogDirectory.uid_of(folder)):
            if not self._link(folder):
                self._lost[kept[0]] = self._next_number(), kept_logs.stamp(self._clock()), DISK
            self._is_due.set()

    async def read(self, request: kept_logs.Request) -> AsyncGenerator[bytes]:
        """Yield the response to a request."""
        from podling.node.kubelet.logs.kept.reading import Reading

        for folder in self._logs.folders():
            if self._origins.get(LogDirectory.uid_of(folder), ("",))[0] == request.key:
                self._link(folder)
        pieces = Reading(self._shelf(request.key), request, self._node, self._newest).pieces()
        # If the request is canceled, the generator closes its files when its thread lets go of it.
        while True:
            async with self._threads:
                piece = await in_own_thread(next, pieces, None)
            if piece is None:
                return
            yield piece

    def _recall(self) -> None:
        for shelf in map(self._shelf, os.listdir(self._root)):
            with contextlib.suppress(OSError):
                for entry in shelf.entries():
                    self._newest = max(self._newest, entry.number)
                    if entry.kind == PLAIN and (origin := shelf.origin(entry)).uid:
                        self._origins[origin.uid] = shelf.folder.name, origin

    def _watch_namespaces(self) -> Informer:
        """Begin to watch them, which a node that has never run a project does not."""
        if self._namespaces is None:
            self._namespaces = self._informers.informer(kinds.NAMESPACE)
            self._namespaces.subscribe(self._namespace_changed)
            self._tasks.keep(self._keep_tending, name="upkeep")
        return self._namespaces

    def _namespace_changed(self, name: str) -> None:
        for key in filter(lambda each: each.startswith(f"{name}/"), self._pods.keys()):
            self._pod_changed(key)
        self._is_due.set()

    def _pod_changed(self, key: str) -> None:
        labels, name = self._pods.labels(key) or {}, key.partition("/")[0]
        if labels.get(project_labels.INSTANCE) != name and STANDBY_POD not in labels:
            return
        pod, namespace = self._pods.view(key), self._watch_namespaces().view(name)
        if pod is None or namespace is None or not _is_of_project(pod, namespace):
            return
        uid, created = meta.uid(pod), _created(pod)
        # After a partition, a pod of an earlier namespace of this name may still be in the cache.
        earliest = _created(namespace) - (0 if uid in self._origins else SKEW_SECONDS)
        if created >= max(earliest, kept_logs.erased_at(namespace)):
            service, fingerprint = (
                pod["spec"]["containers"][0]["name"],
                kept_logs.fingerprint(pod["spec"]),
            )
            origin = Origin(service, meta.name(pod), uid, created, fingerprint)
            self._origins[uid] = kept_logs.key(namespace), origin
        self._link(self._logs.of(pod))

    def _link(self, folder: Path) -> bool:
        """Link the files of a pod that have only one name, and return whether that has worked."""
        if not (kept := self._origins.get(LogDirectory.uid_of(folder))):
            return True
        try:
            for path in sorted(folder.glob("*/*.log*")):
                if path.lstat().st_nlink == 1:
                    self._shelf(kept[0]).link(path, self._next_number(), kept[1])
        except OSError as error:
            log.warning("cannot keep the logs in %s: %s", folder, error)
            return False
        return True

    def _next_number(self) -> int:
        self._newest = max(self._newest + 1, int(self._clock()))
        return self._newest

    async def _keep_tending(self) -> None:
        namespaces = self._watch_namespaces()
        await namespaces.wait_listed()
        await self._pods.wait_listed()
        while True:
            self._is_due.clear()
            present = {*map(LogDirectory.uid_of, self._logs.folders()), *self._pods.read(meta.uid)}
            self._origins = {uid: each for uid, each in self._origins.items() if uid in present}
            current = set(namespaces.read(kept_logs.key))
            for key in {*(os.listdir(self._root) if self._root.exists() else ()), *self._lost}:
                try:
                    await in_own_thread(self._tend if key in current else self._erase, key)
                except OSError as error:
                    log.warning("cannot tend the kept logs in %s: %s", self._root / key, error)
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._is_due.wait(), UPKEEP_INTERVAL)
            await asyncio.sleep(UPKEEP_DELAY)

    def _tend(self, key: str) -> None:
        from podling.node.kubelet.logs.kept import upkeep

        upkeep.tend(self._shelf(key), self._clock())
        if lost := self._lost.get(key):
            self._shelf(key).note_drop(*lost)
            del self._lost[key]

    def _erase(self, key: str) -> None:
        self._lost.pop(key, None)
        remove_tree(self._root / key)


def _is_of_project(pod: Object, namespace: Object) -> bool:
    """Tell a project's pod from that of a Helm release that is named like its namespace."""
    is_made = meta.labels(namespace).get(project_labels.MANAGED_BY) == project_labels.MANAGER
    return is_made or project_users.LIMITED in meta.annotations(pod)


def _created(obj: Object) -> float:
    return timestamps.parse_time(obj["metadata"]["creationTimestamp"])
