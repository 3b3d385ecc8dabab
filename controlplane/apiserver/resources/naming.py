"""The short names, categories and storage prefixes of the built-in kinds.

Sources: `kubectl api-resources`; kube-apiserver's default storage factory for the odd prefixes.
"""

SHORT_NAMES = {
    "v1 ComponentStatus": ("cs",),
    "v1 ConfigMap": ("cm",),
    "v1 Endpoints": ("ep",),
    "v1 Event": ("ev",),
    "v1 LimitRange": ("limits",),
    "v1 Namespace": ("ns",),
    "v1 Node": ("no",),
    "v1 PersistentVolume": ("pv",),
    "v1 PersistentVolumeClaim": ("pvc",),
    "v1 Pod": ("po",),
    "v1 ReplicationController": ("rc",),
    "v1 ResourceQuota": ("quota",),
    "v1 Service": ("svc",),
    "v1 ServiceAccount": ("sa",),
    "apiextensions.k8s.io/v1 CustomResourceDefinition": ("crd", "crds"),
    "apps/v1 DaemonSet": ("ds",),
    "apps/v1 Deployment": ("deploy",),
    "apps/v1 ReplicaSet": ("rs",),
    "apps/v1 StatefulSet": ("sts",),
    "autoscaling/v1 HorizontalPodAutoscaler": ("hpa",),
    "autoscaling/v2 HorizontalPodAutoscaler": ("hpa",),
    "batch/v1 CronJob": ("cj",),
    "certificates.k8s.io/v1 CertificateSigningRequest": ("csr",),
    "events.k8s.io/v1 Event": ("ev",),
    "networking.k8s.io/v1 IPAddress": ("ip",),
    "networking.k8s.io/v1 Ingress": ("ing",),
    "networking.k8s.io/v1 NetworkPolicy": ("netpol",),
    "policy/v1 PodDisruptionBudget": ("pdb",),
    "scheduling.k8s.io/v1 PriorityClass": ("pc",),
    "storage.k8s.io/v1 StorageClass": ("sc",),
    "storage.k8s.io/v1 VolumeAttributesClass": ("vac",),
}

CATEGORIES = {
    "v1 Pod": ("all",),
    "v1 ReplicationController": ("all",),
    "v1 Service": ("all",),
    "apiextensions.k8s.io/v1 CustomResourceDefinition": ("api-extensions",),
    "apiregistration.k8s.io/v1 APIService": ("api-extensions",),
    "admissionregistration.k8s.io/v1 MutatingAdmissionPolicy": ("api-extensions",),
    "admissionregistration.k8s.io/v1 MutatingAdmissionPolicyBinding": ("api-extensions",),
    "admissionregistration.k8s.io/v1 MutatingWebhookConfiguration": ("api-extensions",),
    "admissionregistration.k8s.io/v1 ValidatingAdmissionPolicy": ("api-extensions",),
    "admissionregistration.k8s.io/v1 ValidatingAdmissionPolicyBinding": ("api-extensions",),
    "admissionregistration.k8s.io/v1 ValidatingWebhookConfiguration": ("api-extensions",),
    "apps/v1 DaemonSet": ("all",),
    "apps/v1 Deployment": ("all",),
    "apps/v1 ReplicaSet": ("all",),
    "apps/v1 StatefulSet": ("all",),
    "autoscaling/v1 HorizontalPodAutoscaler": ("all",),
    "autoscaling/v2 HorizontalPodAutoscaler": ("all",),
    "batch/v1 CronJob": ("all",),
    "batch/v1 Job": ("all",),
}

STORAGE_PREFIXES = {
    "v1 Endpoints": "services/endpoints",
    "v1 Node": "minions",
    "v1 ReplicationController": "controllers",
    "v1 Service": "services/specs",
    "apiextensions.k8s.io/v1 CustomResourceDefinition": (
        "apiextensions.k8s.io/customresourcedefinitions"
    ),
    "apiregistration.k8s.io/v1 APIService": "apiregistration.k8s.io/apiservices",
    "networking.k8s.io/v1 Ingress": "ingress",
}
"""The storage prefixes that differ from the kind's plural."""
