"""The scheduler and the controllers that run in the process of an API server."""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from dataclasses import dataclass, field, replace
from functools import partial
from random import Random
from typing import Any

from podling.aiokit.concurrency.components import Component
from podling.aiokit.concurrency.tasks import OnDeath, TaskSet
from podling.aiokit.timing.clock import WallClock
from podling.cluster.config.timings import Timings
from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.frontends.inprocess_transport import InProcessTransport
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse
from podling.controlplane.apiserver.storage.fencing import Fence
from podling.controlplane.apiserver.storage.interface import StorageError
from podling.controlplane.apiserver.users import AUTHENTICATED, User
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.manager import ControllerConfig, ControllerManager
from podling.controlplane.controllers.nodes.cloud_provider import CloudProvider
from podling.controlplane.controllers.storage.volume_folders import VolumeFolders
from podling.controlplane.scheduler.configuration.loading import SchedulerConfig
from podling.controlplane.scheduler.metrics import SchedulerMetrics
from podling.controlplane.scheduler.scheduler import Scheduler
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.control import cluster_clock
from podling.kube.control.event_recorder import EventRecorder
from podling.kube.control.informer import InformerFactory
from podling.kube.control.leader_election import LeaderElectionConfig, LeaderElector
from podling.kube.control.standby_informers import StandbyInformers
from podling.proxy.routes.context import USER, RoutesContext

log = logging.getLogger(__name__)

NAMESPACE = "kube-system"
SCHEDULER_LEASE = "kube-scheduler"
CONTROLLERS_LEASE = "kube-controller-manager"
SCHEDULER = User("system:kube-scheduler", (AUTHENTICATED,))
CONTROLLERS = User("system:kube-controller-manager", (AUTHENTICATED,))
TRAFFIC = User(USER, (AUTHENTICATED,))
STANDBY_SECONDS = 2.0
"""Seconds after its start at which a standby replica fills the caches it needs to take over."""
ATTEMPT_SHARE = 0.65
"""An attempt at a Lease outlasts two syncs of three seconds: the one under way, and its own."""


def _none(_: RoutesContext) -> Iterable[Component]:
    return ()


@dataclass(frozen=True, slots=True)
class Election:
    """How a replica competes with the others for the Leases of the scheduler and controllers."""

    identity: str
    timings: Timings
    has_ended: Callable[[str], bool]
    """Returns whether the process of the named replica is known to have ended."""
    is_slow: Callable[[], Awaitable[bool]] | None = None
    """Returns whether this replica is much slower than the others."""


@dataclass(frozen=True, slots=True)
class ManagersConfig:
    """What runs beside an API server."""

    controllers: ControllerConfig
    scheduler: SchedulerConfig | None = field(default_factory=SchedulerConfig)
    """None runs no scheduler."""
    election: Election | None = None
    """None is for the only server of a cluster, which leads at once and writes no Leases."""
    provider: CloudProvider | None = None
    folders: VolumeFolders | None = None
    while_leading: Callable[[RoutesContext], Iterable[Component]] = _none
    """Builds further controllers for each term."""
    always: Callable[[RoutesContext], Iterable[Component]] = _none
    """Builds components that run whether this server leads or not."""


