"""Takes a replica off the machine's shared addresses while it cannot read and another one can."""

import asyncio
import logging
import ssl
from collections.abc import Awaitable, Callable, Sequence

from podling.aiokit.concurrency.overtaking import PERIOD, PROMPT, judge
from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.timing.clock import next_beat
from podling.controlplane.apiserver.storage.interface import Storage, StorageError
from podling.kube.client.client import Client
from podling.kube.client.http_transport import HttpTransport
from podling.kube.client.transport import TransportError
from podling.kube.objects.errors import ApiError

log = logging.getLogger(__name__)

OVERTAKEN_MAX = 3
"""A replica leaves once others have answered so many times in a row during one of its reads."""


class SharedAddresses:
    """The component that tells each of `frontends` whether to serve its shared address."""

    name = "shared-addresses"

    def __init__(
        self,
        storage: Storage,
        peers: Sequence[Callable[[], Awaitable[bool]]],
        frontends: Sequence[Callable[[bool], Awaitable[None]]],
    ) -> None:
        """Each of `peers` returns whether one other replica is ready."""
        self._storage = storage
        self._peers = peers
        self._frontends = frontends
        self._is_sharing = True
        self._may_begin = False
        self._changing = asyncio.Lock()
        self._tasks = TaskSet(self.name)

    async def start(self) -> None:
        self._may_begin = True
        self.set_peers(self._peers)

    def set_peers(self, peers: Sequence[Callable[[], Awaitable[bool]]]) -> None:
        """Follow a change of the replicas. The checks begin once there is a second one."""
        self._peers = peers
        if peers and self._may_begin:
            self._may_begin = False
            self._tasks.keep(self._run, name="check")

    async def stop(self) -> None:
        self._may_begin = False
        async with self._changing:  # A gRPC server must not be interrupted as it starts or stops.
            await self._tasks.close()

    async def _run(self) -> None:
        loop = asyncio.get_running_loop()
        while True:
            await judge(self._can_read, self._is_another_ready, self._share, OVERTAKEN_MAX)
            await asyncio.sleep(next_beat(loop.time(), PERIOD) - loop.time())

    async def _can_read(self) -> bool:
        try:
            await self._storage.get(b"/registry/health")
        except StorageError:
            return False
        return True

    async def _is_another_ready(self) -> bool:
        return any(await asyncio.gather(*(is_ready() for is_ready in self._peers)))

    async def _share(self, wanted: bool) -> None:
        if wanted == self._is_sharing:
            return
        if wanted:
            log.info("serving the shared addresses again")
        else:
            log.warning("leaving the shared addresses to the replicas that can reach a quorum")
        async with self._changing:
            for share in self._frontends:
                await share(wanted)
        self._is_sharing = wanted


async def is_ready(load_tls: Callable[[], ssl.SSLContext], url: str) -> bool:
    """Return whether the replica at `url` passes its readiness checks promptly."""
    transport = HttpTransport([url], load_tls())
    try:
        async with asyncio.timeout(PROMPT):
            await Client(transport, user_agent="podling-replica").raw(
                "GET", "/readyz", accept="*/*"
            )
    except ApiError, TransportError, TimeoutError:
        return False
    finally:
        await transport.close()
    return True
