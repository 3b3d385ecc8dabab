"""Tells the fork server how well a node is in contact with the API, and which clients are its own.

The fork server sends clients outside pods to the nodes with the best contact; see `steering`.
"""

import asyncio
import signal
from collections.abc import Callable, Collection

from podling.aiokit.concurrency.tasks import TaskSet
from podling.launcher.forking.shared_listeners import SharedListeners
from podling.launcher.forking.steering import Contact
from podling.node.network.pod_network import LoopbackNetwork
from podling.traffic.links import HERE, Links

RECOVERY_SECONDS = 10.0
"""The time that a node's watches get to catch up, during which other nodes are preferred."""


class ApiContact:
    """The component that reports a node's contact. It must stop before the proxies do."""

    name = "api-contact"

    def __init__(
        self,
        sockets: SharedListeners,
        pods: LoopbackNetwork,
        replicas: Collection[str],
        recovery_seconds: float = RECOVERY_SECONDS,
    ) -> None:
        self.on_lost: list[Callable[[], None]] = []
        """Called once new clients outside pods go elsewhere, if there is a better node."""
        self._sockets = sockets
        self._pods = pods
        self._replicas = replicas
        self._recovery_seconds = recovery_seconds
        self._cut: set[str] = set()
        self._has_lease = False
        self._is_behind = False
        self._recovery: asyncio.TimerHandle | None = None
        self._changed = asyncio.Event()
        self._tasks = TaskSet(self.name)

    async def start(self) -> None:
        self._pods.range_watchers.append(self._changed.set)
        asyncio.get_running_loop().add_signal_handler(signal.SIGCONT, self._resumed)
        self._tasks.keep(self._follow, name="follow")

    async def stop(self) -> None:
        asyncio.get_running_loop().remove_signal_handler(signal.SIGCONT)
        await self._tasks.close()
        self._end_recovery()
        await self._sockets.report(Contact.AWAY, ())

    def links_changed(self, links: Links) -> None:
        """Take note of injected cuts, which the Lease would reveal only after seconds."""
        cut = {one for one in self._replicas if links.is_cut(HERE, one) or links.is_cut(one, HERE)}
        if cut - self._cut:
            self._is_behind = True
        self._cut = cut
        self._changed.set()

    def heartbeat(self, succeeded: bool) -> None:
        """Take the result of an attempt to renew the node's Lease."""
        if succeeded != self._has_lease:
            self._has_lease = succeeded
            self._changed.set()

    def _resumed(self) -> None:
        self._is_behind = True
        self._changed.set()

    async def _follow(self) -> None:
        before = Contact.LOST
        while True:
            self._changed.clear()
            contact = self._measure()
            pods = self._pods.range
            networks = (self._pods.node_address, str(pods)) if pods else ()
            await self._sockets.report(contact, networks)
            if contact <= Contact.LOST < before:
                self._is_behind = True
                for notify in self.on_lost:
                    notify()
            before = contact
            await self._changed.wait()

    def _measure(self) -> Contact:
        if self._cut.issuperset(self._replicas):
            return Contact.CUT_OFF
        if not self._has_lease:
            return Contact.LOST
        if self._is_behind:
            self._is_behind = False
            self._end_recovery()
            loop = asyncio.get_running_loop()
            self._recovery = loop.call_later(self._recovery_seconds, self._end_recovery)
        return Contact.RECOVERING if self._recovery else Contact.GOOD

    def _end_recovery(self) -> None:
        if self._recovery is not None:
            self._recovery.cancel()
            self._recovery = None
            self._changed.set()
