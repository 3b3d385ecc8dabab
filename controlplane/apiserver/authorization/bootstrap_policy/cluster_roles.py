"""The default ClusterRoles for users and components, and their bindings."""

from collections.abc import Mapping, Sequence

from podling.controlplane.apiserver.authorization.bootstrap_policy.rules import (
    CHANGE,
    CORE,
    READ,
    READ_CHANGE,
    READ_WRITE,
    RECORD_EVENTS,
    WRITE,
    allow,
    allow_paths,
)
from podling.kube.objects.meta import Object

AGGREGATED = ("admin", "edit", "view")
"""ClusterRoles that aggregate the rules of all others labeled `aggregate-to-NAME`."""

AGGREGATE_TO: Mapping[str, str] = {
    "edit": "admin",
    "view": "edit",
    "system:aggregate-to-admin": "admin",
    "system:aggregate-to-edit": "edit",
    "system:aggregate-to-view": "view",
    "podling:aggregated-metrics-reader": "view",
}

_HEALTH = "/healthz /livez /readyz"
_VERSION = "/version /version/"

_FOR_PEOPLE: Mapping[str, Sequence[Object]] = {
    "cluster-admin": [allow("*", "*", "*"), allow_paths("*", "*")],
    "system:aggregate-to-admin": [
        allow("create", "authorization.k8s.io", "localsubjectaccessreviews"),
        allow(READ_WRITE, "rbac.authorization.k8s.io", "roles rolebindings"),
    ],
    "system:aggregate-to-edit": [
        # Reading these lets a user impersonate others, which is why `view` has none of them.
        allow(
            READ, CORE,
            "pods/attach pods/exec pods/portforward pods/proxy secrets services/proxy",
        ),
        allow("impersonate", CORE, "serviceaccounts"),
        allow(WRITE, CORE, "pods pods/attach pods/exec pods/portforward pods/proxy"),
        allow("create", CORE, "pods/eviction"),
        allow(
            WRITE, CORE,
            "configmaps persistentvolumeclaims replicationcontrollers replicationcontrollers/scale "
            "secrets serviceaccounts services services/proxy",
        ),
        allow("create", CORE, "serviceaccounts/token"),
        allow(WRITE, "core events.k8s.io", "events"),
        allow(
            WRITE, "apps",
            "daemonsets deployments deployments/rollback deployments/scale replicasets "
            "replicasets/scale statefulsets statefulsets/scale",
        ),
        allow(WRITE, "autoscaling", "horizontalpodautoscalers"),
        allow(WRITE, "batch", "cronjobs jobs"),
        allow(
            WRITE, "extensions",
            "daemonsets deployments deployments/rollback deployments/scale ingresses "
            "networkpolicies replicasets replicasets/scale replicationcontrollers/scale",
        ),
        allow(WRITE, "policy", "poddisruptionbudgets"),
        allow(WRITE, "networking.k8s.io", "ingresses networkpolicies"),
        allow(READ_WRITE, "coordination.k8s.io", "leases"),
        allow(WRITE, "resource.k8s.io", "resourceclaims resourceclaimtemplates"),
    ],
    # Upstream's comes with metrics-server.
    # Not named as metrics-server's role, which its manifest creates.
    "podling:aggregated-metrics-reader": [allow(READ, "metrics.k8s.io", "nodes pods")],
    "system:aggregate-to-view": [
        allow(
            READ, CORE,
            "configmaps endpoints persistentvolumeclaims persistentvolumeclaims/status pods "
            "replicationcontrollers replicationcontrollers/scale serviceaccounts services "
            "services/status",
        ),
        allow(
            READ, CORE,
            "bindings limitranges namespaces/status pods/log pods/status "
            "replicationcontrollers/status resourcequotas resourcequotas/status",
        ),
        # In a RoleBinding this is the one namespace that it is in.
        allow(READ, CORE, "namespaces"),
        allow(READ, "core events.k8s.io", "events"),
        allow(READ, "discovery.k8s.io", "endpointslices"),
        allow(
            READ, "apps",
            "controllerrevisions daemonsets daemonsets/status deployments deployments/scale "
            "deployments/status replicasets replicasets/scale replicasets/status statefulsets "
            "statefulsets/scale statefulsets/status",
        ),
        allow(READ, "autoscaling", "horizontalpodautoscalers horizontalpodautoscalers/status"),
        allow(READ, "batch", "cronjobs cronjobs/status jobs jobs/status"),
        allow(
            READ, "extensions",
            "daemonsets daemonsets/status deployments deployments/scale deployments/status "
            "ingresses ingresses/status networkpolicies replicasets replicasets/scale "
            "replicasets/status replicationcontrollers/scale",
        ),
        allow(READ, "policy", "poddisruptionbudgets poddisruptionbudgets/status"),
        allow(READ, "networking.k8s.io", "ingresses ingresses/status networkpolicies"),
        allow(
            READ, "resource.k8s.io",
            "resourceclaims resourceclaims/status resourceclaimtemplates",
        ),
    ],
    "system:basic-user": [
        allow("create", "authorization.k8s.io", "selfsubjectaccessreviews selfsubjectrulesreviews"),
        allow("create", "authentication.k8s.io", "selfsubjectreviews"),
    ],
    "system:discovery": [
        allow_paths(
            "get", f"{_HEALTH} {_VERSION} /openapi /openapi/* /api /api/* /apis /apis/*"
        ),
    ],
    "system:public-info-viewer": [allow_paths("get", f"{_HEALTH} {_VERSION}")],
    "system:monitoring": [
        allow_paths(
            "get",
            f"{_HEALTH} /healthz/* /livez/* /readyz/* /metrics /metrics/slis /flagz /statusz",
        ),
        allow("get", CORE, "nodes/metrics"),
    ],
    "system:service-account-issuer-discovery": [
        allow_paths(
            "get",
            "/.well-known/openid-configuration /.well-known/openid-configuration/ "
            "/openid/v1/jwks /openid/v1/jwks/",
        ),
    ],
    "system:cluster-trust-bundle-discovery": [
        allow(READ, "certificates.k8s.io", "clustertrustbundles"),
    ],
}  # fmt: skip

