"""The kubelet component: wires its parts together, and starts and stops them.

Startup has these steps, in order: connect to the runtime and list its pods; register the Node and
renew its Lease; get the pod CIDR and pass it to the runtime; start the kubelet API; report Ready
and run pods. `start` returns once the runtime responds. The rest waits for an API server, which may
start later, even as a static pod of this node; static pods run as soon as the node knows its
address.

Stopping leaves the pods running and the Node registered. A restarted kubelet finds its pods in the
runtime and continues with them.
"""

import asyncio
import logging
from ipaddress import ip_network
from random import Random

from prometheus_client import CollectorRegistry

from podling.aiokit.concurrency.tasks import OnDeath, TaskSet
from podling.aiokit.monitoring.metrics import register
from podling.aiokit.timing import clock_jumps
from podling.aiokit.timing.backoff import Backoff
from podling.aiokit.timing.clock import WallClock
from podling.kube import component_metrics, kinds
from podling.kube.client.client import Client
from podling.kube.client.watch_turns import OwnConnections, SharedConnections
from podling.kube.control import cluster_clock
from podling.kube.control.event_recorder import EventRecorder
from podling.kube.control.informer import InformerFactory
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.node.isolation_levels import Feature
from podling.node.kubelet.config import KubeletConfig
from podling.node.kubelet.containers import service_environment
from podling.node.kubelet.containers.pod_dns import DNS_PORT, DnsDefaults
from podling.node.kubelet.cri.runtime_cache import RuntimeCache
from podling.node.kubelet.cri.runtime_client import RuntimeCallError, RuntimeClient
from podling.node.kubelet.cri.runtime_events import RuntimeEvents
from podling.node.kubelet.csi.context import CsiContext
from podling.node.kubelet.logs.container_logs import ContainerLogs
from podling.node.kubelet.parts import REAL_PARTS, KubeletParts
from podling.node.kubelet.pods.admissions import Admissions
from podling.node.kubelet.pods.image_puller import ImagePuller
from podling.node.kubelet.pods.interruptions import Interruptions
from podling.node.kubelet.pods.metrics import WorkerMetrics
from podling.node.kubelet.pods.node_halt import NodeHalt
from podling.node.kubelet.pods.pod_worker import WorkerSettings
from podling.node.kubelet.pods.pod_workers import PodWorkers
from podling.node.kubelet.pods.static_pods import ManifestDirectory, MirrorPods
from podling.node.kubelet.pods.status_manager import StatusManager
from podling.node.kubelet.registration import machine, node_object
from podling.node.kubelet.registration.node_lease import NodeLease
from podling.node.kubelet.registration.node_object import READY, NodeReport, Readiness
from podling.node.kubelet.registration.node_status import NodeStatus
from podling.node.kubelet.server.node_api import NodeApi, NodeApiConfig
from podling.node.kubelet.server.stream_handlers import StreamHandlers
from podling.node.kubelet.server.stream_requests import StreamRequests
from podling.node.kubelet.server.token_access import TokenAccess
from podling.node.kubelet.shutdown.node_shutdown import NodeShutdown
from podling.node.kubelet.stats.stats_provider import StatsProvider
from podling.node.kubelet.volumes.claimed_volumes import ClaimedVolumes
from podling.node.kubelet.volumes.object_source import ObjectSource
from podling.node.kubelet.volumes.pod_certificates import PodCertificates
from podling.node.kubelet.volumes.pod_tokens import REQUESTS, PodTokens
from podling.node.kubelet.volumes.volume_types import NodeDirectories
from podling.node.kubelet.volumes.volumes import Volumes
from podling.traffic.ports.low_ports import actual_port

log = logging.getLogger(__name__)

