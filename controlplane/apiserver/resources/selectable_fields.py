"""The fields of built-in kinds that field selectors may use.

Source: the field label conversions of Kubernetes' API packages.
"""

from podling.kube.kinds import Kind
from podling.kube.objects.field_selectors import SelectableFields

_FIELDS: dict[str, tuple[str, ...]] = {
    "v1 Event": (
        "involvedObject.kind", "involvedObject.namespace", "involvedObject.name",
        "involvedObject.uid", "involvedObject.apiVersion", "involvedObject.resourceVersion",
        "involvedObject.fieldPath", "reason", "reportingComponent", "type",
    ),
    "events.k8s.io/v1 Event": ("reason", "type"),
    "v1 Namespace": ("status.phase",),
    "v1 Node": ("spec.unschedulable",),
    "v1 Pod": (
        "spec.nodeName", "spec.restartPolicy", "spec.schedulerName", "spec.serviceAccountName",
        "spec.hostNetwork", "status.phase", "status.podIP", "status.nominatedNodeName",
    ),
    "v1 ReplicationController": ("status.replicas",),
    "v1 Secret": ("type",),
    "v1 Service": ("spec.clusterIP", "spec.type"),
    "apps/v1 ReplicaSet": ("status.replicas",),
    "batch/v1 Job": ("status.successful",),
    "certificates.k8s.io/v1 CertificateSigningRequest": ("spec.signerName",),
    "certificates.k8s.io/v1 ClusterTrustBundle": ("spec.signerName",),
    "certificates.k8s.io/v1 PodCertificateRequest": ("spec.signerName", "spec.nodeName"),
    "resource.k8s.io/v1 ResourceSlice": ("spec.nodeName", "spec.driver"),
}  # fmt: skip
"""The selectable fields whose name is also their path."""

_PATHS: dict[str, dict[str, tuple[str, ...]]] = {
    "v1 Event": {"source": ("source", "component")},
    "events.k8s.io/v1 Event": {
        "regarding.kind": ("involvedObject", "kind"),
        "regarding.namespace": ("involvedObject", "namespace"),
        "regarding.name": ("involvedObject", "name"),
        "regarding.uid": ("involvedObject", "uid"),
        "regarding.apiVersion": ("involvedObject", "apiVersion"),
        "regarding.resourceVersion": ("involvedObject", "resourceVersion"),
        "regarding.fieldPath": ("involvedObject", "fieldPath"),
        "reportingController": ("reportingComponent",),
    },
    "v1 Pod": {"status.podIPs": ("status", "podIP"), "spec.host": ("spec", "nodeName")},
    "batch/v1 Job": {"status.successful": ("status", "succeeded")},
}
"""The selectable fields whose name differs from their path."""

_DEFAULTS = {
    "v1 Node": {"spec.unschedulable": "false"},
    "v1 Pod": {"spec.hostNetwork": "false"},
    "v1 ReplicationController": {"status.replicas": "0"},
    "apps/v1 ReplicaSet": {"status.replicas": "0"},
    "batch/v1 Job": {"status.successful": "0"},
}

_SECOND = {"v1 Event": {"source": ("reportingComponent",)}}
"""The fallback path of a selectable field, used when its first path is empty."""


def of(kind: Kind) -> SelectableFields:
    """Return the selectable fields of a kind; a custom kind gets only name and namespace."""
    always = ("metadata.name", "metadata.namespace") if kind.namespaced else ("metadata.name",)
    name = f"{kind.api_version} {kind.kind}"
    paths = {field: tuple(field.split(".")) for field in (*always, *_FIELDS.get(name, ()))}
    return SelectableFields(
        paths | _PATHS.get(name, {}), _DEFAULTS.get(name, {}), _SECOND.get(name, {})
    )