_FOR_NODES: Mapping[str, Sequence[Object]] = {
    # What of this concerns single objects, the node authorizer and NodeRestriction confine.
    "system:node": [
        allow("create", "authentication.k8s.io", "tokenreviews"),
        allow("create", "authorization.k8s.io", "localsubjectaccessreviews subjectaccessreviews"),
        allow(READ, CORE, "services"),
        allow(f"create {READ}", CORE, "nodes"),
        allow(CHANGE, CORE, "nodes/status"),
        allow(CHANGE, CORE, "nodes"),
        RECORD_EVENTS,
        allow(READ, CORE, "pods"),
        allow("create delete", CORE, "pods"),
        allow(CHANGE, CORE, "pods/status"),
        allow("create", CORE, "pods/eviction"),
        allow(READ, CORE, "configmaps secrets"),
        allow("get", CORE, "persistentvolumeclaims persistentvolumes"),
        allow("get", CORE, "endpoints"),
        allow(f"create {READ}", "certificates.k8s.io", "certificatesigningrequests"),
        allow("create delete get patch update", "coordination.k8s.io", "leases"),
        allow("get", "storage.k8s.io", "volumeattachments"),
        allow("create", CORE, "serviceaccounts/token"),
        allow("get patch update", CORE, "persistentvolumeclaims/status"),
        allow(READ, "storage.k8s.io", "csidrivers"),
        allow("create delete get patch update", "storage.k8s.io", "csinodes"),
        allow(READ, "node.k8s.io", "runtimeclasses"),
        allow("get", "resource.k8s.io", "resourceclaims"),
        allow("deletecollection", "resource.k8s.io", "resourceslices"),
        allow(READ, "certificates.k8s.io", "clustertrustbundles"),
        allow("get", CORE, "serviceaccounts"),
        allow(f"create {READ}", "certificates.k8s.io", "podcertificaterequests"),
    ],
    "system:node-bootstrapper": [
        allow(f"create {READ}", "certificates.k8s.io", "certificatesigningrequests"),
    ],
    "system:node-problem-detector": [
        allow("get", CORE, "nodes"),
        allow("patch", CORE, "nodes/status"),
        RECORD_EVENTS,
    ],
    # What a node needs to serve routes. It gets their Secrets through a Role in their namespace.
    "podling:traffic-proxy": [
        allow("list watch", CORE, "namespaces"),
        allow("list watch", "networking.k8s.io", "ingressclasses ingresses networkpolicies"),
        allow("list watch", "gateway.networking.k8s.io", "*"),
    ],
    # Nodes are bound to it only while NetworkPolicies or the mesh are in use.
    "podling:pod-directory": [allow("list watch", CORE, "pods")],
    "podling:traffic-controller": [
        allow("create delete", "rbac.authorization.k8s.io", "clusterrolebindings"),
        allow("bind", "rbac.authorization.k8s.io", "clusterroles", "podling:pod-directory"),
        allow(f"{READ} create delete patch update", CORE, "services"),
        allow(READ, CORE, "configmaps secrets"),
        allow("create delete update", CORE, "secrets"),
        allow("patch", "networking.k8s.io", "ingresses"),
        allow("create delete update", "rbac.authorization.k8s.io", "rolebindings roles"),
        allow("create delete patch update", "networking.k8s.io", "ingressclasses"),
        allow("patch update", "networking.k8s.io", "ingresses/status"),
        allow(f"{READ} patch update", "gateway.networking.k8s.io", "*"),
        allow("create", "gateway.networking.k8s.io", "gatewayclasses"),
        allow("update", "certificates.k8s.io", "certificatesigningrequests/approval"),
        allow("update", "certificates.k8s.io", "certificatesigningrequests/status"),
        allow("approve sign", "certificates.k8s.io", "signers", "podling.io/mesh"),
    ],
    "system:node-proxier": [
        allow("list watch", CORE, "endpoints services"),
        allow(READ, CORE, "nodes"),
        RECORD_EVENTS,
        allow("list watch", "networking.k8s.io", "servicecidrs"),
        allow("list watch", "discovery.k8s.io", "endpointslices"),
    ],
    "system:kubelet-api-admin": [
        allow(READ, CORE, "nodes"),
        allow("proxy", CORE, "nodes"),
        allow("*", CORE, "nodes/log nodes/metrics nodes/proxy nodes/stats"),
        allow("*", CORE, "nodes/configz nodes/healthz nodes/pods"),
    ],
}

