"""The controller manager, which builds the controllers and runs them while this process leads.

    elector = LeaderElector(client, election, manager.lead, wall_clock=clock)

Standbys keep their caches warm (`start` requests the informers that most controllers read), so that
a new leader can act immediately. Each term starts with new controllers, so no expectation or other
state carries over from an earlier term.
"""

import asyncio
import logging
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, replace
from functools import partial
from ipaddress import IPv4Network
from pathlib import Path
from typing import Protocol, runtime_checkable

from podling.aiokit import clock_jumps
from podling.aiokit.components import Component
from podling.controlplane.controllers import selection
from podling.controlplane.controllers.apps.daemonset import DaemonSetController
from podling.controlplane.controllers.apps.deployment import DeploymentController
from podling.controlplane.controllers.apps.disruption import DisruptionController
from podling.controlplane.controllers.apps.replicaset import ReplicaSetController
from podling.controlplane.controllers.apps.statefulset import StatefulSetController
from podling.controlplane.controllers.autoscaling.autoscaler import (
    HorizontalPodAutoscalerController,
)
from podling.controlplane.controllers.autoscaling.autoscaler_replicas import AutoscalerConfig
from podling.controlplane.controllers.batch.cronjob import CronJobController
from podling.controlplane.controllers.batch.job import JobController
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.devices.claim_release import ClaimReleaseController
from podling.controlplane.controllers.devices.pod_claims import PodClaimsController
from podling.controlplane.controllers.fencing import LivenessCheck, unmanaged
from podling.controlplane.controllers.housekeeping.garbage import GarbageCollector
from podling.controlplane.controllers.housekeeping.namespace import NamespaceController
from podling.controlplane.controllers.housekeeping.namespace_contents import (
    NamespaceContentsController,
)
from podling.controlplane.controllers.housekeeping.pod_gc import PodGcController
from podling.controlplane.controllers.housekeeping.pod_gc_finished import FinishedPodsController
from podling.controlplane.controllers.housekeeping.resourcequota import ResourceQuotaController
from podling.controlplane.controllers.housekeeping.storage_migration import (
    StorageMigrationController,
)
from podling.controlplane.controllers.identity.certificate_authority import CertificateAuthority
from podling.controlplane.controllers.identity.certificates import CertificatesController
from podling.controlplane.controllers.identity.cluster_info import ClusterInfoController
from podling.controlplane.controllers.identity.cluster_role_aggregation import (
    ClusterRoleAggregationController,
)
from podling.controlplane.controllers.identity.token_secrets import TokenSecretsController
from podling.controlplane.controllers.nodes.cloud_nodes import CloudNodeController
from podling.controlplane.controllers.nodes.cloud_provider import CloudProvider
from podling.controlplane.controllers.nodes.first_kubelet import AfterFirstKubelet
from podling.controlplane.controllers.nodes.node_autoscaler import (
    NodeAutoscaler,
    NodeAutoscalerConfig,
)
from podling.controlplane.controllers.nodes.node_ipam import NodeIpamController, Range
from podling.controlplane.controllers.nodes.node_lifecycle import NodeLifecycleController
from podling.controlplane.controllers.nodes.taint_eviction import TaintEvictionController
from podling.controlplane.controllers.pod_disruption import StaleDisruptionController
from podling.controlplane.controllers.served_kinds import PERIOD, ServedKinds
from podling.controlplane.controllers.services.endpoints_mirroring import (
    EndpointsMirroringController,
)
from podling.controlplane.controllers.services.endpoints_objects import EndpointsController
from podling.controlplane.controllers.services.endpointslice import EndpointSliceController
from podling.controlplane.controllers.services.load_balancers import LoadBalancerController
from podling.controlplane.controllers.services.service_cidrs import ServiceCidrController
from podling.controlplane.controllers.storage.ephemeral_volumes import EphemeralVolumeController
from podling.controlplane.controllers.storage.first_driver import AttachDetachOnDemand
from podling.controlplane.controllers.storage.in_use_protection import (
    PROTECTED,
    InUseProtectionController,
)
from podling.controlplane.controllers.storage.volume_binding import ClaimBindingController
from podling.controlplane.controllers.storage.volume_folders import VolumeFolders
from podling.controlplane.controllers.storage.volume_provisioner import (
    VolumeDeleter,
    VolumeProvisioner,
)
from podling.controlplane.controllers.storage.volume_reclaim import VolumeReclaimController
from podling.controlplane.controllers.storage.volume_resizer import VolumeResizer
from podling.kube import kinds
from podling.kube.objects.service_cidrs import Routed

