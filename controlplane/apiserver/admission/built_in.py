"""The admission plugins, in the order of kube-apiserver's `AllOrderedPlugins`.

ResourceQuota is last, as upstream. It has no row, because it does not run in the chain: it writes
the object and its quota usage in one transaction.
"""

from collections.abc import Callable, Collection
from dataclasses import dataclass
from random import Random

from podling.aiokit.timing.clock import WallClock
from podling.controlplane.apiserver.access_control import AccessControl
from podling.controlplane.apiserver.admission.chain import AdmissionChain, AdmissionPlugin
from podling.controlplane.apiserver.admission.dynamic.mutating_policies import (
    MutatingAdmissionPolicy,
)
from podling.controlplane.apiserver.admission.dynamic.parameter_access import ParameterAccess
from podling.controlplane.apiserver.admission.dynamic.parts import Parts
from podling.controlplane.apiserver.admission.dynamic.validating_policies import (
    ValidatingAdmissionPolicy,
)
from podling.controlplane.apiserver.admission.dynamic.webhooks import (
    MutatingAdmissionWebhook,
    ValidatingAdmissionWebhook,
)
from podling.controlplane.apiserver.admission.listers import Existing
from podling.controlplane.apiserver.admission.plugins.always_pull_images import AlwaysPullImages
from podling.controlplane.apiserver.admission.plugins.certificate_approval import (
    CertificateApproval,
)
from podling.controlplane.apiserver.admission.plugins.certificate_signing import CertificateSigning
from podling.controlplane.apiserver.admission.plugins.certificate_subject_restriction import (
    CertificateSubjectRestriction,
)
from podling.controlplane.apiserver.admission.plugins.cluster_trust_bundle_attest import (
    ClusterTrustBundleAttest,
)
from podling.controlplane.apiserver.admission.plugins.database_passwords import DatabasePasswords
from podling.controlplane.apiserver.admission.plugins.default_ingress_class import (
    DefaultIngressClass,
)
from podling.controlplane.apiserver.admission.plugins.default_storage_class import (
    DefaultStorageClass,
)
from podling.controlplane.apiserver.admission.plugins.default_toleration_seconds import (
    DefaultTolerationSeconds,
)
from podling.controlplane.apiserver.admission.plugins.device_admin_access import DeviceAdminAccess
from podling.controlplane.apiserver.admission.plugins.device_status_access import DeviceStatusAccess
from podling.controlplane.apiserver.admission.plugins.escalation_prevention import (
    EscalationPrevention,
)
from podling.controlplane.apiserver.admission.plugins.limit_ranger import LimitRanger
from podling.controlplane.apiserver.admission.plugins.namespace_lifecycle import NamespaceLifecycle
from podling.controlplane.apiserver.admission.plugins.node_restriction import NodeRestriction
from podling.controlplane.apiserver.admission.plugins.owner_references_permission import (
    OwnerReferencesPermissionEnforcement,
)
from podling.controlplane.apiserver.admission.plugins.persistent_volume_claim_resize import (
    PersistentVolumeClaimResize,
)
from podling.controlplane.apiserver.admission.plugins.pod_resize_validator import PodResizeValidator
from podling.controlplane.apiserver.admission.plugins.pod_security import PodSecurity
from podling.controlplane.apiserver.admission.plugins.pod_topology_labels import PodTopologyLabels
from podling.controlplane.apiserver.admission.plugins.priority import Priority
from podling.controlplane.apiserver.admission.plugins.project_users import (
    ProjectConnections,
    ProjectPods,
    ProjectWrites,
)
from podling.controlplane.apiserver.admission.plugins.resource_quota import ResourceQuota
from podling.controlplane.apiserver.admission.plugins.runtime_class import RuntimeClass
from podling.controlplane.apiserver.admission.plugins.service_account import ServiceAccount
from podling.controlplane.apiserver.admission.plugins.storage_object_in_use_protection import (
    StorageObjectInUseProtection,
)
from podling.controlplane.apiserver.admission.plugins.taint_nodes_by_condition import (
    TaintNodesByCondition,
)
from podling.controlplane.apiserver.admission.plugins.unenforced_policies import UnenforcedPolicies
from podling.controlplane.apiserver.admission.pod_security import policy as pod_security
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.storage.interface import Storage
from podling.controlplane.apiserver.watch_cache.cached_objects import CachedObjects
from podling.controlplane.apiserver.watch_cache.watch_cache import WatchCache
from podling.kube import kinds
from podling.kube.kinds import Kind


@dataclass(frozen=True, slots=True)
class PluginDependencies:
    """The parts and settings of the API server that plugins are built from."""

    cache: WatchCache
    storage: Storage
    catalogue: Catalogue
    access: AccessControl
    clock: WallClock
    rng: Random
    not_ready_seconds: int
    unreachable_seconds: int
    pod_security: pod_security.Config
    dynamic: Parts

    def existing(self, kind: Kind) -> Existing:
        return Existing(self.cache, self.storage, self.catalogue.of(kind))


@dataclass(frozen=True, slots=True)
class Row:
    """The name of a plugin, and how to build it."""

    name: str
    build: Callable[[PluginDependencies], AdmissionPlugin]
    required: bool = False
    """True if the plugin cannot be disabled."""


