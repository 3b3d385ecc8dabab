"""The API server without its sockets: watch cache, write pipeline and REST handler.

The HTTP server, the gRPC service and the in-process transport are its frontends.
"""

import asyncio
import ipaddress
from collections.abc import Mapping
from dataclasses import replace
from functools import partial

from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.timing.backoff import Backoff
from podling.controlplane.apiserver import event_expiry
from podling.controlplane.apiserver.access_control import AccessControl
from podling.controlplane.apiserver.admission import built_in as admission
from podling.controlplane.apiserver.admission.dynamic import configured
from podling.controlplane.apiserver.admission.dynamic.parts import Parts
from podling.controlplane.apiserver.aggregation.aggregator import Aggregator
from podling.controlplane.apiserver.aggregation.availability import Unavailable
from podling.controlplane.apiserver.aggregation.server_client import directly
from podling.controlplane.apiserver.allocators.claim_repair import ClaimRepair
from podling.controlplane.apiserver.allocators.node_ports import NodePorts
from podling.controlplane.apiserver.allocators.service_addresses import (
    AddressClaims,
    ServiceAddresses,
    ServiceRange,
)
from podling.controlplane.apiserver.allocators.service_node_ports import ServiceNodePorts
from podling.controlplane.apiserver.allocators.service_ranges import AddedRanges, RoutedOnly
from podling.controlplane.apiserver.api_core_config import ApiCoreConfig, ApiCoreDependencies
from podling.controlplane.apiserver.audit.audit_log import AuditLog
from podling.controlplane.apiserver.authentication.config import (
    Authentication,
)
from podling.controlplane.apiserver.authentication.token_usage import TokenUsage
from podling.controlplane.apiserver.bootstrap import cluster_dns, published_objects, system_objects
from podling.controlplane.apiserver.bootstrap.default_policy import DefaultPolicy
from podling.controlplane.apiserver.bootstrap.new_objects import NewObjects
from podling.controlplane.apiserver.bootstrap.system_objects import Bootstrap, FirstObject
from podling.controlplane.apiserver.control_hooks import ControlHooks
from podling.controlplane.apiserver.custom_resources.definition_controller import (
    DefinitionController,
    DefinitionDependencies,
)
from podling.controlplane.apiserver.encryption.encrypted_storage import EncryptedStorage
from podling.controlplane.apiserver.encryption.keyring import Keyring
from podling.controlplane.apiserver.event_batches import EventBatches
from podling.controlplane.apiserver.flow_control.fairness import Fairness
from podling.controlplane.apiserver.metrics import ApiMetrics
from podling.controlplane.apiserver.policy_status import PolicyStatus
from podling.controlplane.apiserver.readiness import Readiness
from podling.controlplane.apiserver.registry.dependencies import RegistryDependencies
from podling.controlplane.apiserver.registry.registry import Registry
from podling.controlplane.apiserver.registry.write_hooks import Hooks, InForce
from podling.controlplane.apiserver.resources.built_in import built_in
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.rest.handlers.pod_tunnels import PodTunnels
from podling.controlplane.apiserver.rest.in_flight import InFlight
from podling.controlplane.apiserver.rest.request_handler import RequestHandler
from podling.controlplane.apiserver.rest_assembly import RestAssembly
from podling.controlplane.apiserver.server_leases import (
    component_pods,
    endpoints_plan,
    slice_plan,
)
from podling.controlplane.apiserver.server_leases.endpoint_reconciler import (
    Concerns,
    EndpointReconciler,
    Plan,
    PublishedKind,
)
from podling.controlplane.apiserver.server_leases.lease_keys import Endpoint
from podling.controlplane.apiserver.server_leases.own_lease import OwnLease
from podling.controlplane.apiserver.storage import encoded
from podling.controlplane.apiserver.storage.compactor import Compactor
from podling.controlplane.apiserver.storage.event_leases import EventLeases
from podling.controlplane.apiserver.storage.fencing import FencedStorage
from podling.controlplane.apiserver.storage.interface import KeyValue, Storage
from podling.controlplane.apiserver.strategies import StrategyConfig
from podling.controlplane.apiserver.watch_cache.cached_objects import CachedObjects
from podling.controlplane.apiserver.watch_cache.object_lists import REFRESH_SECONDS, ObjectLists
from podling.controlplane.apiserver.watch_cache.watch_cache import WatchCache
from podling.controlplane.apiserver.watch_cache.watch_streams import WatchStreams
from podling.controlplane.apiserver.watch_cache.watchers import UnsentBudget
from podling.controlplane.apiserver.webhook_client import WebhookClient
from podling.kube.control import cluster_clock
from podling.kube.kinds import (
    ENDPOINT_SLICE,
    ENDPOINTS,
    EVENT,
    POD,
    SECRET,
    SERVICE,
    SERVICE_CIDR,
    Kind,
)
from podling.kube.objects import errors
from podling.kube.objects.meta import Object

