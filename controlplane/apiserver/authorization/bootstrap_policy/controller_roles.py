"""What each control loop may do, by the name of its service account in `kube-system`.

The ClusterRole is called `system:controller:NAME`, and so is its binding.
"""

from collections.abc import Mapping, Sequence

from podling.controlplane.apiserver.authorization.bootstrap_policy.rules import (
    CHANGE,
    CORE,
    READ,
    RECORD_EVENTS,
    allow,
)
from podling.kube.objects.meta import Object

PREFIX = "system:controller:"

_SIGNERS = (
    "kubernetes.io/kube-apiserver-client kubernetes.io/kube-apiserver-client-kubelet "
    "kubernetes.io/kubelet-serving kubernetes.io/legacy-unknown"
)

_WORKLOADS: Mapping[str, Sequence[Object]] = {
    "cronjob-controller": [
        allow(f"{READ} update", "batch", "cronjobs"),
        allow(f"create delete patch update {READ}", "batch", "jobs"),
        allow("update", "batch", "cronjobs/status"),
        allow("update", "batch", "cronjobs/finalizers"),
        allow("delete list watch", CORE, "pods"),
        RECORD_EVENTS,
    ],
    "daemon-set-controller": [
        allow(READ, "apps extensions", "daemonsets"),
        allow("update", "apps extensions", "daemonsets/status"),
        allow("update", "apps extensions", "daemonsets/finalizers"),
        allow("list watch", CORE, "nodes"),
        allow("create delete list patch watch", CORE, "pods"),
        allow("create", CORE, "pods/binding"),
        allow(f"create delete patch update {READ}", "apps", "controllerrevisions"),
        RECORD_EVENTS,
    ],
    "deployment-controller": [
        allow(f"{READ} update", "apps extensions", "deployments"),
        allow("update", "apps extensions", "deployments/status"),
        allow("update", "apps extensions", "deployments/finalizers"),
        allow(f"create delete patch update {READ}", "apps extensions", "replicasets"),
        allow(f"{READ} update", CORE, "pods"),
        RECORD_EVENTS,
    ],
    "disruption-controller": [
        allow(READ, "apps extensions", "deployments"),
        allow(READ, "apps extensions", "replicasets"),
        allow(READ, CORE, "replicationcontrollers"),
        allow(READ, "policy", "poddisruptionbudgets"),
        allow(READ, "apps", "statefulsets"),
        allow("update", "policy", "poddisruptionbudgets/status"),
        allow(CHANGE, CORE, "pods/status"),
        allow("get", "*", "*/scale"),
        RECORD_EVENTS,
    ],
    "horizontal-pod-autoscaler": [
        allow(READ, "autoscaling", "horizontalpodautoscalers"),
        allow("update", "autoscaling", "horizontalpodautoscalers/status"),
        allow("get update", "*", "*/scale"),
        allow("list watch", CORE, "pods"),
        allow("list watch", "metrics.k8s.io", "pods"),
        allow(READ, "custom.metrics.k8s.io", "*"),
        allow(READ, "external.metrics.k8s.io", "*"),
        RECORD_EVENTS,
    ],
    "job-controller": [
        allow(f"{READ} {CHANGE}", "batch", "jobs"),
        allow("update", "batch", "jobs/status"),
        allow("update", "batch", "jobs/finalizers"),
        allow("create delete list patch watch", CORE, "pods"),
        RECORD_EVENTS,
    ],
    "pod-garbage-collector": [
        allow("delete list watch", CORE, "pods"),
        allow(READ, CORE, "nodes"),
        allow("patch", CORE, "pods/status"),
    ],
    "replicaset-controller": [
        allow(f"{READ} update", "apps extensions", "replicasets"),
        allow("update", "apps extensions", "replicasets/status"),
        allow("update", "apps extensions", "replicasets/finalizers"),
        allow("create delete list patch watch", CORE, "pods"),
        RECORD_EVENTS,
    ],
    "replication-controller": [
        allow(f"{READ} update", CORE, "replicationcontrollers"),
        allow("update", CORE, "replicationcontrollers/status"),
        allow("update", CORE, "replicationcontrollers/finalizers"),
        allow("create delete list patch watch", CORE, "pods"),
        RECORD_EVENTS,
    ],
    "statefulset-controller": [
        allow("list watch", CORE, "pods"),
        allow(READ, "apps", "statefulsets"),
        allow("update", "apps", "statefulsets/status"),
        allow("update", "apps", "statefulsets/finalizers"),
        allow("create delete get patch update", CORE, "pods"),
        allow(f"create delete patch update {READ}", "apps", "controllerrevisions"),
        allow(f"create {READ}", CORE, "persistentvolumeclaims"),
        allow("delete update", CORE, "persistentvolumeclaims"),
        allow("update", CORE, "pods/finalizers"),
        RECORD_EVENTS,
    ],
    "ttl-after-finished-controller": [
        allow(f"delete {READ}", "batch", "jobs"),
        RECORD_EVENTS,
    ],
}

