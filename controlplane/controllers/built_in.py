"""Builds the controllers that can be turned off. A server that runs none does not import them."""

from collections.abc import Callable, Iterator
from functools import partial
from ipaddress import IPv4Network

from podling.aiokit.concurrency.components import Component
from podling.controlplane.controllers.apps.abandoned_releases import AbandonedReleasesController
from podling.controlplane.controllers.apps.completed_services import CompletedServicesController
from podling.controlplane.controllers.apps.daemonset import DaemonSetController
from podling.controlplane.controllers.apps.deployment import DeploymentController
from podling.controlplane.controllers.apps.disruption import DisruptionController
from podling.controlplane.controllers.apps.replicaset import ReplicaSetController
from podling.controlplane.controllers.apps.statefulset import StatefulSetController
from podling.controlplane.controllers.autoscaling.autoscaler import (
    HorizontalPodAutoscalerController,
)
from podling.controlplane.controllers.batch.cronjob import CronJobController
from podling.controlplane.controllers.batch.job import JobController
from podling.controlplane.controllers.config import ControllerConfig
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.devices.claim_release import ClaimReleaseController
from podling.controlplane.controllers.devices.pod_claims import PodClaimsController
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
from podling.controlplane.controllers.nodes.node_lifecycle import NodeLifecycleController
from podling.controlplane.controllers.nodes.taint_eviction import TaintEvictionController
from podling.controlplane.controllers.nodes.write_trials import WriteTrials
from podling.controlplane.controllers.pod_disruption import StaleDisruptionController
from podling.controlplane.controllers.served_kinds import ServedKinds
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
from podling.controlplane.controllers.storage.volume_deleter import VolumeDeleter
from podling.controlplane.controllers.storage.volume_folders import VolumeFolders
from podling.controlplane.controllers.storage.volume_provisioner import VolumeProvisioner
from podling.controlplane.controllers.storage.volume_reclaim import VolumeReclaimController
from podling.controlplane.controllers.storage.volume_resizer import VolumeResizer
from podling.kube import kinds

#: The builders of controllers, each with its name in `selection.NAMES` without `-controller`.
#: A disabled one is not built, because its informers and indexes would follow every write.
Named = Iterator[tuple[str, Callable[[], Component]]]


class Builders:
    """Each controller records Events under the name of its upstream counterpart."""

    def __init__(
        self,
        config: ControllerConfig,
        served: ServedKinds,
        provider: CloudProvider | None,
        folders: VolumeFolders | None,
    ) -> None:
        self._config = config
        self._served = served
        self._provider = provider
        self._folders = folders

    def all(self, context: ControllerContext) -> Named:
        """Yield them in start order, with those that others wait for first."""
        for area in (
            self._identity,
            self._nodes,
            self._workloads,
            self._services,
            self._storage,
            self._housekeeping,
        ):
            yield from area(context, self._config.concurrent_syncs)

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
        trials = partial(WriteTrials, self._config.trial_write, grace)
        monitor = partial(
            NodeLifecycleController, lifecycle, workers, grace, trials(), partitions=partitions
        )
        yield "node-lifecycle", monitor
        liveness, remove = self._config.liveness, self._config.remove_lost_pods
        yield (
            "taint-eviction",
            partial(
                TaintEvictionController, eviction, workers, liveness, trials(), remove_lost=remove
            ),
        )
        if self._provider is not None:
            yield "cloud-node", partial(CloudNodeController, context, self._provider)

    def _workloads(self, context: ControllerContext, workers: int) -> Named:
        config, named = self._config, context.named
        yield "replicaset", partial(ReplicaSetController, named("replicaset-controller"), workers)
        replication, kind = named("replication-controller"), kinds.REPLICATION_CONTROLLER
        yield "replicationcontroller", partial(ReplicaSetController, replication, workers, kind)
        yield "deployment", partial(DeploymentController, named("deployment-controller"), workers)
        yield "deployment", partial(AbandonedReleasesController, named("deployment-controller"))
        yield "deployment", partial(CompletedServicesController, context)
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
        if copies := self._config.copies:
            from podling.controlplane.controllers.storage.copies import controller, sweeper

            yield binder, partial(controller.VolumeCopyController, named("volume-copies"), copies)
            yield binder, partial(sweeper.VolumeSweeper, context, copies)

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
