"""The strategies of the built-in kinds."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from podling.controlplane.apiserver.strategies import flow_control
from podling.controlplane.apiserver.strategies.admissionregistration import webhooks
from podling.controlplane.apiserver.strategies.admissionregistration.admission_policies import (
    MutatingAdmissionPolicyBindingStrategy,
    MutatingAdmissionPolicyStrategy,
    ValidatingAdmissionPolicyBindingStrategy,
    ValidatingAdmissionPolicyStrategy,
)
from podling.controlplane.apiserver.strategies.apiextensions.api_services import APIServiceStrategy
from podling.controlplane.apiserver.strategies.apiextensions.custom_resource_definitions import (
    CustomResourceDefinitionStrategy,
)
from podling.controlplane.apiserver.strategies.apiextensions.storage_migrations import (
    StorageVersionMigrationStrategy,
)
from podling.controlplane.apiserver.strategies.apps.daemon_sets import DaemonSetStrategy
from podling.controlplane.apiserver.strategies.apps.disruption_budgets import (
    PodDisruptionBudgetStrategy,
)
from podling.controlplane.apiserver.strategies.apps.replication_controllers import (
    ReplicationControllerStrategy,
)
from podling.controlplane.apiserver.strategies.apps.stateful_sets import StatefulSetStrategy
from podling.controlplane.apiserver.strategies.apps.templates import (
    ControllerRevisionStrategy,
    PodTemplateStrategy,
)
from podling.controlplane.apiserver.strategies.apps.workloads import (
    DeploymentStrategy,
    ReplicaSetStrategy,
)
from podling.controlplane.apiserver.strategies.autoscaling.autoscalers import (
    HorizontalPodAutoscalerStrategy,
)
from podling.controlplane.apiserver.strategies.batch.cron_jobs import CronJobStrategy
from podling.controlplane.apiserver.strategies.batch.jobs import JobStrategy
from podling.controlplane.apiserver.strategies.certificates.certificate_requests import (
    CertificateSigningRequestStrategy,
)
from podling.controlplane.apiserver.strategies.certificates.pod_certificate_requests import (
    PodCertificateRequestStrategy,
)
from podling.controlplane.apiserver.strategies.certificates.trust_bundles import (
    ClusterTrustBundleStrategy,
)
from podling.controlplane.apiserver.strategies.core.classes import (
    PriorityClassStrategy,
    RuntimeClassStrategy,
)
from podling.controlplane.apiserver.strategies.core.cluster import (
    LeaseStrategy,
    NamespaceStrategy,
    NodeStrategy,
)
from podling.controlplane.apiserver.strategies.core.configuration import (
    ConfigMapStrategy,
    SecretStrategy,
    ServiceAccountStrategy,
)
from podling.controlplane.apiserver.strategies.core.events import EventStrategy
from podling.controlplane.apiserver.strategies.core.quotas import (
    LimitRangeStrategy,
    ResourceQuotaStrategy,
)
from podling.controlplane.apiserver.strategies.dynamic_resources import device_claims, devices
from podling.controlplane.apiserver.strategies.networking import (
    ingresses,
    network_policies,
    service_networks,
)
from podling.controlplane.apiserver.strategies.networking.endpoint_slices import (
    EndpointSliceStrategy,
)
from podling.controlplane.apiserver.strategies.networking.endpoints import EndpointsStrategy
from podling.controlplane.apiserver.strategies.networking.services import ServiceStrategy
from podling.controlplane.apiserver.strategies.pod.pods import PodStrategy
from podling.controlplane.apiserver.strategies.rbac import RoleBindingStrategy, RoleStrategy
from podling.controlplane.apiserver.strategies.storage import csi, storage_classes
from podling.controlplane.apiserver.strategies.storage.persistent_volume_claims import (
    PersistentVolumeClaimStrategy,
)
from podling.controlplane.apiserver.strategies.storage.persistent_volumes import (
    PersistentVolumeStrategy,
)
from podling.controlplane.apiserver.strategies.strategy import Strategy
from podling.kube import kinds
from podling.kube.kinds import Kind


@dataclass(frozen=True, slots=True)
class StrategyConfig:
    """The cluster settings that affect validation."""

    allow_loopback_endpoints: bool = True
    """Whether endpoints may be in 127.0.0.0/8. Pods on the default loopback network need that;
    upstream rejects it.
    """


TYPES: Mapping[Kind, Callable[[Kind], Strategy]] = {
    kinds.NAMESPACE: NamespaceStrategy,
    kinds.NODE: NodeStrategy,
    kinds.POD: PodStrategy,
    kinds.SERVICE: ServiceStrategy,
    kinds.REPLICA_SET: ReplicaSetStrategy,
    kinds.DEPLOYMENT: DeploymentStrategy,
    kinds.STATEFUL_SET: StatefulSetStrategy,
    kinds.DAEMON_SET: DaemonSetStrategy,
    kinds.JOB: JobStrategy,
    kinds.CRON_JOB: CronJobStrategy,
    kinds.REPLICATION_CONTROLLER: ReplicationControllerStrategy,
    kinds.CONTROLLER_REVISION: ControllerRevisionStrategy,
    kinds.POD_TEMPLATE: PodTemplateStrategy,
    kinds.HORIZONTAL_POD_AUTOSCALER: HorizontalPodAutoscalerStrategy,
    kinds.POD_DISRUPTION_BUDGET: PodDisruptionBudgetStrategy,
    kinds.RESOURCE_QUOTA: ResourceQuotaStrategy,
    kinds.LIMIT_RANGE: LimitRangeStrategy,
    kinds.PRIORITY_CLASS: PriorityClassStrategy,
    kinds.RUNTIME_CLASS: RuntimeClassStrategy,
    kinds.CUSTOM_RESOURCE_DEFINITION: CustomResourceDefinitionStrategy,
    kinds.CONFIG_MAP: ConfigMapStrategy,
    kinds.SECRET: SecretStrategy,
    kinds.SERVICE_ACCOUNT: ServiceAccountStrategy,
    kinds.EVENT: EventStrategy,
    kinds.LEASE: LeaseStrategy,
    kinds.INGRESS: ingresses.IngressStrategy,
    kinds.INGRESS_CLASS: ingresses.IngressClassStrategy,
    kinds.IP_ADDRESS: service_networks.IPAddressStrategy,
    kinds.NETWORK_POLICY: network_policies.NetworkPolicyStrategy,
    kinds.SERVICE_CIDR: service_networks.ServiceCIDRStrategy,
    kinds.API_SERVICE: APIServiceStrategy,
    kinds.CERTIFICATE_SIGNING_REQUEST: CertificateSigningRequestStrategy,
    kinds.CLUSTER_TRUST_BUNDLE: ClusterTrustBundleStrategy,
    kinds.POD_CERTIFICATE_REQUEST: PodCertificateRequestStrategy,
    kinds.FLOW_SCHEMA: flow_control.FlowSchemaStrategy,
    kinds.PRIORITY_LEVEL_CONFIGURATION: flow_control.PriorityLevelConfigurationStrategy,
    kinds.MUTATING_WEBHOOK_CONFIGURATION: webhooks.MutatingWebhookConfigurationStrategy,
    kinds.VALIDATING_WEBHOOK_CONFIGURATION: webhooks.ValidatingWebhookConfigurationStrategy,
    kinds.MUTATING_ADMISSION_POLICY: MutatingAdmissionPolicyStrategy,
    kinds.MUTATING_ADMISSION_POLICY_BINDING: MutatingAdmissionPolicyBindingStrategy,
    kinds.VALIDATING_ADMISSION_POLICY: ValidatingAdmissionPolicyStrategy,
    kinds.VALIDATING_ADMISSION_POLICY_BINDING: ValidatingAdmissionPolicyBindingStrategy,
    kinds.DEVICE_CLASS: device_claims.DeviceClassStrategy,
    kinds.DEVICE_TAINT_RULE: devices.DeviceTaintRuleStrategy,
    kinds.RESOURCE_CLAIM: device_claims.ResourceClaimStrategy,
    kinds.RESOURCE_CLAIM_TEMPLATE: device_claims.ResourceClaimTemplateStrategy,
    kinds.RESOURCE_SLICE: devices.ResourceSliceStrategy,
    kinds.STORAGE_VERSION_MIGRATION: StorageVersionMigrationStrategy,
    kinds.CSI_DRIVER: csi.CSIDriverStrategy,
    kinds.CSI_NODE: csi.CSINodeStrategy,
    kinds.CSI_STORAGE_CAPACITY: csi.CSIStorageCapacityStrategy,
    kinds.PERSISTENT_VOLUME: PersistentVolumeStrategy,
    kinds.PERSISTENT_VOLUME_CLAIM: PersistentVolumeClaimStrategy,
    kinds.STORAGE_CLASS: storage_classes.StorageClassStrategy,
    kinds.VOLUME_ATTACHMENT: csi.VolumeAttachmentStrategy,
    kinds.VOLUME_ATTRIBUTES_CLASS: storage_classes.VolumeAttributesClassStrategy,
    kinds.ROLE: RoleStrategy,
    kinds.CLUSTER_ROLE: RoleStrategy,
    kinds.ROLE_BINDING: RoleBindingStrategy,
    kinds.CLUSTER_ROLE_BINDING: RoleBindingStrategy,
}
"""The strategy classes that need no configuration, by kind."""


def build_strategies(config: StrategyConfig) -> Mapping[Kind, Strategy]:
    """The strategy of every kind that is stored."""
    loopback = config.allow_loopback_endpoints
    return {kind: make(kind) for kind, make in TYPES.items()} | {
        kinds.ENDPOINTS: EndpointsStrategy(kinds.ENDPOINTS, allow_loopback=loopback),
        kinds.ENDPOINT_SLICE: EndpointSliceStrategy(kinds.ENDPOINT_SLICE, allow_loopback=loopback),
    }


STRATEGIES = build_strategies(StrategyConfig())
