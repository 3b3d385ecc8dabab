"""What an API server publishes about itself: its client CA and the API groups that it serves.

Readiness waits for none of these. Source: kube-apiserver's cluster authentication trust controller,
its legacy token tracking controller, and the aggregator's automatic registration.
"""

import re

from podling.controlplane.apiserver.bootstrap.system_objects import FirstObject
from podling.kube import kinds
from podling.kube.objects import timestamps

AUTHENTICATION = "extension-apiserver-authentication"
TOKEN_TRACKING = "kube-apiserver-legacy-service-account-token-tracking"
AUTOMANAGED = "kube-aggregator.kubernetes.io/automanaged"

_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----")
_GROUP_PRIORITIES = {
    "": 18000,
    "apps": 17800,
    "events.k8s.io": 17750,
    "authentication.k8s.io": 17700,
    "authorization.k8s.io": 17600,
    "autoscaling": 17500,
    "batch": 17400,
    "certificates.k8s.io": 17300,
    "networking.k8s.io": 17200,
    "policy": 17100,
    "rbac.authorization.k8s.io": 17000,
    "storage.k8s.io": 16800,
    "admissionregistration.k8s.io": 16700,
    "apiextensions.k8s.io": 16700,
    "scheduling.k8s.io": 16600,
    "coordination.k8s.io": 16500,
    "node.k8s.io": 16300,
    "discovery.k8s.io": 16200,
    "resource.k8s.io": 16200,
    "flowcontrol.apiserver.k8s.io": 16100,
    "storagemigration.k8s.io": 15800,
}
_VERSION_PRIORITY = 15
_OTHER_VERSION_PRIORITIES = {
    "v1.": 1,
    "v1.flowcontrol.apiserver.k8s.io": 21,
    "v1.resource.k8s.io": 21,
    "v2.autoscaling": 30,
}


def client_ca(pem: str) -> list[FirstObject]:
    """The ConfigMap that tells other servers who signs client certificates, if anybody does.

    Only certificates are published, because a PEM file may hold a private key as well.
    """
    bundle = "".join(f"{certificate}\n" for certificate in _CERTIFICATE.findall(pem))
    obj = {
        "metadata": {"name": AUTHENTICATION, "namespace": "kube-system"},
        "data": {"client-ca-file": bundle},
    }
    return [FirstObject(kinds.CONFIG_MAP, obj, awaited=False, keeps_data=True)] if bundle else []


def token_tracking(now: float) -> FirstObject:
    """The ConfigMap that kube-controller-manager's cleaner of legacy tokens reads."""
    obj = {
        "metadata": {"name": TOKEN_TRACKING, "namespace": "kube-system"},
        "data": {"since": timestamps.format_time(now).partition("T")[0]},
    }
    return FirstObject(kinds.CONFIG_MAP, obj, awaited=False)


def api_services() -> list[FirstObject]:
    """One for each version of a built-in group, except for the aggregator's own, as upstream.

    There is none for metrics.k8s.io, because the manifest of metrics-server creates it.
    """
    served = dict.fromkeys((kind.group, kind.version) for kind in kinds.BUILT_IN)
    return [_api_service(*each) for each in served if each[0] != kinds.API_SERVICE.group]


def _api_service(group: str, version: str) -> FirstObject:
    name = f"{version}.{group}"
    obj = {
        "metadata": {"name": name, "labels": {AUTOMANAGED: "onstart"}},
        "spec": {
            **({"group": group} if group else {}),
            "version": version,
            "groupPriorityMinimum": _GROUP_PRIORITIES[group],
            "versionPriority": _OTHER_VERSION_PRIORITIES.get(name, _VERSION_PRIORITY),
        },
    }
    return FirstObject(kinds.API_SERVICE, obj, awaited=False)
