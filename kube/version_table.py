"""The table of what earlier versions of Kubernetes lack, and of their feature gates. Pure.

Sources: the types of k8s.io/api at each release, `kube_features.go`, the CEL environment of
k8s.io/apiserver, and the responses of kube-apiserver 1.30 to 1.34. All numbers are minor versions,
and 30 also stands for the earlier ones.
"""

from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass

from podling.kube.cel import withheld

NEVER = 99


@dataclass(frozen=True, slots=True)
class Feature:
    """One row. The lists of names are separated by spaces."""

    name: str
    """A feature gate, or several words for something that has none.

    The API server's `emulation.rules` has the validations that apply without it, by this name.
    """
    added: int
    """The first version that has the gate and knows the fields."""
    on: int
    """The first version in which it is on by default. Until then its fields are dropped."""
    locked: int = NEVER
    """The first version in which it cannot be turned off."""
    _: KW_ONLY
    earliest: int = 0
    """The first version in which Podling can turn it on, if earlier ones have another API."""
    off_in: int = 0
    """A later version that has it off again."""
    package: str = "core.v1"
    """The package of those fields that name none."""
    fields: str = ""
    """As `Type.field`, or as `Type.field=JSON` for one with a default."""
    resources: str = ""
    """Built-in resources and subresources."""
    generation: str = ""
    """A resource whose objects have no `metadata.generation` without it."""
    functions: str = ""
    """CEL functions that new expressions may call. A final dot makes the name a prefix."""
    plugins: str = ""
    """Admission plugins."""

    def is_default(self, minor: int) -> bool:
        return self.on <= minor != self.off_in


NULL_TIMESTAMPS = "omitted creationTimestamp of templates"
POD_STATUS_GATES = "gates in the status of pods"
ENDPOINTS_WARNING = "deprecation of Endpoints"
NOT_DROPPED_UNTIL = {
    "ContainerStatus.stopSignal": 34,
    "DeviceConstraint.distinctAttribute": 34,
    "DeviceRequestAllocationResult.tolerations": 34,
    "DeviceSubRequest.tolerations": 34,
    "ExactDeviceRequest.tolerations": 34,
}
"""The fields that upstream keeps although their gate is off, and the last version known to."""

_DRA = "resource.v1"