_FOR_COMPONENTS: Mapping[str, Sequence[Object]] = {
    "system:auth-delegator": [
        allow("create", "authentication.k8s.io", "tokenreviews"),
        allow("create", "authorization.k8s.io", "subjectaccessreviews"),
    ],
    "system:heapster": [
        allow(READ, CORE, "events namespaces nodes pods"),
        allow(READ, "extensions", "deployments"),
    ],
    "system:kube-aggregator": [allow(READ, CORE, "endpoints services")],
    "system:kube-controller-manager": [
        RECORD_EVENTS,
        allow("create", "coordination.k8s.io", "leases"),
        allow("get update", "coordination.k8s.io", "leases", "kube-controller-manager"),
        allow("create", CORE, "secrets serviceaccounts"),
        allow("delete", CORE, "secrets"),
        allow("get", CORE, "configmaps namespaces secrets serviceaccounts"),
        allow("update", CORE, "secrets serviceaccounts"),
        allow("create", "authentication.k8s.io", "tokenreviews"),
        allow("create", "authorization.k8s.io", "subjectaccessreviews"),
        allow("list watch", "*", "*"),
        allow("create", CORE, "serviceaccounts/token"),
    ],
    "system:kube-dns": [allow("list watch", CORE, "endpoints services")],
    "system:kube-scheduler": [
        RECORD_EVENTS,
        allow("create", "coordination.k8s.io", "leases"),
        allow("get list update watch", "coordination.k8s.io", "leases", "kube-scheduler"),
        allow(READ_WRITE, "coordination.k8s.io", "leasecandidates"),
        allow(READ, CORE, "nodes"),
        allow(f"delete {READ}", CORE, "pods"),
        allow("create", CORE, "bindings pods/binding"),
        allow(CHANGE, CORE, "pods/status"),
        allow(READ, CORE, "replicationcontrollers services"),
        allow(READ, "apps extensions", "replicasets"),
        allow(READ, "apps", "statefulsets"),
        allow(READ, "policy", "poddisruptionbudgets"),
        allow(READ, CORE, "persistentvolumeclaims persistentvolumes"),
        allow("create", "authentication.k8s.io", "tokenreviews"),
        allow("create", "authorization.k8s.io", "subjectaccessreviews"),
        allow(READ, "storage.k8s.io", "csinodes"),
        allow(READ, "storage.k8s.io", "volumeattachments"),
        allow(READ, CORE, "namespaces"),
        allow(READ, "storage.k8s.io", "csidrivers"),
        allow(READ, "storage.k8s.io", "csistoragecapacities"),
        allow(READ, "resource.k8s.io", "deviceclasses"),
        allow(READ_CHANGE, "resource.k8s.io", "resourceclaims"),
        allow(READ_CHANGE, "resource.k8s.io", "resourceclaims/status"),
        allow("update", CORE, "pods/finalizers"),
        allow(READ, "resource.k8s.io", "resourceslices"),
        allow("create delete", "resource.k8s.io", "resourceclaims"),
        allow(READ, "resource.k8s.io", "devicetaintrules"),
        allow(CHANGE, "resource.k8s.io", "resourceclaims/binding"),
    ],
    "system:persistent-volume-provisioner": [
        allow(f"create delete {READ}", CORE, "persistentvolumes"),
        allow(f"{READ} update", CORE, "persistentvolumeclaims"),
        allow(READ, "storage.k8s.io", "storageclasses"),
        allow("watch", CORE, "events"),
        RECORD_EVENTS,
    ],
    "system:volume-scheduler": [
        allow(READ_CHANGE, CORE, "persistentvolumes"),
        allow(READ, "storage.k8s.io", "storageclasses"),
        allow(READ_CHANGE, CORE, "persistentvolumeclaims"),
    ],
}


