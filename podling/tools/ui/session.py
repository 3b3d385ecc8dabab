"""What the views of one `podling ui` share: its clients and caches of the cluster."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from random import Random

from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.system import ids
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.machines import roster
from podling.cluster.state import cluster_file
from podling.kube.client.client import Client
from podling.kube.client.kubeconfig import Kubeconfig
from podling.kube.client.transport import Transport
from podling.kube.control.informer import InformerFactory
from podling.tools.ui import failover
from podling.tools.ui.cluster_time import ClusterTime

USER_AGENT = "podling-ui"
REQUEST_SECONDS = 5.0
"""Short, so that a replica that is paused or cut off is soon passed over."""
PAGE_SIZE, LIST_SECONDS = 10_000, 20.0
"""A list's first page comes from a cache, but the later ones of a busy kind come from the store."""
FOLLOW_SECONDS = 0.5

Stop = Callable[[], None]


@dataclass(frozen=True, slots=True)
class Session:
    """One user's view of one cluster. Every request carries that user's own credentials."""

    config: Kubeconfig
    client: Client
    """Fails over between the replicas."""
    patient_client: Client
    """The same, for the requests that may take long."""
    replicas: Mapping[str, Client]
    """One client per replica, by name. If the replicas are unknown, it holds only `client`."""
    informers: InformerFactory
    """Already started. An informer watches from the moment at which it is first asked for."""
    tasks: TaskSet
    """Background work, which ends with the session."""
    rng: Random
    layout: Layout | None
    """The cluster's directory, if it is on this machine."""
    time: ClusterTime
    resized: list[Callable[[], None]] = field(default_factory=list)
    """Each is called when `replicas` has changed."""

    def keep_for_each(self, work: Callable[[str, Client], Awaitable[None]], name: str) -> Stop:
        """Keep `work` running for each replica, as they come and go. Returns what ends it."""
        running: dict[str, asyncio.Task[None]] = {}

        def follow() -> None:
            for left in running.keys() - self.replicas.keys():
                running.pop(left).cancel()
            for each, client in self.replicas.items():
                if each not in running:
                    job = partial(work, each, client)
                    running[each] = self.tasks.keep(job, name=f"{name} of {each}")

        def stop() -> None:
            self.resized.remove(follow)
            for task in running.values():
                task.cancel()

        self.resized.append(follow)
        follow()
        return stop


def replica_urls(layout: Layout) -> dict[str, str]:
    """Return the URL of each replica's API server, by its name."""
    cluster = cluster_file.load(layout.cluster_file)
    replicas = roster.all_replicas(layout, cluster)
    return {each.name: cluster.reachable(each).api_url for each in replicas}


def own_layout(config: Kubeconfig, layout: Layout) -> Layout | None:
    """Return `layout` if it holds the cluster that `config` leads to."""
    if not layout.cluster_file.exists():
        return None
    cluster = cluster_file.load(layout.cluster_file)
    urls = {cluster.api_url, *replica_urls(layout).values()}
    is_same = config.server in urls and config.ca == layout.certificate("ca").read_bytes()
    return layout if is_same else None


@contextlib.asynccontextmanager
async def opened(config: Kubeconfig, layout: Layout | None) -> AsyncIterator[Session]:
    """Yield a session without waiting for the cluster, which may be down."""
    urls = {"server": config.server}
    if layout is not None:
        urls = replica_urls(layout)
    may_grow = layout is not None and not cluster_file.load(layout.cluster_file).in_memory
    async with contextlib.AsyncExitStack() as stack:

        def connect(*endpoints: str, may_grow: bool = False) -> Transport:
            transport = failover.transport(config, endpoints, may_grow=may_grow)
            stack.push_async_callback(transport.close)
            return transport

        client = partial(Client, user_agent=USER_AGENT, request_timeout=REQUEST_SECONDS)
        each_alone = {name: client(connect(url)) for name, url in urls.items()}
        shared, rng = connect(*urls.values(), may_grow=may_grow), ids.system_rng()
        any_one = client(shared)
        lister = client(shared, request_timeout=LIST_SECONDS, page_size=PAGE_SIZE)
        informers = InformerFactory(lister, rng)
        await informers.start()
        stack.push_async_callback(informers.stop)
        tasks = await stack.enter_async_context(TaskSet("ui"))
        time = ClusterTime(any_one, layout)
        session = Session(config, any_one, lister, each_alone, informers, tasks, rng, layout, time)

        def change_to(now: Mapping[str, str]) -> None:
            for name in each_alone.keys() - now.keys():
                del each_alone[name]
            each_alone.update({n: client(connect(now[n])) for n in now if n not in each_alone})
            failover.set_replicas(shared, now.values())
            for notify in list(session.resized):
                notify()

        if layout is not None and may_grow:
            tasks.spawn(_follow_replicas(layout, urls, change_to), name="replicas")
        yield session


async def _follow_replicas(
    layout: Layout, known: Mapping[str, str], change_to: Callable[[Mapping[str, str]], None]
) -> None:
    while True:
        await asyncio.sleep(FOLLOW_SECONDS)
        with contextlib.suppress(LauncherError):  # The cluster may have been purged.
            if (now := replica_urls(layout)) != known:
                change_to(known := now)