NOT_HIDDEN = (
    "pods of this node can read the cluster's folder, with its keys, and so be administrators, "
    "because the node may not make mount namespaces"
)
NO_CGROUPS = "this node cannot enforce all CPU, memory and process limits"
SHUTTING_DOWN = Readiness(False, "KubeletNotReady", "node is shutting down")
RECOVERY_CHECK = 1.0
"""Seconds between checks of a failed runtime, so that a brief failure causes no eviction."""
WATCHES = 4
"""The connections for watching objects that pods mount; further objects take turns on them."""
BY_NAMESPACE = "kubelet/namespace"
"""The name of the informer index that finds Services by namespace."""


class Kubelet:
    """The kubelet of one node, as a component."""

    name = "kubelet"

    def __init__(
        self,
        config: KubeletConfig,
        client: Client,
        informers: InformerFactory,
        clock: WallClock,
        rng: Random,
        on_death: OnDeath | None = None,
        metrics: CollectorRegistry | None = None,
        parts: KubeletParts = REAL_PARTS,
    ) -> None:
        """`client` authenticates as `system:node:NAME`, and the caller starts `informers`.

        The kubelet adds its metrics to the registry `metrics`, and serves that on its API.
        """
        self._config = config
        self._parts = parts
        self._client = client
        self._clock = cluster_clock.of(clock)
        self._rng = rng
        self._tasks = TaskSet("kubelet", on_death)
        self._machine = machine.read(config.root_directory)
        self._readiness = node_object.STARTING
        self._capacity = node_object.capacity(self._machine, config.max_pods, config.capacity)
        allocatable = node_object.allocatable(self._capacity, config.reserved)
        self._facts = parts.facts(host_ips=config.addresses, allocatable=allocatable)
        self._runtime_version = ""
        self._services = informers.informer(kinds.SERVICE)
        self._services.add_index(BY_NAMESPACE, _by_namespace)
        self._own_node = informers.informer(
            kinds.NODE, field_selector=f"metadata.name={config.node_name}"
        )
        self._runtime = RuntimeClient(config.runtime_socket, clock, registry=metrics)
        self._cache = RuntimeCache()
        self._events = self._runtime_events()
        self._recorder = EventRecorder(
            client, "kubelet", clock, host=config.node_name, delay=config.event_delay
        )
        self._status = StatusManager(client, rng, self._clock)
        self._prober = parts.prober(self._runtime)
        mounted = parts.watch_client
        turns = OwnConnections(rng) if mounted else SharedConnections(WATCHES)
        self._objects = ObjectSource(mounted or client, rng, turns)
        bound_here = f"spec.nodeName={config.node_name}"
        self._bound = informers.informer(kinds.POD, field_selector=bound_here)
        self._token_requests = asyncio.Semaphore(REQUESTS)
        self._csi = parts.csi(self._csi_context())
        settings = self._worker_settings(metrics)
        self._pods = PodWorkers(self._bound, settings)
        self._stats = StatsProvider(config, settings, self._pods.active)
        self._logs = ContainerLogs(self._pods.pod, self._cache, clock)
        self._api = self._node_api(metrics)
        self._node = self._node_status()
        self._lease = self._node_lease()
        self._images = parts.image_collector(config.image_gc, self._runtime, self._cache)
        self._evictions = parts.eviction_manager(
            config, self._pods, self._stats, self._images, self._recorder
        )
        self.shutdown = NodeShutdown(config.shutdown, self._pods, settings, self._node.changed)
        self.halt = NodeHalt(self._pods, settings)
        period = config.clock_check_interval
        self._jumps = clock_jumps.ClockJumps(self._clock.real, self._pods.clock_jumped, period)
        self.ready = asyncio.Event()
        """Set when the node is Ready and works on pods."""

    @property
    def port(self) -> int:
        """The port of the kubelet API, once `ready` is set."""
        return self._api.port

    async def start(self) -> None:
        """Connect to the runtime, and continue the rest of the startup in the background."""
        name, version = await self._runtime.version()
        self._facts.runtime_name = name
        self._runtime_version = f"{name}://{version}"
        conditions = await self._runtime.conditions()
        self._facts.capabilities = conditions.capabilities
        self._facts.runtime_handlers = conditions.handlers
        self._facts.pod_pids_limit = self._config.pod_pids_limit
        self._facts.cgroup_parent = self._config.cgroup_parent
        self._facts.seccomp_directory = str(self._config.root_directory / "seccomp")
        await self._jumps.start()
        await self._events.start()
        await self._recorder.start()
        await self._status.start()
        if self._config.register_ready:
            self._readiness = READY
        await self._node.start()
        await self._csi.start()
        self._tasks.spawn(self._become_ready(), name="become-ready")
        logs = self._parts.log_rotation(
            self._config.log_rotation, self._runtime, self._cache, self._clock
        )
        self._tasks.spawn(logs.run(), name="log-rotation")
        self._tasks.spawn(self._images.run(self._warn), name="image-gc")

    async def stop(self) -> None:
        await self._tasks.close()
        await self._jumps.stop()
        await self._lease.stop()
        await self._api.stop()
        await self._pods.stop()
        await self._csi.stop()
        await self._node.stop()
        await self._status.stop()
        await self._recorder.stop()
        await self._objects.stop()
        await self._events.stop()
        await self._runtime.close()

    async def _become_ready(self) -> None:
        if self._config.addresses:
            self._take_addresses()
            self._run_static_pods()
        await self._node.registered.wait()
        await self._lease.start(self._node.uid, lambda: self._node.exists)
        if not self._config.external_network:
            await self._node.addressed.wait()
        if not self._config.addresses:
            self._take_addresses()
            self._run_static_pods()
        await self._bring_network_up()
        await self._services.wait_listed()
        await self._pods.start()
        self._tasks.spawn(self._evictions.run(self._node.changed), name="evictions")
        await self._check_runtime()
        self._report_weak_isolation()
        self.ready.set()
        usual = self._config.runtime_check_interval
        while True:
            await asyncio.sleep(usual if self._readiness is READY else min(usual, RECOVERY_CHECK))
            await self._check_runtime()

    def _run_static_pods(self) -> None:
        path, name = self._config.static_pod_path, self._config.node_name
        if path is None:
            return
        manifests = ManifestDirectory(path, name, self._warn)
        mirrors = MirrorPods(self._client, self._bound, name, self._warn, self._rng)

        def read() -> None:
            pods = manifests.read()
            self._pods.set_static(pods)
            mirrors.set_static(pods)

        read()  # before their sandboxes can be taken for orphans
        self._tasks.spawn(manifests.follow(read), name="static-pods")
        self._tasks.spawn(mirrors.run(), name="mirror-pods")

    def _warn(self, reason: str, message: str) -> None:
        log.warning("%s", message)
        if node := self._own_node.get(self._config.node_name):
            self._recorder.event(node, "Warning", reason, message)

    async def _check_runtime(self) -> None:
        """Mark the node as not Ready while its runtime fails, so its pods are replaced
        elsewhere.
        """
        try:
            conditions = await self._runtime.conditions(verbose=False)
            if not conditions.network_ready:  # The range came late, or the runtime forgot it.
                await self._runtime.set_pod_cidrs(self._node.pod_cidrs)
            works = conditions.ready and conditions.network_ready
            trouble = "" if works else conditions.message or "it reports not ready"
        except RuntimeCallError as error:
            trouble = str(error)
        message = f"the container runtime is down: {trouble}" if trouble else ""
        if trouble and self._readiness.message != message:
            self._mark_not_ready(message)
        elif not trouble and self._readiness is not READY:
            self._mark_ready()

    def _mark_ready(self) -> None:
        log.info("node %s is ready", self._config.node_name)
        self._readiness = READY
        self._node.changed()

    def _report_weak_isolation(self) -> None:
        """Record on the Node why the runtime cannot hide the cluster's directory or use cgroups.

        These are lasting facts of the machine, which `podling up` states once, so they are not
        Warning Events.
        """
        node = self._own_node.get(self._config.node_name)
        if node is not None and self._facts.capabilities.get("mount_namespace") == "none":
            why = self._facts.capabilities.get("mount_namespace_reason", "")
            self._recorder.event(node, "Normal", "ClusterFolderNotHidden", f"{NOT_HIDDEN}: {why}")
        if node is not None and (why := self._facts.capabilities.get("cgroup_reason")):
            self._recorder.event(node, "Normal", "CgroupsUnavailable", f"{NO_CGROUPS}: {why}")

    async def _bring_network_up(self) -> None:
        backoff = Backoff(first=0.1, cap=5.0, rng=self._rng)
        up = await self._network_is_up()
        while not up:
            await asyncio.sleep(backoff.next())
            up = await self._network_is_up()

    def _take_addresses(self) -> None:
        cidrs = self._node.pod_cidrs
        first = tuple(str(next(iter(ip_network(cidr).hosts()))) for cidr in cidrs)
        self._facts.host_ips = self._config.addresses or first
        self._read_dns()

    def _read_dns(self) -> None:
        servers = self._config.cluster_dns
        self._facts.dns = DnsDefaults(
            self._facts.host_ips if servers is None else servers,
            self._config.cluster_domain,
            self._config.cluster_dns_port,
            node_resolver=machine.text_of(self._config.resolv_conf),
            machine_address=self._config.machine_address,
            node_hosts=machine.text_of("/etc/hosts"),
            redirected=bool(self._facts.capabilities.get("redirects_sockets"))
            and all(
                actual_port(one, DNS_PORT) == actual_port(one, self._config.cluster_dns_port)
                for one in servers or self._facts.host_ips
            ),
        )

    async def _network_is_up(self) -> bool:
        """Pass the pod CIDR to the runtime, and start the kubelet API.

        Returns False on failure, with the reason in the node's Ready condition.
        """
        try:
            await self._runtime.set_pod_cidrs(self._node.pod_cidrs)
            conditions = await self._runtime.conditions()
            network = conditions.network_ready or self._config.external_network
            if not (conditions.ready and network):
                self._mark_not_ready(conditions.message or "the container runtime is not ready")
                return False
            self._facts.capabilities = conditions.capabilities
            await self._api.start(self._facts.host_ips[0])
        except RuntimeCallError as error:
            self._mark_not_ready(f"the container runtime refused {error.call}: {error}")
            return False
        except OSError as error:
            where = f"{self._facts.host_ips[0]}:{self._config.port}"
            self._mark_not_ready(f"the node API cannot listen on {where}: {error}")
            await self._api.stop()
            return False
        return True

    def _mark_not_ready(self, message: str) -> None:
        log.info("node %s is not ready: %s", self._config.node_name, message)
        self._readiness = Readiness(False, "KubeletNotReady", message)
        self._node.changed()

    def _report(self) -> NodeReport:
        return NodeReport(
            name=self._config.node_name,
            machine=self._machine,
            capacity=self._capacity,
            allocatable=self._facts.allocatable,
            addresses=self._facts.host_ips,
            port=self._api.port,
            runtime=self._runtime_version,
            version=self._config.version,
            readiness=SHUTTING_DOWN if self.shutdown.under_way else self._readiness,
            pressure=self._evictions.conditions,
            runtime_handlers=self._facts.runtime_handlers,
            isolation_level=self._facts.default_level,
            enforces_policies=Feature.NETWORK_POLICIES not in self._facts.lacking(""),
        )

    def _runtime_changed(self, uid: str) -> None:
        self._pods.runtime_changed(uid)
        self._logs.runtime_changed(uid)

    def _service_variables(self, pod: Object) -> dict[str, str]:
        namespace = meta.namespace(pod)
        links = pod["spec"].get("enableServiceLinks", True)
        known = not self._services.is_recalled  # A static pod does not wait for the API.
        return service_environment.variables(
            self._services.by_index(BY_NAMESPACE, namespace) if links and known else [],
            namespace,
            links=links,
            api_server=self._services.get("default/kubernetes") if known else None,
            api_port=self._config.api_port,
        )

    def _pod_tokens(self) -> PodTokens:
        return PodTokens(self._client, self._clock.real, self._rng, self._token_requests)

    def _csi_context(self) -> CsiContext:
        return CsiContext(
            node_name=self._config.node_name,
            root=self._config.root_directory.absolute(),
            timings=self._config.csi,
            client=self._client,
            node=self._own_node,
            facts=self._facts,
            recorder=self._recorder,
            tokens=self._pod_tokens,
            clock=self._clock,
            rng=self._rng,
        )

    def _worker_settings(self, metrics: CollectorRegistry | None) -> WorkerSettings:
        tools = self._parts.tools(
            runtime=self._runtime,
            events=self._events,
            prober=self._prober,
            volumes=Volumes(
                self._config.root_directory,
                NodeDirectories(
                    self._config.volume_directory,
                    self._config.log_directory,
                    self._config.hidden_directory,
                    self._config.secrets_in_memory,
                    self._config.extra_mounts,
                    nests_files=self._config.lenient,
                ),
            ),
            messages=self._parts.messages(self._config.root_directory),
            images=ImagePuller(self._runtime, self._clock.real),
            objects=self._objects,
            claims=ClaimedVolumes(self._client),
            csi=self._csi,
            tokens=self._pod_tokens,
            certificates=lambda: PodCertificates(
                self._client, self._clock.real, self._rng, self._config.node_name
            ),
            user_namespaces=self._parts.user_namespaces(self._config.root_directory),
            admissions=Admissions(
                self._client, self._own_node, self._config.node_name, self._config.unsafe_sysctls
            ),
            service_variables=self._service_variables,
            reread_dns=self._read_dns,
            network_gate=self._parts.network_gate,
            stop_witness=self._parts.stop_witness,
            lenient=self._config.lenient,
            volume_delay=self._config.volume_delay,
            recorder=self._recorder,
            facts=self._facts,
            clock=self._clock,
            logs=self._parts.log_directory(self._config.log_directory),
        )
        register(metrics, tools.volumes.metrics, component_metrics.build_info(self._config.version))
        return WorkerSettings(
            tools,
            self._cache,
            self._status,
            self._config.crash_loop,
            self._config.settle_time,
            self._config.report_unsettled,
            Interruptions(self._config.root_directory),
            WorkerMetrics(metrics),
        )

    def _runtime_events(self) -> RuntimeEvents:
        return RuntimeEvents(
            self._runtime,
            self._cache,
            Backoff(first=0.05, cap=5.0, rng=self._rng),
            self._runtime_changed,
            relist_interval=self._config.relist_interval,
        )

    def _node_lease(self) -> NodeLease:
        return NodeLease(
            self._client,
            self._config.node_name,
            self._clock.real,
            duration=self._config.lease_duration,
            interval=self._config.lease_renew_interval,
            offset=self._config.lease_renew_offset,
            on_result=self._parts.on_heartbeat,
        )

    def _node_status(self) -> NodeStatus:
        return NodeStatus(
            self._client,
            self._own_node,
            self._report,
            self._clock,
            self._rng,
            extra={"labels": self._config.labels, "annotations": self._csi.annotations},
            spec=node_object.spec(self._config.provider_id, self._config.pod_cidr),
            interval=self._config.status_interval,
        )

    def _node_api(self, metrics: CollectorRegistry | None) -> NodeApi:
        config = NodeApiConfig(
            certificate=self._config.server_certificate,
            key=self._config.server_key,
            client_authority=self._config.client_authority,
            revoked_groups=self._config.revoked_groups,
            port=self._config.port,
            anonymous=self._config.anonymous,
            traffic=self._parts.traffic,
            observations=self._parts.observations,
            project_logs=self._parts.project_logs,
        )
        tell = self._parts.stop_witness.entered if self._parts.stop_witness else None
        streams = StreamHandlers(StreamRequests(self._pods.pod, self._cache, self._runtime, tell))
        tokens = TokenAccess(self._client, self._config.node_name)
        return self._parts.node_api(
            config, self._logs, streams, self._pods.pods, self._stats, tokens, metrics
        )


def _by_namespace(service: Object) -> list[str]:
    return [meta.namespace(service)]