RETRY_FIRST, RETRY_CAP = 0.01, 0.2
"""The first and longest delay, in seconds, between attempts to read or bootstrap the store."""
RENEW_FIRST, RENEW_CAP = 0.1, 2.0
"""The first and longest delay, in seconds, between attempts to renew the server's lease.

Each attempt may leave one more lease in the store.
"""
TUNNELED_MAX = 3
"""The most endpoints of a webhook that a server without the pod network tries."""


class ApiCore:
    """The component that follows the store, bootstraps the cluster and handles API requests."""

    name = "apiserver"

    def __init__(
        self, config: ApiCoreConfig, storage: Storage, dependencies: ApiCoreDependencies
    ) -> None:
        self._config = config
        self._dependencies = dependencies
        self._tasks = TaskSet(self.name, dependencies.on_death)
        self._stopping = False
        self.hooks = ControlHooks()
        self.heavy = dependencies.heavy
        self.nodes = dependencies.nodes
        self.clock = cluster_clock.of(dependencies.clock)
        self.catalogue = Catalogue(built_in(StrategyConfig(config.allow_loopback_endpoints)))
        self._keys = config.encryption and Keyring(
            config.encryption, self.catalogue, dependencies.entropy
        )
        self.storage = storage = self._wrapped(storage)
        self._audit = AuditLog(config.audit, self.clock.real, dependencies.metrics)
        self.cache = WatchCache(
            storage, self.catalogue, config.watch_cache, self._backoff(), dependencies.on_death
        )
        self.access = AccessControl(self._catch_up, self.hooks.permissions)
        self.access.follow(self.cache, self.catalogue)
        self._cached = CachedObjects(self.cache, self.catalogue)
        self.authentication = Authentication(
            config.authentication,
            self._cached,
            self._catch_up,
            dependencies.clock,
            dependencies.ids,
        )
        detours = None if config.has_pod_network else self._tunnels_to
        self._webhooks = WebhookClient(
            self._cluster_ip, detours, self.hooks.webhooks, dependencies.origin
        )
        self.registry = self._registry()
        self._definitions = self._definition_controller()
        self.lists = ObjectLists(self.cache, storage, self.heavy, config.catch_up_seconds)
        self.watches = self._new_watches()
        self.in_flight = InFlight(config.in_flight)
        self.fairness = Fairness(
            config.in_flight.seats, self.registry, self.catalogue, self.cache, dependencies.metrics
        )
        self._tunnels = PodTunnels(dependencies.nodes, self.cache, self.catalogue)
        self._aggregator = self._new_aggregator()
        self.aggregated = self._aggregator.versions
        self.metrics = ApiMetrics(dependencies.metrics)
        self.catalogue.subscribe(self.metrics.follow_catalogue)
        self.readiness = Readiness(storage, self.checks)
        self.handler = self._handler()
        self._bootstrap = self._new_bootstrap()
        self._endpoint_reconciler = (
            self._new_endpoint_reconciler(config.advertised) if config.advertised else None
        )

    async def start(self) -> None:
        """Start the background tasks without waiting, since the store may not have a quorum yet."""
        policies = PolicyStatus(self.registry, self.catalogue, self.heavy, system_objects.USER)
        self.cache.add_index(policies, [policies.resource])
        self._tasks.spawn(policies.run(), name="policy-status")
        if tokens := self.authentication.tokens:
            usage = TokenUsage(self.registry, self.catalogue.of(SECRET), self.clock)
            tokens.on_secret_used = usage.note
            self._tasks.spawn(usage.queue.run(), name="token-usage")
        await self.cache.start()
        self._audit.start()
        if self._keys:
            self._tasks.spawn(self._keys.follow(), name="keys")
        await self._webhooks.start()
        await self._definitions.start()
        self._tasks.spawn(self._begin(), name="begin")
        repair = ClaimRepair(self._claims, self._node_ports, self.cache, self.catalogue.of(SERVICE))
        self._tasks.spawn(repair.run(), name="claim-repair")
        if self._config.compaction_seconds:
            compactor = Compactor(self.storage, self._config.compaction_seconds)
            self._tasks.spawn(compactor.run(), name="compactor")

    def end_watches(self) -> None:
        """Become unready, and end every watch gracefully."""
        self._stopping = True
        self.cache.stop_watches()
        self._aggregator.end_watches()

    async def withdraw(self) -> None:
        """Report not ready, and remove this server from the endpoints of the Service
        `kubernetes`.
        """
        self._stopping = True
        if self._endpoint_reconciler is not None:
            await self._endpoint_reconciler.stop()

    async def stop(self) -> None:
        self.end_watches()
        await self._tasks.close()
        await self.withdraw()
        await self._aggregator.stop()
        await self._tunnels.close()
        await self._definitions.stop()
        await self._webhooks.stop()
        await self.cache.stop()
        await self._audit.stop()
        self.heavy.close()

    async def expire_events(self) -> None:
        """Delete the Events that an advance of the cluster's clock has outdated."""
        before = self.clock() - self._config.event_ttl_seconds
        await event_expiry.expire(self.storage, self.cache.of(self.catalogue.of(EVENT)), before)

    def event_batches(self) -> EventBatches:
        """Return a batch writer of Events for the event recorders in this process."""
        storage, events = self.storage, self.catalogue.of(EVENT)
        leases, ids = EventLeases(storage, self._config.event_ttl_seconds), self._dependencies.ids
        return EventBatches(self.registry, self.access, storage, events, leases, ids)

    def checks(self) -> Mapping[str, str]:
        """Run the readiness checks that need no I/O. Maps each name to its failure, or to ""."""
        loaded = self.cache.loaded.is_set()
        return {
            "ping": "",
            "etcd": self.cache.lost,
            "watch-cache": "" if loaded else "the store has not been read yet",
            "bootstrap": ""
            if self._bootstrap.done.is_set()
            else "the system objects have not been created yet",
            "endpoint-reconciler": ""
            if self._is_published()
            else "this server is not an endpoint of the kubernetes Service yet",
            "shutdown": "the server is stopping" if self._stopping else "",
        }

    async def ready(self) -> None:
        """Wait until the watch cache has loaded and the system objects of the cluster exist."""
        await self.cache.loaded.wait()
        await self._bootstrap.done.wait()
        if self._endpoint_reconciler is not None:
            await self._endpoint_reconciler.tried.wait()

    async def _begin(self) -> None:
        await self.cache.loaded.wait()
        self._tasks.spawn(self._bootstrap.run(), name="bootstrap")
        await self._bootstrap.done.wait()
        await self._aggregator.start()
        self._tasks.spawn(self.fairness.statuses.run(), name="flow-schemas")
        if self._endpoint_reconciler is not None and not self._stopping:
            await self._endpoint_reconciler.start()

    async def _catch_up(self) -> None:
        """Wait until the default roles exist and the watch cache has caught up with the store."""
        try:
            async with asyncio.timeout(REFRESH_SECONDS):
                await self._bootstrap.policy_done.wait()
        except TimeoutError:
            text = "the default roles and bindings have not been written yet"
            raise errors.ServiceUnavailable(text, retry_after=1) from None
        await self.lists.refresh()

    def _is_published(self) -> bool:
        return self._endpoint_reconciler is None or self._endpoint_reconciler.tried.is_set()

    def _new_endpoint_reconciler(self, own: Endpoint) -> EndpointReconciler:
        timings, storage = self._config.server_lease, self.storage
        lease = OwnLease(own, self._dependencies.ids(), timings.length, storage)
        published = [
            self._published(kind, how.concerns, how.plan)
            for kind, how in ((ENDPOINT_SLICE, slice_plan), (ENDPOINTS, endpoints_plan))
        ]
        pods = []
        if components := self._config.components:
            plan = component_pods.planner(components)
            pods = [
                replace(
                    self._published(POD, component_pods.concerns, plan),
                    namespace=component_pods.NAMESPACE,
                    status=True,
                )
            ]
        backoff = Backoff(RENEW_FIRST, RENEW_CAP, self._dependencies.rng)
        return EndpointReconciler(
            lease,
            timings,
            storage,
            self.cache,
            published,
            pods,
            backoff,
            self._dependencies.on_death,
        )

    def _published(self, kind: Kind, concerns: Concerns, plan: Plan) -> PublishedKind:
        call = partial(self.registry.exempt_call, system_objects.USER)
        return PublishedKind(
            self.registry, self.cache, self.catalogue.of(kind), call, concerns, plan
        )

    def _backoff(self) -> Backoff:
        return Backoff(RETRY_FIRST, RETRY_CAP, self._dependencies.rng)

    def _wrapped(self, storage: Storage) -> Storage:
        if self._config.elects_leaders:
            storage = FencedStorage(storage)
        return EncryptedStorage(storage, self._keys) if self._keys else storage

    def _registry(self) -> Registry:
        config, dependencies, storage = self._config, self._dependencies, self.storage
        self._range = ServiceRange(ipaddress.ip_network(config.service_range))
        self._claims = AddressClaims(storage, dependencies.clock, dependencies.ids)
        self._node_ports = NodePorts(storage, dependencies.rng, self._config.node_ports)
        plugins = admission.PluginDependencies(
            self.cache,
            storage,
            self.catalogue,
            self.access,
            dependencies.clock,
            dependencies.rng,
            config.not_ready_toleration_seconds,
            config.unreachable_toleration_seconds,
            config.pod_security._replace(latest=config.kubernetes.minor),
            self._dynamic_parts(),
        )
        in_force = InForce(self._refresh)
        return Registry(
            RegistryDependencies(
                storage=storage,
                admission=admission.chain(plugins, config.plugins_off),
                quota=admission.quota(plugins, config.plugins_off),
                hooks={
                    SERVICE: self._service_hooks(),
                    SERVICE_CIDR: RoutedOnly(config.routed_service_blocks),
                    **dict.fromkeys(configured.KINDS, in_force),
                },
                lease_for=EventLeases(storage, config.event_ttl_seconds),
                cached=self._lookup_cached,
                clock=dependencies.clock,
                ids=dependencies.ids,
                rng=dependencies.rng,
                heavy=self.heavy,
                values_max=config.values_max,
                observer=self.hooks.writes,
                marked_seconds=config.marked_seconds,
            )
        )

    def _dynamic_parts(self) -> Parts:
        return Parts(
            self.cache,
            self.storage,
            self.catalogue,
            self.access.authorizer,
            self._webhooks,
            self.heavy,
            self._dependencies.ids,
            self._dependencies.rng,
            limits_calls=self._config.kubernetes.minor >= 32,
        )

    async def _refresh(self) -> None:
        await self.lists.refresh()

    def _new_bootstrap(self) -> Bootstrap:
        new = NewObjects(
            self.storage,
            self.lists.refresh,
            self._dependencies.clock,
            self._dependencies.ids,
            system_objects.USER,
        )
        policy = DefaultPolicy(self.registry, new, self.cache, self.catalogue, system_objects.USER)
        return Bootstrap(
            self.registry,
            self.catalogue,
            self._lookup_cached,
            new,
            self._system_objects(),
            policy.ensure,
            self._backoff(),
            interval=self._config.bootstrap_seconds,
        )

    def _system_objects(self) -> list[FirstObject]:
        own = self._config.advertised
        port = own.port if own else system_objects.HTTPS
        return [
            *system_objects.namespaces(),
            *system_objects.priority_classes(),
            system_objects.kubernetes_service(self._range.kubernetes, port),
            *cluster_dns.service(self._config.cluster_dns),
            *system_objects.flow_control(self._dependencies.clock()),
            *(system_objects.storage_classes() if self._config.storage_classes else ()),
            system_objects.service_network(self._config.service_range),
            *published_objects.client_ca(
                self._config.client_ca, self._config.front_proxy, self._dependencies.clock
            ),
            published_objects.token_tracking(self._dependencies.clock()),
            *published_objects.api_services(self._config.kubernetes),
        ]

    def _lookup_cached(self, resource: Resource, namespace: str, name: str) -> KeyValue | None:
        # The cache does not know the lease that an Event dies with.
        if resource.kind == EVENT or not self.cache.loaded.is_set():
            return None
        entry = self.cache.of(resource).get(resource.storage_key(namespace, name))
        return None if entry is None else entry.key_value()

    def _service_hooks(self) -> Hooks:
        added = AddedRanges(
            self.cache, self.catalogue.of(SERVICE_CIDR), self._config.routed_service_blocks
        )
        addresses = ServiceAddresses(self._claims, self._range, added, self._dependencies.rng)
        return Hooks(addresses, ServiceNodePorts(self._node_ports))

    def _new_watches(self) -> WatchStreams:
        config, rng, disturb = self._config, self._dependencies.rng, self.hooks.watches
        budget = UnsentBudget(config.stalled_watches_bytes, config.stalled_watches_period)
        return WatchStreams(self.cache, self.lists, rng, config.watch_buffer_bytes, disturb, budget)

    def _new_aggregator(self) -> Aggregator:
        identity = self._config.front_proxy if self._config.aggregation else None
        reach = directly if self._config.has_pod_network else self._tunnels.reach
        return Aggregator(
            identity,
            self.registry,
            self.catalogue,
            self.cache,
            self.heavy,
            reach,
            self._dependencies.origin,
        )

    def _definition_controller(self) -> DefinitionController:
        return DefinitionController(
            DefinitionDependencies(
                self.registry,
                self.storage,
                self.cache,
                self.catalogue,
                system_objects.USER,
                self._webhooks.call_webhook,
                self._dependencies.ids,
                self.heavy,
                self._backoff,
                self._dependencies.on_death,
            )
        )

    def _handler(self) -> RequestHandler:
        return RestAssembly(
            self._config,
            self._dependencies,
            self.catalogue,
            self.cache,
            self._cached,
            self.lists,
            self.watches,
            self.registry,
            self.access,
            self.authentication,
            self.in_flight,
            self.fairness,
            self._aggregator,
            self.metrics,
            self.readiness,
            self._audit.auditor,
            self.hooks,
        ).handler()

    def _cluster_ip(self, namespace: str, name: str) -> str:
        found = self._lookup_cached(self.catalogue.of(SERVICE), namespace, name)
        if found is None:
            return ""
        address: str = encoded.load(SERVICE, found)["spec"].get("clusterIP", "")
        return "" if address == "None" else address

    async def _tunnels_to(self, service: Object) -> list[tuple[str, int]]:
        try:
            endpoints = self._aggregator.locate(service)[:TUNNELED_MAX]
        except Unavailable as error:
            raise OSError(str(error)) from None
        return [await self._tunnels.reach(service["namespace"], *each) for each in endpoints]
