"""An API server on in-memory storage, with all controls for tests, in a process that can fork."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from random import SystemRandom
from typing import TYPE_CHECKING

from prometheus_client import CollectorRegistry, ProcessCollector

from podling.aiokit.concurrency import components
from podling.aiokit.concurrency.components import Component, Shutdown
from podling.aiokit.concurrency.forkable_loop import ForkableLoop
from podling.aiokit.monitoring.collector import ScheduledCollector
from podling.aiokit.system import ids
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.identity import kubeconfigs
from podling.controlplane.apiserver.api_server import (
    ApiServer,
    ApiServerConfig,
    ApiServerDependencies,
)
from podling.controlplane.apiserver.heavy_work import WAITS, HeavyWork
from podling.controlplane.apiserver.rest.controls import Control
from podling.controlplane.apiserver.storage.memory_storage import MemoryStorage
from podling.controls.forks import Forks
from podling.controls.surroundings import Surroundings
from podling.controls.table import ControlTable
from podling.kube.control.cluster_clock import ClusterClock
from podling.programs.replica import type_tables

if TYPE_CHECKING:
    from podling.controls.simulated_pods import SimulatedPods


class MemoryServer:
    """The API server of a cluster that is one process. `run` starts it, and then the rest."""

    def __init__(
        self, config: ApiServerConfig, loop: ForkableLoop, pods: SimulatedPods | None = None
    ) -> None:
        self.stop = Shutdown()
        self.rng = ids.system_rng()
        self.clock = ClusterClock(system_wall_clock)
        self._loop = loop
        self._metrics = CollectorRegistry()
        ProcessCollector(registry=self._metrics)
        dependencies = ApiServerDependencies(
            self.clock,
            ids.random_uuid,
            self.rng,
            self._metrics,
            self.stop.fail,
            kubelets=pods,
            # Forks would lose the worker thread, and the other clients here can wait.
            heavy=HeavyWork(light=WAITS - 1),
        )
        config = replace(config, core=replace(config.core, elects_leaders=False))
        self._server = ApiServer(config, MemoryStorage(), dependencies)
        self.core = self._server.core
        self._surroundings = Surroundings(
            system_wall_clock, SystemRandom(), pods=(lambda: pods.handle) if pods else None
        )

    def offer_forks(self, address: str, access: kubeconfigs.Access | None) -> None:
        """Have `run` serve forks that listen on `address`. With `access`, each has a kubeconfig."""
        forks = Forks(self._loop, address, access, self._renew)

        def load() -> Control:
            type_tables.build()
            return forks.handle

        self._surroundings = replace(self._surroundings, forks=load)

    def offer_projects(self, load: Callable[[], Control]) -> None:
        self._surroundings = replace(self._surroundings, projects=load)

    async def run(self, others: Sequence[Component]) -> int:
        """Run until a signal or `stop`, which loses all objects, and return the exit code."""
        parts: list[Component] = [
            ControlTable(self.core, self._surroundings),
            self._server,
            _Bootstrapped(self._server),
            *others,
            ScheduledCollector(self._metrics),
        ]
        return await components.run(parts, self.stop)

    def _renew(self) -> None:
        """In a fork: stop repeating the parent's random names, and forget the parent's threads."""
        self.rng.seed(ids.random_u64())
        self.core.heavy.close()


class _Bootstrapped:
    """Holds back the later components, whose first requests would fail and then back off."""

    name = "bootstrap"

    def __init__(self, server: ApiServer) -> None:
        self._server = server

    async def start(self) -> None:
        await self._server.core.ready()

    async def stop(self) -> None:
        pass