log = logging.getLogger(__name__)

#: The builders of controllers, each with its name in `selection.NAMES` without `-controller`.
#: A disabled one is not built, because its informers and indexes would follow every write.
Named = Iterator[tuple[str, Callable[[], Component]]]


@runtime_checkable
class WallTimed(Protocol):
    """A controller that waits for wall times, such as schedules, deadlines and TTLs."""

    def clock_jumped(self) -> None:
        """Recompute all waits after the wall clock has jumped."""


@dataclass(frozen=True, slots=True)
class ControllerConfig:
    """The controllers' settings, named after kube-controller-manager's flags. Times are in
    seconds.
    """

    cluster_cidr: str
    """The CIDR from which nodes' pod CIDRs are allocated, such as `127.7.64.0/18`."""
    controllers: str = selection.ALL
    """The selection of controllers to run; see `selection.enabled`."""
    node_cidr_mask_size: int = 24
    """The prefix length of one node's pod CIDR."""
    load_balancer_pool: str = ""
    """The CIDR from which LoadBalancer Services get their addresses. If empty, they get none."""
    routed_service_blocks: Routed = ()
    """The addresses within which a ServiceCIDR can be Ready. If empty, every one can."""
    node_monitor_grace_period: float = 50.0
    """Time that a node may go without a heartbeat before it counts as unreachable."""
    local_path: bool = field(default=False, kw_only=True)
    """Whether the claims of kind's provisioner, rancher.io/local-path, get volumes."""
    partitions: bool = False
    """Whether eviction pauses while most nodes are unhealthy, as it does upstream."""
    liveness: LivenessCheck = field(default=unmanaged, kw_only=True)
    remove_lost_pods: bool = field(default=True, kw_only=True)
    """Whether the pods of an unreachable node are removed where that is safe."""
    root_ca: str = ""
    """The PEM certificate that every namespace gets in `kube-root-ca.crt`; empty for none."""
    service_account_key: bytes = b""
    """The API servers' PEM key, used to sign the tokens in Secrets. If empty, none are issued."""
    signing_key: bytes = b""
    """The PEM key of `root_ca`, which signs approved certificates. If empty, nothing is signed."""
    api_server: str = ""
    """The API server's URL for `kube-public/cluster-info`. If empty, that is not published."""
    missing_node_quarantine: float = 40.0
    """Time for which the pods of a deleted node are kept."""
    pod_gc_period: float = field(default=0.0, kw_only=True)
    """Time for which a deleted pod without a node may stay Pending."""
    namespace_deletion_delay: float = field(default=0.0, kw_only=True)
    """Time between the deletion of a namespace and that of its contents."""
    terminated_pod_gc_threshold: int = 12_500
    """Number of finished pods to keep; 0 keeps all."""
    pod_failure_backoff: float = 10.0
    """Time before a Job replaces its first failed pod. It doubles with each further failure."""
    autoscaler: AutoscalerConfig = field(default_factory=AutoscalerConfig)
    volume_directory: Path | None = None
    """The directory for the volumes of Podling's own drivers. If None, none are provisioned."""
    max_endpoints_per_slice: int = 100
    node_autoscaler: NodeAutoscalerConfig | None = None
    """The node autoscaler's settings; None turns it off."""
    discovery_period: float = PERIOD
    concurrent_syncs: int = 5
    """Number of keys that each controller reconciles concurrently."""
    leaves_test_nodes: bool = field(default=False, kw_only=True)
    """Whether Nodes get no pod CIDR until a kubelet has registered, whichever controllers run."""
    clock_check_period: float = clock_jumps.INTERVAL
    """Time between checks for a jump of the wall clock."""
    job_sync_batch_period: float = 0.0
    """Time for which the changes of a Job's pods are gathered before the Job reacts."""
    disabled_gates: frozenset[str] = frozenset()
    """See `ControllerContext`."""