_NETWORK: Mapping[str, Sequence[Object]] = {
    "endpoint-controller": [
        allow(READ, CORE, "pods services"),
        allow(f"create delete update {READ}", CORE, "endpoints"),
        allow("create", CORE, "endpoints/restricted"),
        RECORD_EVENTS,
    ],
    "endpointslice-controller": [
        allow(READ, CORE, "nodes pods services"),
        # A slice blocks the deletion of its Service, which takes the right to its finalizers.
        allow("update", CORE, "services/finalizers"),
        allow(f"create delete update {READ}", "discovery.k8s.io", "endpointslices"),
        RECORD_EVENTS,
    ],
    "endpointslicemirroring-controller": [
        allow(READ, CORE, "endpoints services"),
        allow("update", CORE, "services/finalizers"),
        allow("update", CORE, "endpoints/finalizers"),
        allow(f"create delete update {READ}", "discovery.k8s.io", "endpointslices"),
        RECORD_EVENTS,
    ],
    "route-controller": [
        allow("list watch", CORE, "nodes"),
        allow("patch", CORE, "nodes/status"),
        RECORD_EVENTS,
    ],
    "service-cidrs-controller": [
        allow(f"{READ} {CHANGE}", "networking.k8s.io", "servicecidrs"),
        allow(CHANGE, "networking.k8s.io", "servicecidrs/finalizers"),
        allow(CHANGE, "networking.k8s.io", "servicecidrs/status"),
        allow(READ, "networking.k8s.io", "ipaddresses"),
        RECORD_EVENTS,
    ],
    "service-controller": [
        allow(READ, CORE, "services"),
        allow(CHANGE, CORE, "services/status"),
        allow("list watch", CORE, "nodes"),
        RECORD_EVENTS,
    ],
}

_STORAGE: Mapping[str, Sequence[Object]] = {
    "attachdetach-controller": [
        allow("list watch", CORE, "persistentvolumeclaims persistentvolumes"),
        allow(READ, CORE, "nodes"),
        allow(CHANGE, CORE, "nodes/status"),
        allow("list watch", CORE, "pods"),
        RECORD_EVENTS,
        allow(f"create delete {READ}", "storage.k8s.io", "volumeattachments"),
        allow(READ, "storage.k8s.io", "csidrivers"),
        allow(READ, "storage.k8s.io", "csinodes"),
    ],
    "ephemeral-volume-controller": [
        allow(READ, CORE, "pods"),
        allow("update", CORE, "pods/finalizers"),
        allow(f"create {READ}", CORE, "persistentvolumeclaims"),
        RECORD_EVENTS,
    ],
    "expand-controller": [
        allow(f"{READ} {CHANGE}", CORE, "persistentvolumes"),
        allow(CHANGE, CORE, "persistentvolumeclaims/status"),
        allow(READ, CORE, "persistentvolumeclaims"),
        RECORD_EVENTS,
    ],
    "persistent-volume-binder": [
        allow(f"create delete update {READ}", CORE, "persistentvolumes"),
        allow("update", CORE, "persistentvolumes/status"),
        allow(f"{READ} update", CORE, "persistentvolumeclaims"),
        allow("update", CORE, "persistentvolumeclaims/status"),
        allow(f"create delete {READ}", CORE, "pods"),
        allow(READ, "storage.k8s.io", "storageclasses"),
        allow("list watch", CORE, "nodes"),
        RECORD_EVENTS,
        allow("watch", CORE, "events"),
    ],
    "pv-protection-controller": [
        allow(f"{READ} update", CORE, "persistentvolumes"),
        RECORD_EVENTS,
    ],
    "pvc-protection-controller": [
        allow(f"{READ} update", CORE, "persistentvolumeclaims"),
        allow("update", CORE, "persistentvolumeclaims/status"),
        allow(READ, CORE, "pods"),
        RECORD_EVENTS,
    ],
    "selinux-warning-controller": [
        RECORD_EVENTS,
        allow(READ, CORE, "persistentvolumes"),
        allow(READ, CORE, "persistentvolumeclaims"),
        allow(READ, CORE, "pods"),
        allow(READ, "storage.k8s.io", "csidrivers"),
    ],
    "volumeattributesclass-protection-controller": [
        allow(READ, CORE, "persistentvolumeclaims"),
        allow(READ, CORE, "persistentvolumes"),
        allow(f"{READ} update", "storage.k8s.io", "volumeattributesclasses"),
        RECORD_EVENTS,
    ],
}

