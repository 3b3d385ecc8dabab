"""The agent's component that looks after the databases of its machine.

Until one has a primary or a standby here, it only watches for that, and loads nothing else.
"""

import asyncio
import contextlib
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Final

import msgspec

from podling.aiokit.concurrency.tasks import TaskSet, contain
from podling.aiokit.files import room
from podling.aiokit.system.ids import system_rng
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.layout import Layout
from podling.cluster.machines.roster import Machine, MachineError
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.control.informer import InformerFactory
from podling.kube.objects import database_roles
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object
from podling.operate.leases.interfaces import Grants, HeldLeases

if TYPE_CHECKING:
    from podling.operate.databases.keeper import Keeper
    from podling.operate.databases.surroundings import Surroundings

SUSPEND_SECONDS: Final = 2.0


class Keepers:
    """It needs an administrator's `client`, so it runs only on machines with a replica."""

    name = "databases"

    def __init__(
        self,
        layout: Layout,
        node: str,
        client: Client,
        machines: Callable[[], Sequence[Machine]],
        leases: tuple[HeldLeases, Grants],
    ) -> None:
        self._layout, self._node, self._client = layout, node, client
        self._machines, self._leases = machines, leases
        self._informers = InformerFactory(client, system_rng())
        self._volumes = self._informers.informer(
            kinds.PERSISTENT_VOLUME, label_selector=database_roles.ANNOTATION
        )
        self._around: Surroundings | None = None
        self._keepers: dict[str, tuple[Keeper, asyncio.Task[None]]] = {}
        self._tasks = TaskSet(self.name, contain)

    async def start(self) -> None:
        self._volumes.subscribe(self._volume_changed)
        await self._informers.start()

    async def stop(self) -> None:
        await self._informers.stop()
        await self._tasks.close()
        with contextlib.suppress(OSError, ApiError, TransportError):
            async with asyncio.timeout(SUSPEND_SECONDS):
                for keeper, _ in self._keepers.values():
                    await keeper.suspend()
        if self._around:
            await self._around.machine.close()
            await self._around.peers.close()

    def offer(self) -> int:
        """Return the free bytes that a new standby would find here. Raises MachineError."""
        if any(keeper.is_leaving for keeper, _ in self._keepers.values()):
            raise MachineError("it is being stopped")
        layout = self._layout
        return room.free(layout.volumes if layout.volumes.exists() else layout.root)

    async def answer(self, body: bytes) -> object:
        """Answer a primary's `Lead`. Raises OSError and msgspec.DecodeError."""
        from podling.operate.databases.plan.observations import Lead

        lead = msgspec.json.decode(body, type=Lead)
        if lead.volume not in self._keepers:
            raise OSError("it has no such standby")
        return await self._keepers[lead.volume][0].answer(lead)

    def leave(self) -> list[str]:
        """Hand over this machine's databases, and return the claims for which that is not done."""
        keepers = (keeper for keeper, _ in self._keepers.values())
        return [keeper.objects.claim_key for keeper in keepers if not keeper.leave()]

    def _volume_changed(self, name: str) -> None:
        volume = self._volumes.get(name)
        if name in self._keepers:
            keeper, task = self._keepers[name]
            if volume is not None:
                keeper.objects.note(volume)
            if volume is None or self._node not in database_roles.nodes(keeper.objects.volume):
                task.cancel()
                del self._keepers[name]
        elif volume is not None and self._node in database_roles.nodes(volume):
            keeper = self._new_keeper(volume)
            self._keepers[name] = keeper, self._tasks.keep(keeper.run, name=name)

    def _new_keeper(self, volume: Object) -> Keeper:
        from podling.operate.databases.keeper import Keeper
        from podling.operate.databases.machine import LocalMachine, Peers
        from podling.operate.databases.records import Records
        from podling.operate.databases.surroundings import Surroundings

        if self._around is None:
            machine = LocalMachine(self._layout, self._node)
            peers = Peers(self._layout, self._machines)
            self._around = Surroundings(
                self._node, machine, peers, *self._leases, system_wall_clock
            )
        return Keeper(self._around, Records(self._client, volume, self._node))