class ControllerManager:
    """The controller manager: `start` warms the caches, and `lead` runs the controllers."""

    name = "controllers"

    def __init__(
        self,
        config: ControllerConfig,
        context: ControllerContext,
        provider: CloudProvider | None = None,
        folders: VolumeFolders | None = None,
        others: Callable[[], Iterable[Component]] = tuple,
    ) -> None:
        """`provider` is the cloud provider; without one, nodes are not managed as instances.

        `folders` manages volume directories if they are not all below `config.volume_directory`.
        `others` builds further controllers for each term, which run unless all are disabled.
        """
        self._others = others
        self._folders = folders
        self._config = config
        self._provider = provider
        self._context = replace(context, disabled_gates=config.disabled_gates)
        self._enabled = selection.enabled(config.controllers)
        # Fail at startup if the range cannot be divided, instead of when the first leader is
        # elected.
        self._range = Range(config.cluster_cidr, config.node_cidr_mask_size)
        self._served = ServedKinds(context, kinds.STORED, config.discovery_period)

    async def start(self) -> None:
        """Request the informers and return immediately. The informer factory is started by its
        owner.
        """
        self._build()
        self._context.time.activity.roles[self.name] = False
        await self._served.start()

    async def stop(self) -> None:
        """Stop discovering kinds. The controllers stop with `lead`, and the informers with their
        factory.
        """
        await self._served.stop()

    async def lead(self) -> None:
        """Run the controllers as the leader, until cancelled."""
        controllers = self._build()
        timed = [each for each in controllers if isinstance(each, WallTimed)]

        def jumped() -> None:
            for controller in timed:
                controller.clock_jumped()

        period = self._config.clock_check_period
        controllers.insert(0, clock_jumps.ClockJumps(self._context.time.real, jumped, period))
        # Secrets cannot be listed while their key or its KMS plugin is away.
        await self._context.informers.wait_synced(skip=(kinds.SECRET,))
        started: list[Component] = []
        roles = self._context.time.activity.roles
        try:
            for controller in controllers:
                started.append(controller)
                await controller.start()
            roles[self.name] = True
            await asyncio.get_running_loop().create_future()
        finally:
            roles[self.name] = False
            for controller in reversed(started):
                await controller.stop()

    def _build(self) -> list[Component]:
        """Return the enabled controllers in start order, with those that others wait for first.

        Each records Events under the name of its upstream counterpart.
        """
        areas = (
            self._identity,
            self._nodes,
            self._workloads,
            self._services,
            self._storage,
            self._housekeeping,
        )
        # This controller cannot be disabled, because no node becomes Ready without a pod CIDR. If
        # no other controller is enabled it waits for a real node, so it leaves a test's Nodes
        # alone.
        ipam = NodeIpamController(self._context.named("cidrAllocator"), self._range)
        at_once = self._enabled and not self._config.leaves_test_nodes
        found: list[Component] = [ipam if at_once else AfterFirstKubelet(self._context, ipam)]
        if self._provider and (config := self._config.node_autoscaler):
            found.append(NodeAutoscaler(self._context, config, self._provider))
        for area in areas:
            builders = area(self._context, self._config.concurrent_syncs)
            found += [build() for name, build in builders if f"{name}-controller" in self._enabled]
        return [*found, *(self._others() if self._enabled else ())]

    def _identity(self, context: ControllerContext, workers: int) -> Named:
        config, root_ca = self._config, self._config.root_ca
        yield "serviceaccount", partial(NamespaceContentsController, context, workers, root_ca)
        yield "clusterrole-aggregation", partial(ClusterRoleAggregationController, context)
        if key := config.service_account_key:
            yield "serviceaccount-token", partial(TokenSecretsController, context, key, root_ca)
        if config.signing_key:
            authority = CertificateAuthority(root_ca.encode(), config.signing_key)
            yield (
                "certificatesigningrequest-signing",
                partial(CertificatesController, context, authority),
            )
        if config.api_server:
            yield (
                "bootstrap-signer",
                partial(ClusterInfoController, context, config.api_server, root_ca),
            )

    def _nodes(self, context: ControllerContext, workers: int) -> Named:
        grace, partitions = self._config.node_monitor_grace_period, self._config.partitions
        lifecycle = context.named("node-controller")
        eviction = context.named("taint-eviction-controller")
        monitor = partial(NodeLifecycleController, lifecycle, workers, grace, partitions=partitions)
        yield "node-lifecycle", monitor
        liveness, remove = self._config.liveness, self._config.remove_lost_pods
        yield (
            "taint-eviction",
            partial(TaintEvictionController, eviction, workers, liveness, remove_lost=remove),
        )
        if self._provider is not None:
            yield "cloud-node", partial(CloudNodeController, context, self._provider)

    def _workloads(self, context: ControllerContext, workers: int) -> Named:
        config, named = self._config, context.named
        yield "replicaset", partial(ReplicaSetController, named("replicaset-controller"), workers)
        replication, kind = named("replication-controller"), kinds.REPLICATION_CONTROLLER
        yield "replicationcontroller", partial(ReplicaSetController, replication, workers, kind)
        yield "deployment", partial(DeploymentController, named("deployment-controller"), workers)
        yield "daemonset", partial(DaemonSetController, named("daemonset-controller"), workers)
        yield (
            "statefulset",
            partial(StatefulSetController, named("statefulset-controller"), workers),
        )
        delays = config.pod_failure_backoff, config.job_sync_batch_period
        yield "job", partial(JobController, named("job-controller"), workers, *delays)
        yield "cronjob", partial(CronJobController, named("cronjob-controller"), workers)
        yield (
            "disruption",
            partial(DisruptionController, named("controllermanager"), workers, self._served),
        )
        yield "disruption", partial(StaleDisruptionController, context)
        autoscaler = partial(
            HorizontalPodAutoscalerController,
            named("horizontal-pod-autoscaler"),
            workers,
            self._served,
            config.autoscaler,
        )
        yield "horizontal-pod-autoscaler", autoscaler
        yield "resourceclaim", partial(PodClaimsController, named("resource_claim"), workers)
        yield "resourceclaim", partial(ClaimReleaseController, context, workers)

    def _services(self, context: ControllerContext, workers: int) -> Named:
        size, named = self._config.max_endpoints_per_slice, context.named
        slices = named("endpoint-slice-controller")
        mirroring = named("endpoint-slice-mirroring-controller")
        yield "endpointslice", partial(EndpointSliceController, slices, workers, size)
        yield "endpoints", partial(EndpointsController, context, workers)
        yield "endpointslice-mirroring", partial(EndpointsMirroringController, mirroring, workers)
        yield (
            "service-cidr",
            partial(ServiceCidrController, context, self._config.routed_service_blocks),
        )
        if self._config.load_balancer_pool:
            pool = IPv4Network(self._config.load_balancer_pool)
            yield "service-lb", partial(LoadBalancerController, named("service-controller"), pool)

    def _storage(self, context: ControllerContext, workers: int) -> Named:
        binder, named = "persistentvolume-binder", context.named
        for kind in PROTECTED:
            protection = partial(InUseProtectionController, context, kind, workers)
            yield f"{kind.kind.lower()}-protection", protection
        yield binder, partial(ClaimBindingController, named("persistentvolume-controller"), workers)
        yield (
            binder,
            partial(VolumeReclaimController, named("persistentvolume-controller"), workers),
        )
        yield "persistentvolume-expander", partial(VolumeResizer, named("volume_expand"), workers)
        attacher = partial(AttachDetachOnDemand, named("attachdetach-controller"))
        yield "persistentvolume-attach-detach", attacher
        yield (
            "ephemeral-volume",
            partial(EphemeralVolumeController, named("ephemeral_volume"), workers),
        )
        if self._config.volume_directory is not None:
            folders = self._folders or VolumeFolders(self._config.volume_directory)
            provisioner = partial(VolumeProvisioner, local_path=self._config.local_path)
            yield binder, partial(provisioner, context, workers, folders)
            yield binder, partial(VolumeDeleter, context, workers, folders)

    def _housekeeping(self, context: ControllerContext, workers: int) -> Named:
        config, pod_gc = self._config, "pod-garbage-collector"
        quarantine = config.missing_node_quarantine
        period = config.pod_gc_period
        yield (
            pod_gc,
            partial(PodGcController, context, workers, quarantine, config.liveness, period),
        )
        yield pod_gc, partial(FinishedPodsController, context, config.terminated_pod_gc_threshold)
        yield "storage-version-migrator", partial(StorageMigrationController, context)
        # These controllers start informers for every served kind and wait until they have synced.
        yield "resourcequota", partial(ResourceQuotaController, context, workers, self._served)
        delay = config.namespace_deletion_delay
        yield "namespace", partial(NamespaceController, context, workers, self._served, delay)
        collector = context.named("garbage-collector-controller")
        yield "garbage-collector", partial(GarbageCollector, collector, workers, self._served)