ORDERED_PLUGINS = (
    Row("NamespaceLifecycle", lambda d: NamespaceLifecycle(d.existing(kinds.NAMESPACE))),
    Row("LimitRanger", lambda d: LimitRanger(d.existing(kinds.LIMIT_RANGE))),
    Row("ServiceAccount", lambda d: ServiceAccount(d.existing(kinds.SERVICE_ACCOUNT), d.rng)),
    Row(
        "NodeRestriction", lambda d: NodeRestriction(d.access, CachedObjects(d.cache, d.catalogue))
    ),
    Row("TaintNodesByCondition", lambda _: TaintNodesByCondition()),
    Row("AlwaysPullImages", lambda _: AlwaysPullImages()),
    Row(
        "PodSecurity",
        lambda d: PodSecurity(
            d.pod_security, d.existing(kinds.NAMESPACE), d.existing(kinds.POD), d.access.catch_up
        ),
    ),
    Row("Priority", lambda d: Priority(d.existing(kinds.PRIORITY_CLASS))),
    Row(
        "DefaultTolerationSeconds",
        lambda d: DefaultTolerationSeconds(d.not_ready_seconds, d.unreachable_seconds),
    ),
    Row("DefaultStorageClass", lambda d: DefaultStorageClass(d.existing(kinds.STORAGE_CLASS))),
    Row("StorageObjectInUseProtection", lambda _: StorageObjectInUseProtection()),
    Row(
        "OwnerReferencesPermissionEnforcement",
        lambda d: OwnerReferencesPermissionEnforcement(d.access, d.catalogue),
    ),
    Row(
        "PersistentVolumeClaimResize",
        lambda d: PersistentVolumeClaimResize(d.existing(kinds.STORAGE_CLASS)),
    ),
    Row("RuntimeClass", lambda d: RuntimeClass(d.existing(kinds.RUNTIME_CLASS))),
    Row("CertificateApproval", lambda d: CertificateApproval(d.access), required=True),
    Row("CertificateSigning", lambda d: CertificateSigning(d.access), required=True),
    Row("ClusterTrustBundleAttest", lambda d: ClusterTrustBundleAttest(d.access), required=True),
    Row("CertificateSubjectRestriction", lambda _: CertificateSubjectRestriction(), required=True),
    Row("DefaultIngressClass", lambda d: DefaultIngressClass(d.existing(kinds.INGRESS_CLASS))),
    Row("PodTopologyLabels", lambda d: PodTopologyLabels(d.existing(kinds.NODE))),
    Row("PodResizeValidator", lambda d: PodResizeValidator(d.existing(kinds.NODE))),
    # Upstream makes these four checks outside of admission.
    Row("EscalationPrevention", lambda d: EscalationPrevention(d.access), required=True),
    Row(
        "DeviceAdminAccess", lambda d: DeviceAdminAccess(d.existing(kinds.NAMESPACE)), required=True
    ),
    Row("DeviceStatusAccess", lambda d: DeviceStatusAccess(d.access)),
    Row("ParameterAccess", lambda d: ParameterAccess(d.access, d.dynamic), required=True),
    # Upstream accepts a NetworkPolicy in silence, even if nothing enforces it.
    Row("UnenforcedPolicies", lambda d: UnenforcedPolicies(d.existing(kinds.NODE)), required=True),
    # Upstream has no users of projects.
    Row("ProjectWrites", lambda d: ProjectWrites(d.existing, d.access.catch_up), required=True),
    Row("ProjectPods", lambda d: ProjectPods(d.existing, d.access.catch_up), required=True),
    Row(
        "ProjectConnections",
        lambda d: ProjectConnections(d.existing, d.access.catch_up),
        required=True,
    ),
    Row(
        "DatabasePasswords",
        lambda d: DatabasePasswords(d.existing(kinds.PERSISTENT_VOLUME_CLAIM), d.access.catch_up),
        required=True,
    ),
    Row("MutatingAdmissionPolicy", lambda d: MutatingAdmissionPolicy(d.dynamic)),
    Row("MutatingAdmissionWebhook", lambda d: MutatingAdmissionWebhook(d.dynamic)),
    Row("ValidatingAdmissionPolicy", lambda d: ValidatingAdmissionPolicy(d.dynamic)),
    Row("ValidatingAdmissionWebhook", lambda d: ValidatingAdmissionWebhook(d.dynamic)),
)
QUOTA = "ResourceQuota"
PLUGINS = frozenset({QUOTA, *(row.name for row in ORDERED_PLUGINS if not row.required)})
"""The plugins that can be turned off. `configuration` repeats them for the command line."""


def chain(dependencies: PluginDependencies, disabled: Collection[str]) -> AdmissionChain:
    rows = [row for row in ORDERED_PLUGINS if row.required or row.name not in disabled]
    return AdmissionChain([row.build(dependencies) for row in rows])


def quota(dependencies: PluginDependencies, disabled: Collection[str]) -> ResourceQuota:
    quotas = dependencies.catalogue.of(kinds.RESOURCE_QUOTA)
    cache, storage, clock = dependencies.cache, dependencies.storage, dependencies.clock
    return ResourceQuota(cache, storage, quotas, clock, enabled=QUOTA not in disabled)
