"""Checks the feature gates and the `runtimeConfig` of a kind configuration. Pure."""

import re

from podling.kube import version_table, versions
from podling.tools.kind.plan import Plan, boolean, text

GRADUATED = """
    APISelfSubjectReview BlockVolume BoundServiceAccountTokenVolume ConfigurableFSGroupPolicy
    CronJobControllerV2 CronJobTimeZone CSIBlockVolume CSIDriverRegistry CSIInlineVolume
    CSIMigration CSINodeInfo CSIServiceAccountToken CSIStorageCapacity CSIVolumeFSGroupPolicy
    DaemonSetUpdateSurge DefaultPodTopologySpread DryRun EndpointSlice EndpointSliceNodeName
    EndpointSliceProxying EndpointSliceTerminatingCondition EphemeralContainers EvenPodsSpread
    ExpandCSIVolumes ExpandedDNSConfig ExpandInUsePersistentVolumes ExpandPersistentVolumes
    GenericEphemeralVolume GRPCContainerProbe ImmutableEphemeralVolumes IndexedJob
    IngressClassNamespacedParams InPlacePodVerticalScalingAllocatedStatus
    IPv6DualStack JobMutableNodeSchedulingDirectives
    JobTrackingWithFinalizers LegacyServiceAccountTokenNoAutoGeneration MixedProtocolLBService
    NamespaceDefaultLabelName NetworkPolicyEndPort NonPreemptingPriority OpenAPIV3
    PodAffinityNamespaceSelector PodOverhead PodSecurity ProbeTerminationGracePeriod
    ProxyTerminatingEndpoints RemoveSelfLink RuntimeClass ServiceAccountIssuerDiscovery
    ServiceAppProtocol ServiceInternalTrafficPolicy ServiceLBNodePortControl
    ServiceLoadBalancerClass StartupProbe StatefulSetMinReadySeconds SuspendJob TokenRequest
    TokenRequestProjection TTLAfterFinished VolumePVCDataSource VolumeSnapshotDataSource
"""
"""The gates of older files whose features are always on in every version that Podling serves."""
TUNING = """
    APIResponseCompression APIServerTracing BtreeWatchCache ConcurrentWatchObjectDecode
    ConsistentListFromCache ContextualLogging EventedPLEG KubeletCgroupDriverFromCRI
    KubeletInUserNamespace KubeletTracing ListFromCacheSnapshot LoggingAlphaOptions
    LoggingBetaOptions NFTablesProxyMode OpportunisticBatching SchedulerAsyncAPICalls
    SchedulerAsyncPreemption SchedulerQueueingHints WatchListClient
"""
"""The gates that change how a component works, but not what it does."""


def apply(plan: Plan) -> None:
    minor = versions.parse(plan.settings.get("kubernetes_version", "")).minor
    for gate, value in plan.gates.items():
        is_on = boolean(value, f"the feature gate {gate}")
        setting = f"{gate}={text(is_on)}"
        if not (reason := version_table.refusal(minor, gate, is_on)):
            plan.add("feature_gates", setting)
        elif gate in TUNING.split():
            plan.tuning.append(f"featureGates.{gate}")
        elif is_on and gate in GRADUATED.split():
            plan.warnings.append(f"the gate {gate} is not needed: its feature is always on")
        else:
            plan.refuse(f"the feature gate {setting}", reason)
    for api, value in plan.apis.items():
        _api(plan, api, is_on=boolean(value or "true", f"runtimeConfig {api}"))


def _api(plan: Plan, api: str, *, is_on: bool) -> None:
    """A resource without a stable version also needs its gate, which `apply` refuses. So turning an
    API on only adds other versions of resources that Podling serves.
    """
    is_unstable = bool(re.search(r"/(v\d+)?(alpha|beta)", api))
    if not is_on and not is_unstable:
        plan.refuse(f"runtimeConfig: {api}=false", "stable APIs cannot be turned off")
    elif is_on and (is_unstable or api == "api/all"):
        plan.warnings.append(
            f"runtimeConfig {api}: only stable versions are served, so requests for alpha and "
            "beta versions fail with 404"
        )