def _may_approve(signer: str) -> Sequence[Object]:
    return [allow("approve", "certificates.k8s.io", "signers", f"kubernetes.io/{signer}")]


_CSR = "system:certificates.k8s.io:certificatesigningrequests"
_FOR_CERTIFICATES: Mapping[str, Sequence[Object]] = {
    f"{_CSR}:nodeclient": [
        allow("create", "certificates.k8s.io", "certificatesigningrequests/nodeclient"),
    ],
    f"{_CSR}:selfnodeclient": [
        allow("create", "certificates.k8s.io", "certificatesigningrequests/selfnodeclient"),
    ],
    **{
        f"system:certificates.k8s.io:{signer}-approver": _may_approve(signer)
        for signer in (
            "kube-apiserver-client",
            "kube-apiserver-client-kubelet",
            "kubelet-serving",
            "legacy-unknown",
        )
    },
}

CLUSTER_ROLES: Mapping[str, Sequence[Object]] = {
    **_FOR_PEOPLE,
    **_FOR_NODES,
    **_FOR_COMPONENTS,
    **_FOR_CERTIFICATES,
}

CLUSTER_ROLE_BINDINGS: Mapping[str, Sequence[str]] = {
    "cluster-admin": ["Group system:masters"],
    "system:basic-user": ["Group system:authenticated"],
    "system:cluster-trust-bundle-discovery": ["Group system:serviceaccounts"],
    "system:discovery": ["Group system:authenticated"],
    "system:kube-controller-manager": ["User system:kube-controller-manager"],
    "system:kube-dns": ["ServiceAccount kube-system/kube-dns"],
    "system:kube-scheduler": ["User system:kube-scheduler"],
    "system:monitoring": ["Group system:monitoring"],
    # No subjects: nodes have an authorizer of their own.
    "system:node": [],
    "system:node-proxier": ["User system:kube-proxy"],
    "system:public-info-viewer": ["Group system:authenticated", "Group system:unauthenticated"],
    "system:service-account-issuer-discovery": ["Group system:serviceaccounts"],
    "system:volume-scheduler": ["User system:kube-scheduler"],
}
"""The subjects of each ClusterRoleBinding, which binds the ClusterRole of the same name."""
