"""Runs `podling image watch`, which restarts the pods of a mapped image when its files change."""

import asyncio
import contextlib
import os
import signal
from collections.abc import Callable, Collection
from pathlib import Path

from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.system import ids
from podling.cluster import images
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.deploy.packing import pod_restarts
from podling.deploy.packing.pod_logs import PodLogs
from podling.deploy.packing.project_changes import Change, ProjectChanges
from podling.kube import kinds
from podling.kube.client import kubeconfig
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.control.informer import InformerFactory
from podling.kube.objects import meta
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object
from podling.launcher.mapping import mapping_checks
from podling.node.images.image_store import ImageStore
from podling.node.runtime.cri.images import ImageTable

EARLIER_LINES = 10
"""How many earlier log lines are shown for a container that was running before the watch began."""


async def run(
    layout: Layout, names: Collection[str], grace_period: float, say: Callable[[str], None]
) -> None:
    """Restart the pods of the named `podling image map` entries whenever their files change, until
    a signal arrives.

    Raises LauncherError and OSError.
    """
    table = ImageTable(images.ImageTable(layout))
    changes = ProjectChanges(layout, [*map(table.mapped_name, names)], say)
    remedy = "see: podling image map --help"
    for name in names:
        if not table.mapped(name).project:
            raise LauncherError(f"the image {name!r} is not mapped with --project; {remedy}")
    if not changes.projects():
        raise LauncherError(f"no image is mapped with --project; {remedy}")
    task = asyncio.current_task()
    assert task is not None
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:
            task.get_loop().add_signal_handler(number, task.cancel)
    url = cluster_file.load(layout.cluster_file).api_url
    try:
        transport = kubeconfig.transport(kubeconfig.load(layout.kubeconfig))
    except kubeconfig.KubeconfigError as error:
        raise LauncherError(str(error)) from None
    client = Client(transport, user_agent="podling-image-watch")
    try:
        await client.list(kinds.POD, limit=1)
        await _Watch(layout, client, changes, grace_period, say).run()
    except (ApiError, TransportError) as error:
        raise LauncherError(
            f"the cluster at {url} does not respond ({error}); see: podling status"
        ) from None
    finally:
        await transport.close()


class _Watch:
    def __init__(
        self,
        layout: Layout,
        client: Client,
        changes: ProjectChanges,
        grace_period: float,
        say: Callable[[str], None],
    ) -> None:
        self._changes = changes
        self._say = say
        self._layout = layout
        self._table = ImageTable(images.ImageTable(layout))
        self._store = ImageStore(layout.image_store)
        self._informers = InformerFactory(client, ids.system_rng())
        self._pods = self._informers.informer(kinds.POD)
        self._volumes = self._informers.informer(kinds.PERSISTENT_VOLUME)
        self._is_unconfined = mapping_checks.lacks_namespaces(layout)
        self._tasks = TaskSet("watch")
        self._logs = PodLogs(client, self._tasks, say)
        self._restarts = pod_restarts.PodRestarts(layout, client, grace_period)
        self._restarting: dict[str, asyncio.Task[None]] = {}
        """The restarts in progress, by the UID of the old pod."""

    async def run(self) -> None:
        changes = self._changes.follow(self._writable)
        async with self._tasks, contextlib.aclosing(changes):
            await self._informers.start()
            try:
                await self._pods.wait_synced()
                await self._volumes.wait_synced()
                for pod in self._pods.objects():
                    self._follow_logs(meta.key(pod), EARLIER_LINES)
                self._pods.subscribe(self._follow_logs, existing=False)
                async for change in changes:
                    self._restart_all(change)
            finally:
                # A bare pod that was just deleted must still be created again.
                await asyncio.gather(*self._restarting.values())
                await self._informers.stop()

    def _writable(self) -> set[Path]:
        """Return the paths of this machine that pods can write."""
        sources = [each["spec"] for each in self._volumes.objects()]
        for pod in self._pods.objects():
            spec = pod["spec"]
            written = {
                mount["name"]
                for container in (*spec.get("initContainers", ()), *spec["containers"])
                for mount in container.get("volumeMounts", ())
                if not mount.get("readOnly")
            }
            sources += [each for each in spec.get("volumes", ()) if each["name"] in written]
        paths = {it[kind]["path"] for it in sources for kind in ("hostPath", "local") if kind in it}
        if self._is_unconfined:
            paths.add("/")
        return {Path(os.path.realpath(path)) for path in paths}

    def _containers(self, pod: Object, names: Collection[str]) -> list[Object]:
        """Return the statuses of the pod's containers that run one of these mapped images."""
        spec, status = pod["spec"], pod["status"]
        statuses = (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ()))
        by_name = {each["name"]: each for each in statuses}
        return [
            by_name.get(each["name"], {"name": each["name"]})
            for each in (*spec.get("initContainers", ()), *spec["containers"])
            if self._table.mapped_name(each["image"]) in names
            and not self._store.find(each["image"])
        ]

    def _follow_logs(self, key: str, tail: int | None = None) -> None:
        if pod := self._pods.get(key):
            self._logs.follow(pod, self._containers(pod, self._changes.projects()), tail)

    def _restart_all(self, change: Change) -> None:
        # Other machines have their own mappings and files.
        nodes = {node.name for node in cluster_file.load(self._layout.cluster_file).nodes}
        pods = [
            pod
            for pod in self._pods.objects()
            if pod["spec"].get("nodeName") in nodes
            and pod_restarts.is_restartable(pod)
            and self._containers(pod, [change.name])
        ]
        action = f"restarting {', '.join(map(meta.name, pods))}" if pods else "no pod to restart"
        self._say(f"{change.name}: {change.what} changed; {action}")
        for pod in pods:
            if (uid := meta.uid(pod)) not in self._restarting:
                self._restarting[uid] = self._tasks.spawn(self._restart(pod), name=meta.key(pod))

    async def _restart(self, pod: Object) -> None:
        try:
            await self._restarts.restart(pod, self._containers(pod, self._changes.projects()))
        except (ApiError, TransportError) as error:
            self._say(f"warning: cannot restart the pod {meta.key(pod)}: {error}")
        finally:
            del self._restarting[meta.uid(pod)]