FEATURES = (
    # Gates. Podling implements ContainerStopSignals, which 1.37 has off.
    Feature("AuthorizeWithSelectors", 31, 32, 34, package="authorization.v1",
        fields="ResourceAttributes.fieldSelector ResourceAttributes.labelSelector",
        functions="fieldSelector labelSelector", earliest=32),
    Feature("ClusterTrustBundle", 30, 37, earliest=37, resources="clustertrustbundles"),
    Feature("ClusterTrustBundleProjection", 30, 37, earliest=37,
        fields="VolumeProjection.clusterTrustBundle"),
    Feature("ContainerRestartRules", 34, 35,
        fields="Container.restartPolicyRules EphemeralContainer.restartPolicyRules"),
    Feature("ContainerStopSignals", 33, 37,
        fields="Lifecycle.stopSignal ContainerStatus.stopSignal"),
    Feature("CRDObservedGenerationTracking", 35, 36, package="apiextensions.v1",
        fields="CustomResourceDefinitionCondition.observedGeneration "
        "CustomResourceDefinitionStatus.observedGeneration"),
    Feature("CSIServiceAccountTokenSecrets", 35, 35, 36,
        fields="storage.v1.CSIDriverSpec.serviceAccountTokenInSecrets"),
    Feature("CustomResourceFieldSelectors", 30, 31, 32,
        fields="apiextensions.v1.CustomResourceDefinitionVersion.selectableFields"),
    Feature("DeploymentReplicaSetTerminatingReplicas", 33, 35, package="apps.v1",
        fields="DeploymentStatus.terminatingReplicas ReplicaSetStatus.terminatingReplicas"),
    Feature("DRAAdminAccess", 32, 34, 36, earliest=34, package=_DRA,
        fields="ExactDeviceRequest.adminAccess DeviceRequestAllocationResult.adminAccess"),
    Feature("DRAConsumableCapacity", 34, 36, package=_DRA,
        fields="AllocatedDeviceStatus.shareID Device.allowMultipleAllocations "
        "DeviceCapacity.requestPolicy DeviceConstraint.distinctAttribute "
        "DeviceRequestAllocationResult.consumedCapacity DeviceRequestAllocationResult.shareID "
        "DeviceSubRequest.capacity ExactDeviceRequest.capacity"),
    Feature("DRADeviceBindingConditions", 34, 36, package=_DRA,
        fields="AllocationResult.allocationTimestamp Device.bindingConditions "
        "Device.bindingFailureConditions Device.bindsToNode "
        "DeviceRequestAllocationResult.bindingConditions "
        "DeviceRequestAllocationResult.bindingFailureConditions"),
    Feature("DRADeviceTaintRules", 35, 37, earliest=37, resources="devicetaintrules"),
    Feature("DRADeviceTaints", 33, 36, earliest=34, package=_DRA,
        fields="Device.taints DeviceRequestAllocationResult.tolerations "
        "DeviceSubRequest.tolerations ExactDeviceRequest.tolerations"),
    Feature("DRAExtendedResource", 34, 36, 37,
        fields="PodStatus.extendedResourceClaimStatus "
        "resource.v1.DeviceClassSpec.extendedResourceName"),
    Feature("DRAPartitionableDevices", 33, 36, earliest=34, package=_DRA,
        fields="Device.allNodes Device.consumesCounters Device.nodeName Device.nodeSelector "
        "ResourceSliceSpec.perDeviceNodeSelection ResourceSliceSpec.sharedCounters"),
    Feature("DRAPrioritizedList", 33, 34, 37, earliest=34, package=_DRA,
        fields="DeviceRequest.firstAvailable"),
    Feature("DRAResourceClaimDeviceStatus", 32, 33, 37, earliest=33, package=_DRA,
        fields="ResourceClaimStatus.devices"),
    Feature("DynamicResourceAllocation", 30, 34, 35, earliest=34,
        resources="deviceclasses resourceclaims resourceclaimtemplates resourceslices",
        fields="PodSpec.resourceClaims PodStatus.resourceClaimStatuses "
        "ResourceRequirements.claims"),
    Feature("EnvFiles", 34, 35, fields="EnvVarSource.fileKeyRef"),
    Feature("HostnameOverride", 34, 35, 37, fields="PodSpec.hostnameOverride"),
    Feature("HPAConfigurableTolerance", 33, 35, 37,
        fields="autoscaling.v2.HPAScalingRules.tolerance"),
    Feature("HPAGeneration", 37, 37, generation="horizontalpodautoscalers"),
    Feature("HPAScaleToZero", 30, 37),
    Feature("ImageVolume", 31, 35, 36, fields="Volume.image"),
    Feature("InPlacePodLevelResourcesVerticalScaling", 35, 36,
        fields="PodStatus.allocatedResources PodStatus.resources"),
    Feature("InPlacePodVerticalScaling", 30, 33, 35, earliest=32, resources="pods/resize",
        fields="Container.resizePolicy EphemeralContainer.resizePolicy PodStatus.resize "
        "ContainerStatus.allocatedResources ContainerStatus.resources"),
    Feature("JobManagedBy", 30, 32, 35, fields="batch.v1.JobSpec.managedBy"),
    Feature("JobSuccessPolicy", 30, 31, 33, fields="batch.v1.JobSpec.successPolicy"),
    Feature("MatchLabelKeysInPodAffinity", 30, 31, 33,
        fields="PodAffinityTerm.matchLabelKeys PodAffinityTerm.mismatchLabelKeys"),
    Feature("MatchLabelKeysInPodTopologySpreadSelectorMerge", 34, 34),
    Feature("MaxUnavailableStatefulSet", 30, 37,
        fields="apps.v1.RollingUpdateStatefulSetStrategy.maxUnavailable=1"),
    Feature("MultiCIDRServiceAllocator", 30, 33, 34, earliest=33,
        resources="ipaddresses servicecidrs"),
    Feature("MutableCSINodeAllocatableCount", 33, 35, 36, package="storage.v1",
        fields="CSIDriverSpec.nodeAllocatableUpdatePeriodSeconds VolumeError.errorCode"),
    Feature("MutablePodResourcesForSuspendedJobs", 35, 36),
    Feature("MutableSchedulingDirectivesForSuspendedJobs", 35, 36),
    Feature("MutatingAdmissionPolicy", 30, 36, earliest=36,
        resources="mutatingadmissionpolicies mutatingadmissionpolicybindings"),
    Feature("NodeDeclaredFeatures", 35, 36, 37, fields="NodeStatus.declaredFeatures"),
    Feature("PodCertificateRequest", 34, 37, earliest=37, resources="podcertificaterequests",
        fields="VolumeProjection.podCertificate"),
    Feature("PodLevelResources", 32, 34, fields="PodSpec.resources"),
    Feature("PodLevelResourcesFixDefaulting", 37, 37),
    Feature("PodLifecycleSleepActionAllowZero", 32, 33, 34),
    Feature("PodObservedGenerationTracking", 33, 34, 35,
        fields="PodCondition.observedGeneration PodStatus.observedGeneration"),
    Feature("PodTopologyLabelsAdmission", 33, 35, plugins="PodTopologyLabels"),
    Feature("PreferSameTrafficDistribution", 33, 34, 35,
        fields="discovery.v1.EndpointHints.forNodes"),
    Feature("ProcMountType", 30, 33, 36),
    Feature("RecoverVolumeExpansionFailure", 30, 32, 34,
        fields="PersistentVolumeClaimStatus.allocatedResources "
        "PersistentVolumeClaimStatus.allocatedResourceStatuses"),
    Feature("RecursiveReadOnlyMounts", 30, 31, 33,
        fields="ContainerStatus.volumeMounts NodeStatus.runtimeHandlers "
        "VolumeMount.recursiveReadOnly"),
    Feature("RelaxedDNSSearchValidation", 32, 33, 34),
    Feature("RelaxedEnvironmentVariableValidation", 30, 32, 34),
    Feature("RelaxedServiceNameValidation", 34, 36, 37),
    Feature("ResourceHealthStatus", 31, 36, fields="ContainerStatus.allocatedResourcesStatus"),
    Feature("ResourceHealthStatusMessage", 36, 36, fields="ResourceHealth.message"),
    Feature("RestartAllContainersOnContainerExits", 35, 36),
    Feature("SELinuxChangePolicy", 32, 33, 36, fields="PodSecurityContext.seLinuxChangePolicy"),
    Feature("ServiceTrafficDistribution", 30, 31, 33, fields="ServiceSpec.trafficDistribution"),
    Feature("StorageVersionMigrator", 30, 37, earliest=37, resources="storageversionmigrations"),
    Feature("StrictIPCIDRValidation", 33, 36),
    Feature("SupplementalGroupsPolicy", 31, 33, 35,
        fields="ContainerStatus.user NodeStatus.features "
        "PodSecurityContext.supplementalGroupsPolicy"),
    Feature("UserNamespacesSupport", 30, 33, 36, fields="PodSpec.hostUsers"),
    Feature("VolumeAttributesClass", 30, 34, 36, earliest=34, resources="volumeattributesclasses",
        fields="PersistentVolumeClaimSpec.volumeAttributesClassName "
        "PersistentVolumeClaimStatus.currentVolumeAttributesClassName "
        "PersistentVolumeClaimStatus.modifyVolumeStatus "
        "PersistentVolumeSpec.volumeAttributesClassName"),
    Feature("VolumeLimitScaling", 35, 37,
        fields="storage.v1.CSIDriverSpec.preventPodSchedulingIfMissing=false"),
    Feature("WatchList", 30, 32, off_in=33),
    # CEL libraries. A new expression may use one a release after it was added.
    Feature("CEL library for IP addresses and CIDRs", 31, 31,
        functions="ip ip. isIP cidr isCIDR net."),
    Feature("CEL library for formats", 32, 32, functions="format."),
    Feature("CEL fields named by reserved words", 32, 32, functions=withheld.RESERVED_FIELDS),
    Feature("CEL cost of comparing library types", 32, 32, functions=withheld.CHEAP_EQUALITY),
    Feature("CEL cost of an int-or-string", 34, 34, functions=withheld.INT_OR_STRING_LENGTH),
    Feature("CEL comprehensions with two variables", 33, 33, functions=withheld.TWO_VARIABLES),
    Feature("CEL functions for optional lists", 33, 33,
        functions="first last optional.unwrap unwrapOpt"),
    Feature("CEL library for semantic versions", 34, 34, functions="semver isSemver"),
    Feature("CEL extension for lists", 35, 35,
        functions="distinct flatten lists. reverse slice sort @sortByAssociatedKeys"),
    Feature("CEL function includes", 37, 37, functions="includes"),
    # What came without a gate, later than its gate, or behind one that is still off.
    Feature("fields of 1.31", 31, 31,
        fields="NodeRuntimeHandlerFeatures.userNamespaces PodResourceClaim.resourceClaimName "
        "PodResourceClaim.resourceClaimTemplateName ResourceClaim.request "
        "coordination.v1.LeaseSpec.preferredHolder coordination.v1.LeaseSpec.strategy"),
    Feature("fields of 1.32", 32, 32,
        fields="meta.v1.DeleteOptions.ignoreStoreReadErrorWithClusterBreakingPotential"),
    Feature("fields of 1.33", 33, 33, fields="NodeSystemInfo.swap"),
    Feature("generation of pods", 33, 33, generation="pods"),
    Feature("quota scope VolumeAttributesClass", 33, 33),
    Feature(POD_STATUS_GATES, 33, 33),
    Feature(ENDPOINTS_WARNING, 33, 33),
    Feature(NULL_TIMESTAMPS, 34, 34),
    Feature("resizing to a lower memory limit", 34, 34),
    Feature("fields of 1.35", 35, 35, fields="PodCertificateProjection.userAnnotations"),
    Feature("fields of 1.36", 36, 36,
        fields="PodSpec.schedulingGroup PodStatus.nodeAllocatableResourceClaimStatuses "
        "VolumeMountStatus.volumeStatus meta.v1.ListMeta.shardInfo "
        "resource.v1.DeviceAttribute.bools resource.v1.DeviceAttribute.ints "
        "resource.v1.DeviceAttribute.strings resource.v1.DeviceAttribute.versions "
        "storage.v1.CSIDriverSpec.preventPodSchedulingIfMissing"),
    Feature("fields of 1.37", 37, 37, resources="csinodes/status",
        fields="ClusterTrustBundleProjection.user ConfigMapVolumeSource.defaultUser "
        "DownwardAPIVolumeFile.user DownwardAPIVolumeSource.defaultUser EmptyDirVolumeSource.mode "
        "GRPCAction.mode HTTPGetAction.protocol KeyToPath.user NodeSpec.podPreemptionPolicy "
        "NodeSystemInfo.runningInUserNamespace "
        "NodeAllocatableResourceClaimStatus.mapping NodeAllocatableResourceClaimStatus.overhead "
        "PersistentVolumeClaimStatus.healthStatus PodCertificateProjection.user "
        "PodSpec.evictionResponders PodStatus.volumeHealth ProjectedVolumeSource.defaultUser "
        "SecretVolumeSource.defaultUser ServiceAccountTokenProjection.user "
        "VolumeMount.bindMountOptions authentication.v1.TokenRequestSpec.attestations "
        "autoscaling.v2.HorizontalPodAutoscalerCondition.observedGeneration "
        "batch.v1.JobSpec.scheduling storage.v1.CSINode.status"),
    Feature("fields of 1.37 for devices", 37, 37, package=_DRA,
        fields="Device.nodeAllocatableResources DeviceCounterConsumption.compatibilityGroups "
        "DeviceRequestAllocationResult.skipNodeOperations DeviceSubRequest.derivedAttributes "
        "ExactDeviceRequest.derivedAttributes ResourceSliceSpec.partitionTypeAttribute "
        "ResourceSliceSpec.skipNodeOperations"),
)  # fmt: skip