_DEVICES: Mapping[str, Sequence[Object]] = {
    "device-taint-eviction-controller": [
        allow(f"delete {READ}", CORE, "pods"),
        allow(CHANGE, CORE, "pods/status"),
        allow(READ, "resource.k8s.io", "resourceclaims"),
        allow(READ, "resource.k8s.io", "resourceslices"),
        allow(READ, "resource.k8s.io", "deviceclasses"),
        RECORD_EVENTS,
        allow(CHANGE, "resource.k8s.io", "devicetaintrules/status"),
        allow(READ, "resource.k8s.io", "devicetaintrules"),
    ],
    "resource-claim-controller": [
        allow(READ, CORE, "pods"),
        allow("update", CORE, "pods/finalizers"),
        allow(f"create delete {READ}", "resource.k8s.io", "resourceclaims"),
        allow(CHANGE, "resource.k8s.io", "resourceclaims resourceclaims/status"),
        allow(CHANGE, CORE, "pods/status"),
        RECORD_EVENTS,
        allow(CHANGE, "resource.k8s.io", "resourceclaims/binding"),
    ],
}

_CLUSTER: Mapping[str, Sequence[Object]] = {
    "certificate-controller": [
        allow(f"delete {READ}", "certificates.k8s.io", "certificatesigningrequests"),
        allow(
            "update",
            "certificates.k8s.io",
            "certificatesigningrequests/approval certificatesigningrequests/status",
        ),
        allow(
            "approve",
            "certificates.k8s.io",
            "signers",
            "kubernetes.io/kube-apiserver-client-kubelet",
        ),
        allow("sign", "certificates.k8s.io", "signers", _SIGNERS),
        allow("create", "authorization.k8s.io", "subjectaccessreviews"),
        RECORD_EVENTS,
    ],
    "clusterrole-aggregation-controller": [
        # It writes into ClusterRoles whatever others were allowed to write into theirs.
        allow(f"escalate {READ} {CHANGE}", "rbac.authorization.k8s.io", "clusterroles"),
    ],
    "generic-garbage-collector": [
        allow(f"delete {READ} {CHANGE}", "*", "*"),
        RECORD_EVENTS,
    ],
    "kube-apiserver-serving-clustertrustbundle-publisher": [
        allow("attest", "certificates.k8s.io", "signers", "kubernetes.io/kube-apiserver-serving"),
        allow("create delete list update watch", "certificates.k8s.io", "clustertrustbundles"),
        RECORD_EVENTS,
    ],
    "legacy-service-account-token-cleaner": [
        allow("get", CORE, "configmaps", "kube-apiserver-legacy-service-account-token-tracking"),
        allow("delete patch", CORE, "secrets"),
    ],
    "namespace-controller": [
        allow(f"delete {READ}", CORE, "namespaces"),
        allow("update", CORE, "namespaces/finalize namespaces/status"),
        allow(f"delete deletecollection {READ}", "*", "*"),
    ],
    "node-controller": [
        allow(f"delete {READ} {CHANGE}", CORE, "nodes"),
        allow(CHANGE, CORE, "nodes/status"),
        allow(CHANGE, CORE, "pods/status"),
        allow(f"delete {READ}", CORE, "pods"),
        allow(READ, "coordination.k8s.io", "leases"),
        RECORD_EVENTS,
    ],
    "podcertificaterequestcleaner": [
        allow(f"delete {READ}", "certificates.k8s.io", "podcertificaterequests"),
    ],
    "resourcequota-controller": [
        allow("list watch", "*", "*"),
        allow("update", CORE, "resourcequotas/status"),
        RECORD_EVENTS,
    ],
    "root-ca-cert-publisher": [
        allow("create update", CORE, "configmaps"),
        RECORD_EVENTS,
    ],
    "service-account-controller": [
        allow("create", CORE, "serviceaccounts"),
        RECORD_EVENTS,
    ],
    "storage-version-migrator-controller": [
        allow("list patch", "*", "*"),
        allow("get", "apiextensions.k8s.io", "customresourcedefinitions"),
        allow("patch", "apiextensions.k8s.io", "customresourcedefinitions/status"),
        allow("update", "storagemigration.k8s.io", "storageversionmigrations/status"),
    ],
    "ttl-controller": [
        allow("list patch update watch", CORE, "nodes"),
        RECORD_EVENTS,
    ],
    "validatingadmissionpolicy-status-controller": [
        allow(READ, "admissionregistration.k8s.io", "validatingadmissionpolicies"),
        allow(
            "get patch update",
            "admissionregistration.k8s.io",
            "validatingadmissionpolicies/status",
        ),
        RECORD_EVENTS,
    ],
}

CONTROLLER_ROLES: Mapping[str, Sequence[Object]] = {
    **_WORKLOADS,
    **_NETWORK,
    **_STORAGE,
    **_DEVICES,
    **_CLUSTER,
}