class Managers:
    """The scheduler and controllers of one API server, with the caches that they share."""

    def __init__(
        self, config: ManagersConfig, core: ApiCore, clock: WallClock, rng: Random, fail: OnDeath
    ) -> None:
        self._config = config
        self._core = core
        self._clock = clock
        self._rng = rng
        self._fail = fail
        self._fences = {
            lease: Fence(core.storage, NAMESPACE, lease, config.election.identity)
            for lease in (SCHEDULER_LEASE, CONTROLLERS_LEASE)
            if config.election
        }
        self._scheduler_client = self.client(SCHEDULER, SCHEDULER_LEASE)
        self._controller_client = self.client(CONTROLLERS, CONTROLLERS_LEASE)
        self.informers = InformerFactory(self._controller_client, rng, on_death=fail)
        self._standby = StandbyInformers(self.informers, STANDBY_SECONDS, fail)
        self._scheduler_events = self._recorder(SCHEDULER, "default-scheduler")
        self._controller_events = events = self._recorder(CONTROLLERS, "kube-controller-manager")
        routes = RoutesContext(self.client(TRAFFIC), self.informers, events, clock, rng)
        self._always = config.always(routes)
        leading = replace(routes, client=self.client(TRAFFIC, CONTROLLERS_LEASE))
        self._scheduler_metrics = SchedulerMetrics(core.metrics.registry)
        context = ControllerContext(self._controller_client, self.informers, events, clock, rng)
        core.metrics.registry.register(context.queues)
        self._controllers = ControllerManager(
            config.controllers,
            context,
            config.provider,
            config.folders,
            partial(config.while_leading, leading),
        )

    def components(self) -> list[Component]:
        """Return the components in the order in which they are started."""
        leaders = []
        if self._config.scheduler is not None:
            cluster_clock.of(self._clock).activity.roles["scheduler"] = False
            schedule = partial(self._schedule, self._config.scheduler)
            leaders.append(self._leader(SCHEDULER_LEASE, SCHEDULER, schedule))
        leaders.append(self._leader(CONTROLLERS_LEASE, CONTROLLERS, self._controllers.lead))
        return [
            self._controllers,
            self._standby,
            self._scheduler_events,
            self._controller_events,
            *self._always,
            *leaders,
        ]

    def client(self, user: User, lease: str = "") -> Client:
        """Return a client that calls the API server of this process as `user`.

        With `lease`, the store refuses its writes once another replica leads in its place.
        """
        handle = self._core.handler.handle
        fence = self._fences.get(lease)
        transport = InProcessTransport(partial(_fenced, fence, handle) if fence else handle, user)
        return Client(transport, user_agent=user.name.removeprefix("system:"))

    def _recorder(self, user: User, component: str) -> EventRecorder:
        batches = partial(self._core.event_batches().create, user)
        return EventRecorder(self.client(user), component, self._clock, create_all=batches)

    def _leader(self, lease: str, user: User, lead: Callable[[], Awaitable[None]]) -> Component:
        async def begin() -> None:
            if fence := self._fences.get(lease):
                try:
                    await fence.take()
                except StorageError as error:
                    log.warning("cannot begin to lead as %s: %s", lease, error)
                    return
            await self._standby.lead()
            await lead()

        election = self._config.election
        if election is None:
            return _Unopposed(lease, begin, self._fail)
        config = LeaderElectionConfig(
            lease_name=lease,
            namespace=NAMESPACE,
            identity=election.identity,
            lease_duration=election.timings.lease_duration,
            renew_deadline=election.timings.renew_deadline,
            retry_period=election.timings.retry_period,
            attempt_share=ATTEMPT_SHARE,
        )
        return LeaderElector(
            self.client(user),
            config,
            begin,
            wall_clock=self._clock,
            leases=self.informers.informer(kinds.LEASE),
            has_ended=election.has_ended,
            is_slow=election.is_slow,
        )

    async def _schedule(self, config: SchedulerConfig) -> None:
        scheduler = Scheduler(
            config,
            self._scheduler_client,
            self.informers,
            self._scheduler_events,
            rng=self._rng,
            wall_clock=self._clock,
            metrics=self._scheduler_metrics,
        )
        try:
            await scheduler.start()
            await asyncio.get_running_loop().create_future()
        finally:
            await scheduler.stop()


async def _fenced(
    fence: Fence, handle: Callable[[ApiRequest], Awaitable[ApiResponse]], request: ApiRequest
) -> ApiResponse:
    with fence.applied():
        return await handle(request)


class _Unopposed:
    """A component that leads from its start to its stop."""

    def __init__(
        self, name: str, lead: Callable[[], Coroutine[Any, Any, None]], fail: OnDeath
    ) -> None:
        self.name = name
        self._lead = lead
        self._tasks = TaskSet(name, fail)

    async def start(self) -> None:
        self._tasks.spawn(self._lead(), name="lead")

    async def stop(self) -> None:
        await self._tasks.close()