FIXED_GATES = {
    30: """
        AdmissionWebhookMatchConditions AggregatedDiscoveryEndpoint AnyVolumeDataSource
        APIListChunking APIPriorityAndFairness APIResponseCompression APIServerIdentity
        APIServerTracing AppArmor AppArmorFields ComponentSLIs ConsistentHTTPGetHandlers
        ContainerCheckpoint ContextualLogging CPUManager CPUManagerPolicyBetaOptions
        CPUManagerPolicyOptions CRDValidationRatcheting CronJobsScheduledAnnotation
        CSINodeExpandSecret CustomResourceValidationExpressions DevicePluginCDIDevices
        DisableCloudProviders DisableKubeletCloudCredentialProviders EfficientWatchResumption
        ElasticIndexedJob ExecProbeTimeout GracefulNodeShutdown
        GracefulNodeShutdownBasedOnPodPriority HPAContainerMetrics ImageMaximumGCAge
        JobBackoffLimitPerIndex JobPodFailurePolicy JobPodReplacementPolicy JobReadyPods KMSv2
        KMSv2KDF KubeletTracing KubeProxyDrainingTerminatingNodes LegacyServiceAccountTokenCleanUp
        LoadBalancerIPMode LogarithmicScaleDown LoggingBetaOptions
        MatchLabelKeysInPodTopologySpread MemoryManager MinDomainsInPodTopologySpread
        NewVolumeManagerReconstruction NodeInclusionPolicyInPodTopologySpread
        NodeOutOfServiceVolumeDetach NodeSwap OpenAPIEnums PDBUnhealthyPodEvictionPolicy
        PersistentVolumeLastPhaseTransitionTime PodDeletionCost PodDisruptionConditions PodHostIPs
        PodIndexLabel PodLifecycleSleepAction PodReadyToStartContainersCondition
        PodSchedulingReadiness ReadWriteOncePod RemainingItemCount RotateKubeletServerCertificate
        SELinuxMountReadWriteOncePod SeparateTaintEvictionController ServerSideApply
        ServerSideFieldValidation ServiceAccountTokenJTI ServiceAccountTokenNodeBindingValidation
        ServiceAccountTokenPodNodeInfo ServiceNodePortStaticSubrange SidecarContainers
        SizeMemoryBackedVolumes StableLoadBalancerNodeSet StatefulSetAutoDeletePVC
        StatefulSetStartOrdinal StorageVersionHash StructuredAuthenticationConfiguration
        StructuredAuthorizationConfiguration TopologyAwareHints TopologyManagerPolicyBetaOptions
        TopologyManagerPolicyOptions TranslateStreamCloseWebsocketRequests
        UnauthenticatedHTTP2DOSMitigation ValidatingAdmissionPolicy WatchBookmark
        ZeroLimitedNominalConcurrencyShares
    """,
    31: """
        ConsistentListFromCache CSIMigrationPortworx HonorPVReclaimPolicy
        KubeletCgroupDriverFromCRI KubeletSeparateDiskGC NFTablesProxyMode PortForwardWebsockets
        ReloadKubeletServerCertificateFile ResilientWatchCacheInitialization RetryGenerateName
        ServiceAccountTokenNodeBinding
    """,
    32: """
        AnonymousAuthConfigurableEndpoints AuthorizeNodeWithSelectors BtreeWatchCache
        SchedulerQueueingHints StrictCostEnforcementForVAP StrictCostEnforcementForWebhooks
        SystemdWatchdog
    """,
    33: """
        AllowParsingUserUIDFromCertAuth DeclarativeValidation DisableCPUQuotaWithExclusiveCPUs
        InOrderInformers KubeletFineGrainedAuthz OrderedNamespaceDeletion RemoteRequestHeaderUID
        SchedulerAsyncPreemption SchedulerPopFromBackoffQ ServiceAccountNodeAudienceRestriction
        StreamingCollectionEncodingToJSON StreamingCollectionEncodingToProtobuf
    """,
    34: """
        DetectCacheInconsistency DisableAllocatorDualWrite DRASchedulerFilterTimeout
        ExternalServiceAccountTokenSigner KubeletPodResourcesDynamicResources
        KubeletPodResourcesGet KubeletPSI KubeletServiceAccountTokenForCredentialProviders
        ListFromCacheSnapshot PreventStaticPodAPIReferences SizeBasedListCostEstimate
        StructuredAuthenticationConfigurationEgressSelector TokenRequestServiceAccountUIDValidation
    """,
    35: """
        AuthorizePodWebsocketUpgradeCreatePermission ClearingNominatedNodeNameAfterBinding
        InformerResourceVersion KubeletCrashLoopBackOffMax KubeletEnsureSecretPulledImages
        NominatedNodeNameForExpectation OpportunisticBatching WatchListClient
    """,
    36: """
        ComponentStatusz ConstrainedImpersonation CustomCPUCFSQuotaPeriod
        DRAResourceClaimGranularStatusAuthorization InPlacePodVerticalScalingInitContainers
        NodeLogQuery UnknownVersionInteroperabilityProxy WatchCacheInitializationPostStartHook
    """,
    37: """
        AllowUnsafeMalformedObjectDeletion ConcurrentWatchObjectDecode KubeletInUserNamespace
        ManifestBasedAdmissionControlConfig MemoryQoS PersistentVolumeClaimUnusedSinceTime
        SELinuxMount StorageCapacityScoring
    """,
    NEVER: """
        AllAlpha AtomicWriteVolumeUserFields CBORServingAndStorage CompositePodGroup
        CoordinatedLeaderElection CPUManagerPolicyAlphaOptions CrossNamespaceVolumeDataSource
        CSIVolumeHealth DeclarativeValidationTakeover DRADerivedAttributes
        DRADeviceCompatibilityGroups DRAListTypeAttributes DRANodeAllocatableResources
        DRAOptionalNodeOperations DRAPartitionableDevicesType DRAResourcePoolStatus
        DRAWorkloadResourceClaims EmptyDirVolumeMode EventedPLEG EvictionRequestAPI GangScheduling
        GenericWorkload GRPCContainerProbeTLS H2CContainerProbe ImageVolumeWithDigest
        InPlacePodVerticalScalingExclusiveCPUs InPlacePodVerticalScalingExclusiveMemory
        InPlacePodVerticalScalingSchedulerPreemption LocalStorageCapacityIsolationFSQuotaMonitoring
        LoggingAlphaOptions MutablePVNodeAffinity PodAndContainerStatsFromCRI
        PodLogsQuerySplitStreams QOSReserved ReduceDefaultCrashLoopBackOffDecay
        RuntimeClassInImageCriApi SchedulerAsyncAPICalls StatefulSetRecreateStrategy
        StorageVersionAPI TaintTolerationComparisonOperators TopologyAwareWorkloadScheduling
        TopologyManagerPolicyAlphaOptions UserNamespacesHostNetworkSupport
        UserNamespacesPodSecurityStandards VolumeBindMountOptions VolumeCapacityPriority
        WorkloadWithJob
    """,
}
"""The gates that Podling cannot switch, by the first version in which they are on by default."""


def lacking(minor: int, gates: Mapping[str, bool]) -> list[Feature]:
    """Return the features that a version does not have, given the gates that were set."""
    return [each for each in FEATURES if not gates.get(each.name, each.is_default(minor))]


def refusal(minor: int, gate: str, wanted: bool) -> str:
    """Return why a gate cannot have the wanted state in a version, or "" if it can."""
    version = f"Kubernetes 1.{minor}"
    row = next((each for each in FEATURES if each.name == gate), None)
    if row is None:
        on = next((on for on, names in FIXED_GATES.items() if gate in names.split()), None)
        if on is None:
            return "Podling does not know this gate"
        state = f"it is {'off' if wanted else 'on'} in {version}, and Podling cannot switch it"
        return "" if wanted == (on <= minor) else state
    if wanted == row.is_default(minor):
        return ""
    if not wanted:
        return f"it is always on in {version}" if minor >= row.locked else ""
    first = max(row.added, row.earliest)
    why = f", and does not serve its alpha or beta API of 1.{minor}" if minor >= row.added else ""
    return f"Podling can turn it on from Kubernetes 1.{first}{why}" if minor < first else ""
