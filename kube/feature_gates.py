"""The fields behind disabled feature gates, which the API server drops from incoming objects.

These are the gates that kube-apiserver 1.37 has off by default, except for ContainerStopSignals,
which the kubelet implements. Source: the markers `+featureGate` in k8s.io/api, and
`kube_features.go`.
"""

_FILE_OWNERS = (
    "ClusterTrustBundleProjection.user", "ConfigMapVolumeSource.defaultUser",
    "DownwardAPIVolumeFile.user", "DownwardAPIVolumeSource.defaultUser", "KeyToPath.user",
    "PodCertificateProjection.user", "ProjectedVolumeSource.defaultUser",
    "SecretVolumeSource.defaultUser", "ServiceAccountTokenProjection.user",
)  # fmt: skip

_GATES: dict[str, dict[str, tuple[str, ...]]] = {
    "batch.v1": {"WorkloadWithJob": ("JobSpec.scheduling",)},
    "coordination.v1": {
        "CoordinatedLeaderElection": ("LeaseSpec.preferredHolder", "LeaseSpec.strategy"),
    },
    "core.v1": {
        "AtomicWriteVolumeUserFields": _FILE_OWNERS,
        "CSIVolumeHealth": ("PersistentVolumeClaimStatus.healthStatus", "PodStatus.volumeHealth"),
        "DRANodeAllocatableResources": ("PodStatus.nodeAllocatableResourceClaimStatuses",),
        "DynamicKubeletConfig": ("NodeSpec.configSource", "NodeStatus.config"),
        "EmptyDirVolumeMode": ("EmptyDirVolumeSource.mode",),
        "EvictionRequestAPI": ("PodSpec.evictionResponders",),
        "GRPCContainerProbeTLS": ("GRPCAction.mode",),
        "GenericWorkload": ("PodSpec.schedulingGroup",),
        "H2CContainerProbe": ("HTTPGetAction.protocol",),
        "ImageVolumeWithDigest": ("VolumeMountStatus.volumeStatus",),
        "InPlacePodVerticalScalingSchedulerPreemption": ("NodeSpec.podPreemptionPolicy",),
        "VolumeBindMountOptions": ("VolumeMount.bindMountOptions",),
    },
    "resource.v1": {
        "DRADerivedAttributes": (
            "DeviceSubRequest.derivedAttributes", "ExactDeviceRequest.derivedAttributes",
        ),
        "DRADeviceCompatibilityGroups": ("DeviceCounterConsumption.compatibilityGroups",),
        "DRAListTypeAttributes": (
            "DeviceAttribute.bools", "DeviceAttribute.ints", "DeviceAttribute.strings",
            "DeviceAttribute.versions",
        ),
        "DRANodeAllocatableResources": ("Device.nodeAllocatableResources",),
        "DRAOptionalNodeOperations": (
            "DeviceRequestAllocationResult.skipNodeOperations",
            "ResourceSliceSpec.skipNodeOperations",
        ),
        "DRAPartitionableDevicesType": ("ResourceSliceSpec.partitionTypeAttribute",),
    },
}  # fmt: skip


def _by_type() -> dict[str, dict[str, str]]:
    found: dict[str, dict[str, str]] = {}
    for package, gates in _GATES.items():
        for gate, places in gates.items():
            for place in places:
                type_name, field = place.split(".")
                found.setdefault(f"io.k8s.api.{package}.{type_name}", {})[field] = gate
    return found


DISABLED_FIELDS = _by_type()
"""Maps a type name to its gated fields, and each field to the name of its gate."""
