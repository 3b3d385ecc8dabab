"""The default Roles in `kube-system` and `kube-public`, and their bindings."""

from collections.abc import Mapping, Sequence

from podling.controlplane.apiserver.authorization.bootstrap_policy.rules import (
    CORE,
    READ,
    RECORD_EVENTS,
    allow,
)
from podling.kube.objects.meta import Object

_SYSTEM, _PUBLIC = "kube-system", "kube-public"
_READER = "extension-apiserver-authentication-reader"
_CONTROLLER = "system:controller:"
_CLUSTER_INFO = "kubeadm:bootstrap-signer-clusterinfo"
"""kubeadm's role that lets a client with only a bootstrap token read `cluster-info`."""
_LOCKING = "system::leader-locking-"


def _may_lock(name: str) -> Sequence[Object]:
    return [
        allow("watch", CORE, "configmaps"),
        allow("get update", CORE, "configmaps", name),
        allow(f"create update {READ}", "coordination.k8s.io", "leases leasecandidates"),
    ]


ROLES: Mapping[tuple[str, str], Sequence[Object]] = {
    (_SYSTEM, _READER): [allow(READ, CORE, "configmaps", "extension-apiserver-authentication")],
    (_SYSTEM, f"{_CONTROLLER}bootstrap-signer"): [allow(READ, CORE, "secrets")],
    (_SYSTEM, f"{_CONTROLLER}cloud-provider"): [allow(f"create {READ}", CORE, "configmaps")],
    (_SYSTEM, f"{_CONTROLLER}token-cleaner"): [
        allow(f"delete {READ}", CORE, "secrets"),
        RECORD_EVENTS,
    ],
    (_SYSTEM, f"{_LOCKING}kube-controller-manager"): _may_lock("kube-controller-manager"),
    (_SYSTEM, f"{_LOCKING}kube-scheduler"): _may_lock("kube-scheduler"),
    (_PUBLIC, _CLUSTER_INFO): [allow("get", CORE, "configmaps", "cluster-info")],
    (_PUBLIC, f"{_CONTROLLER}bootstrap-signer"): [
        allow(READ, CORE, "configmaps"),
        allow("update", CORE, "configmaps", "cluster-info"),
        RECORD_EVENTS,
    ],
}
"""The rules of each Role, by namespace and name."""

ROLE_BINDINGS: Mapping[tuple[str, str], tuple[str, Sequence[str]]] = {
    (_SYSTEM, f"system::{_READER}"): (
        _READER,
        ["User system:kube-controller-manager", "User system:kube-scheduler"],
    ),
    (_SYSTEM, f"{_LOCKING}kube-controller-manager"): (
        f"{_LOCKING}kube-controller-manager",
        [
            "User system:kube-controller-manager",
            "ServiceAccount kube-system/kube-controller-manager",
            "ServiceAccount kube-system/leader-election-controller",
        ],
    ),
    (_SYSTEM, f"{_LOCKING}kube-scheduler"): (
        f"{_LOCKING}kube-scheduler",
        ["User system:kube-scheduler", "ServiceAccount kube-system/kube-scheduler"],
    ),
    (_PUBLIC, _CLUSTER_INFO): (_CLUSTER_INFO, ["User system:anonymous"]),
    **{
        (namespace, f"{_CONTROLLER}{account}"): (
            f"{_CONTROLLER}{account}",
            [f"ServiceAccount kube-system/{account}"],
        )
        for namespace, account in (
            (_SYSTEM, "bootstrap-signer"),
            (_SYSTEM, "cloud-provider"),
            (_SYSTEM, "token-cleaner"),
            (_PUBLIC, "bootstrap-signer"),
        )
    },
}
"""The Role and subjects of each RoleBinding, by namespace and name."""
