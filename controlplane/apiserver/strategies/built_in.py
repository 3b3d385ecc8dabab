"""The strategies of the built-in kinds. Each area is imported when it is first needed."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import cast

from podling.controlplane.apiserver.strategies.networking import endpoint_slices, endpoints
from podling.controlplane.apiserver.strategies.strategy import Strategy
from podling.kube import kinds
from podling.kube.kinds import Kind

_Types = Mapping[Kind, Callable[[Kind], Strategy]]
_SECOND_VERSIONS = ("autoscaling/v1", "events.k8s.io/v1")


@dataclass(frozen=True, slots=True)
class StrategyConfig:
    """The cluster settings that affect validation."""

    allow_loopback_endpoints: bool = True
    """Whether endpoints may be in 127.0.0.0/8. Pods on the default loopback network need that;
    upstream rejects it.
    """


def _at_start() -> _Types:
    from podling.controlplane.apiserver.strategies import flow_control, rbac
    from podling.controlplane.apiserver.strategies.apiextensions import api_services
    from podling.controlplane.apiserver.strategies.core import (
        classes,
        cluster,
        configuration,
        events,
        quotas,
    )
    from podling.controlplane.apiserver.strategies.networking import service_networks, services

    return {
        kinds.NAMESPACE: cluster.NamespaceStrategy,
        kinds.NODE: cluster.NodeStrategy,
        kinds.SERVICE: services.ServiceStrategy,
        kinds.RESOURCE_QUOTA: quotas.ResourceQuotaStrategy,
        kinds.LIMIT_RANGE: quotas.LimitRangeStrategy,
        kinds.PRIORITY_CLASS: classes.PriorityClassStrategy,
        kinds.RUNTIME_CLASS: classes.RuntimeClassStrategy,
        kinds.CONFIG_MAP: configuration.ConfigMapStrategy,
        kinds.SECRET: configuration.SecretStrategy,
        kinds.SERVICE_ACCOUNT: configuration.ServiceAccountStrategy,
        kinds.EVENT: events.EventStrategy,
        kinds.LEASE: cluster.LeaseStrategy,
        kinds.IP_ADDRESS: service_networks.IPAddressStrategy,
        kinds.SERVICE_CIDR: service_networks.ServiceCIDRStrategy,
        kinds.API_SERVICE: api_services.APIServiceStrategy,
        kinds.FLOW_SCHEMA: flow_control.FlowSchemaStrategy,
        kinds.PRIORITY_LEVEL_CONFIGURATION: flow_control.PriorityLevelConfigurationStrategy,
        kinds.ROLE: rbac.RoleStrategy,
        kinds.CLUSTER_ROLE: rbac.RoleStrategy,
        kinds.ROLE_BINDING: rbac.RoleBindingStrategy,
        kinds.CLUSTER_ROLE_BINDING: rbac.RoleBindingStrategy,
    }


def _workloads() -> _Types:
    from podling.controlplane.apiserver.strategies.apps import (
        daemon_sets,
        disruption_budgets,
        replication_controllers,
        stateful_sets,
        templates,
        workloads,
    )
    from podling.controlplane.apiserver.strategies.autoscaling import autoscalers
    from podling.controlplane.apiserver.strategies.batch import cron_jobs, jobs
    from podling.controlplane.apiserver.strategies.pod import pods

    return {
        kinds.POD: pods.PodStrategy,
        kinds.REPLICA_SET: workloads.ReplicaSetStrategy,
        kinds.DEPLOYMENT: workloads.DeploymentStrategy,
        kinds.STATEFUL_SET: stateful_sets.StatefulSetStrategy,
        kinds.DAEMON_SET: daemon_sets.DaemonSetStrategy,
        kinds.JOB: jobs.JobStrategy,
        kinds.CRON_JOB: cron_jobs.CronJobStrategy,
        kinds.REPLICATION_CONTROLLER: replication_controllers.ReplicationControllerStrategy,
        kinds.CONTROLLER_REVISION: templates.ControllerRevisionStrategy,
        kinds.POD_TEMPLATE: templates.PodTemplateStrategy,
        kinds.HORIZONTAL_POD_AUTOSCALER: autoscalers.HorizontalPodAutoscalerStrategy,
        kinds.POD_DISRUPTION_BUDGET: disruption_budgets.PodDisruptionBudgetStrategy,
    }


def _extensions() -> _Types:
    from podling.controlplane.apiserver.strategies.apiextensions import (
        custom_resource_definitions as definitions,
    )
    from podling.controlplane.apiserver.strategies.apiextensions import (
        storage_migrations,
    )

    return {
        kinds.CUSTOM_RESOURCE_DEFINITION: definitions.CustomResourceDefinitionStrategy,
        kinds.STORAGE_VERSION_MIGRATION: storage_migrations.StorageVersionMigrationStrategy,
    }


def _networking() -> _Types:
    from podling.controlplane.apiserver.strategies.networking import ingresses, network_policies

    return {
        kinds.INGRESS: ingresses.IngressStrategy,
        kinds.INGRESS_CLASS: ingresses.IngressClassStrategy,
        kinds.NETWORK_POLICY: network_policies.NetworkPolicyStrategy,
    }


def _certificates() -> _Types:
    from podling.controlplane.apiserver.strategies.certificates import (
        certificate_requests,
        pod_certificate_requests,
        trust_bundles,
    )

    return {
        kinds.CERTIFICATE_SIGNING_REQUEST: certificate_requests.CertificateSigningRequestStrategy,
        kinds.CLUSTER_TRUST_BUNDLE: trust_bundles.ClusterTrustBundleStrategy,
        kinds.POD_CERTIFICATE_REQUEST: pod_certificate_requests.PodCertificateRequestStrategy,
    }


def _admission() -> _Types:
    from podling.controlplane.apiserver.strategies.admissionregistration import (
        admission_policies as policies,
    )
    from podling.controlplane.apiserver.strategies.admissionregistration import (
        webhooks,
    )

    return {
        kinds.MUTATING_WEBHOOK_CONFIGURATION: webhooks.MutatingWebhookConfigurationStrategy,
        kinds.VALIDATING_WEBHOOK_CONFIGURATION: webhooks.ValidatingWebhookConfigurationStrategy,
        kinds.MUTATING_ADMISSION_POLICY: policies.MutatingAdmissionPolicyStrategy,
        kinds.MUTATING_ADMISSION_POLICY_BINDING: policies.MutatingAdmissionPolicyBindingStrategy,
        kinds.VALIDATING_ADMISSION_POLICY: policies.ValidatingAdmissionPolicyStrategy,
        kinds.VALIDATING_ADMISSION_POLICY_BINDING: (
            policies.ValidatingAdmissionPolicyBindingStrategy
        ),
    }


def _devices() -> _Types:
    from podling.controlplane.apiserver.strategies.dynamic_resources import device_claims, devices

    return {
        kinds.DEVICE_CLASS: device_claims.DeviceClassStrategy,
        kinds.DEVICE_TAINT_RULE: devices.DeviceTaintRuleStrategy,
        kinds.RESOURCE_CLAIM: device_claims.ResourceClaimStrategy,
        kinds.RESOURCE_CLAIM_TEMPLATE: device_claims.ResourceClaimTemplateStrategy,
        kinds.RESOURCE_SLICE: devices.ResourceSliceStrategy,
    }


def _storage() -> _Types:
    from podling.controlplane.apiserver.strategies.storage import (
        csi,
        persistent_volume_claims,
        persistent_volumes,
        storage_classes,
    )

    return {
        kinds.CSI_DRIVER: csi.CSIDriverStrategy,
        kinds.CSI_NODE: csi.CSINodeStrategy,
        kinds.CSI_STORAGE_CAPACITY: csi.CSIStorageCapacityStrategy,
        kinds.PERSISTENT_VOLUME: persistent_volumes.PersistentVolumeStrategy,
        kinds.PERSISTENT_VOLUME_CLAIM: persistent_volume_claims.PersistentVolumeClaimStrategy,
        kinds.STORAGE_CLASS: storage_classes.StorageClassStrategy,
        kinds.VOLUME_ATTACHMENT: csi.VolumeAttachmentStrategy,
        kinds.VOLUME_ATTRIBUTES_CLASS: storage_classes.VolumeAttributesClassStrategy,
    }


_AREAS = (
    _at_start,
    _networking,
    _extensions,
    _storage,
    _workloads,
    _admission,
    _certificates,
    _devices,
)
"""They are searched, and so imported, in about the order in which clusters need them."""


class _Deferred:
    """Stands for a strategy, and keeps each of its attributes, so that later uses cost nothing."""

    def __init__(self, kind: Kind) -> None:
        self.kind = kind

    @cached_property
    def _strategy(self) -> Strategy:
        return next(types[self.kind] for area in _AREAS if self.kind in (types := area()))(
            self.kind
        )

    def __getattr__(self, name: str) -> object:
        value = getattr(self._strategy, name)
        setattr(self, name, value)
        return value


def import_all() -> None:
    """Import every area now, as a process should before it forks."""
    for area in _AREAS:
        area()


def build_strategies(config: StrategyConfig) -> Mapping[Kind, Strategy]:
    """The strategy of every kind that is stored."""
    loopback = config.allow_loopback_endpoints
    stored = (kind for kind in kinds.STORED if kind.api_version not in _SECOND_VERSIONS)
    return {kind: cast(Strategy, _Deferred(kind)) for kind in stored} | {
        kinds.ENDPOINTS: endpoints.EndpointsStrategy(kinds.ENDPOINTS, allow_loopback=loopback),
        kinds.ENDPOINT_SLICE: endpoint_slices.EndpointSliceStrategy(
            kinds.ENDPOINT_SLICE, allow_loopback=loopback
        ),
    }


STRATEGIES = build_strategies(StrategyConfig())
