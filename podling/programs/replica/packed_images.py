"""Runs the collection of packed images in the leading replica, if the machine has any."""

import asyncio
import contextlib
import logging
from typing import Final

from podling.aiokit.concurrency.loop_component import LoopComponent
from podling.aiokit.concurrency.tasks import contain
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.identity import tls
from podling.cluster.layout import ADMIN, Layout
from podling.cluster.state.cluster_file import Cluster
from podling.node.images import packed_names

log = logging.getLogger(__name__)

INTERVAL: Final = 600.0
"""Unused code goes within two of these and `catalogue.GRACE`, which is less than an hour."""
ROUNDS_BEFORE_REMOVAL: Final = 5
"""Nothing is removed in the first fifty minutes, since the cluster may just have been restored."""


class PackedImages(LoopComponent):
    name = "packed-images"

    def __init__(self, layout: Layout, cluster: Cluster, interval: float = INTERVAL) -> None:
        self._layout = layout
        self._cluster = cluster
        self._interval = interval
        super().__init__(contain)

    async def _run(self) -> None:
        rounds = 0
        while True:
            await asyncio.sleep(self._interval)
            rounds += 1
            if self._has_any():
                await self._collect(may_remove=rounds >= ROUNDS_BEFORE_REMOVAL)

    def _has_any(self) -> bool:
        with contextlib.suppress(OSError):
            index = (self._layout.image_store / "index.json").read_bytes()
            return any(it.encode() in index for it in (packed_names.REGISTRY, packed_names.BUILT))
        return False

    async def _collect(self, *, may_remove: bool) -> None:
        from podling.kube.client.client import Client
        from podling.kube.client.http_transport import HttpTransport
        from podling.node.images.shared_store import SharedStore
        from podling.operate.images import collection, stored_catalogue

        transport = HttpTransport([self._cluster.api_url], tls.client_context(self._layout, ADMIN))
        client, clock = Client(transport, user_agent="podling-machine"), system_wall_clock
        try:
            if self._cluster.machine is None:
                store = SharedStore(self._layout.image_store)
                await collection.collect_alone(store, client, clock, may_remove=may_remove)
            else:
                await collection.collect(client, clock, may_remove=may_remove)
        except stored_catalogue.ERRORS as error:
            log.warning("cannot collect packed images: %s", error)
        finally:
            await transport.close()
