"""Which API objects a pod makes its node read."""

from collections.abc import Iterator
from typing import NamedTuple

from podling.kube.objects import meta
from podling.kube.objects.meta import Object

_SECRET_REFS = ("cephfs", "cinder", "flexVolume", "iscsi", "rbd", "scaleIO", "storageos")
"""Volume types with a `secretRef`."""
_CSI_SECRETS = ("nodePublishSecretRef", "nodeStageSecretRef", "nodeExpandSecretRef")
"""What the node hands to a CSI driver; the other secrets are the controllers'."""

_VOLUMES_OF_THE_API = {
    "csi": "csidrivers (via CSI volumes)",
    "glusterfs": "endpoints (via glusterFS volumes)",
    "persistentVolumeClaim": "persistentvolumeclaims",
    "ephemeral": "persistentvolumeclaims (via ephemeral volumes)",
}
_PROJECTIONS_OF_THE_API = {
    "serviceAccountToken": "serviceaccounts (via projected volumes)",
    "clusterTrustBundle": "clustertrustbundles",
    "podCertificate": "podcertificates",
}


class Reference(NamedTuple):
    """One object, by its resource as in `Objects.get`."""

    resource: str
    namespace: str
    name: str


def references(pod: Object) -> frozenset[Reference]:
    """What the pod's own fields name, in its namespace."""
    namespace = meta.namespace(pod)
    return frozenset(Reference(resource, namespace, name) for resource, name in _named(pod) if name)


def _named(pod: Object) -> Iterator[tuple[str, str | None]]:
    spec = pod.get("spec") or {}
    yield "serviceaccounts", spec.get("serviceAccountName")
    for secret in spec.get("imagePullSecrets") or ():
        yield "secrets", secret.get("name")
    for field in ("initContainers", "containers", "ephemeralContainers"):
        for container in spec.get(field) or ():
            yield from _named_by_environment(container)
    for volume in spec.get("volumes") or ():
        yield from _named_by_volume(volume, meta.name(pod))
    for claim in _resource_claims(pod):
        yield "resourceclaims.resource.k8s.io", claim


def _named_by_environment(container: Object) -> Iterator[tuple[str, str | None]]:
    sources = [
        *(container.get("envFrom") or ()),
        *(variable.get("valueFrom") or {} for variable in container.get("env") or ()),
    ]
    for source in sources:
        for field, resource in (
            ("secretRef", "secrets"),
            ("secretKeyRef", "secrets"),
            ("configMapRef", "configmaps"),
            ("configMapKeyRef", "configmaps"),
        ):
            yield resource, (source.get(field) or {}).get("name")


def _named_by_volume(volume: Object, pod: str) -> Iterator[tuple[str, str | None]]:
    yield "secrets", (volume.get("secret") or {}).get("secretName")
    yield "secrets", (volume.get("azureFile") or {}).get("secretName")
    yield "configmaps", (volume.get("configMap") or {}).get("name")
    yield (
        "persistentvolumeclaims",
        (volume.get("persistentVolumeClaim") or {}).get("claimName")
        or (f"{pod}-{volume.get('name')}" if volume.get("ephemeral") else None),
    )
    for source in (volume.get("projected") or {}).get("sources") or ():
        yield "secrets", (source.get("secret") or {}).get("name")
        yield "configmaps", (source.get("configMap") or {}).get("name")
    yield from (("secrets", name) for _, name in _volume_secrets(volume))


def _volume_secrets(source: Object) -> Iterator[tuple[str | None, str | None]]:
    """Namespaces and names of the secrets that a volume's driver needs on the node."""
    for field in source.keys() & _SECRET_REFS:
        secret = (source[field] or {}).get("secretRef") or {}
        yield secret.get("namespace"), secret.get("name")
    for field in _CSI_SECRETS if "csi" in source else ():
        secret = (source.get("csi") or {}).get(field) or {}
        yield secret.get("namespace"), secret.get("name")


def volume_secrets(volume: Object) -> frozenset[Reference]:
    """The Secrets that a node needs to mount a PersistentVolume."""
    spec = volume.get("spec") or {}
    claimant = (spec.get("claimRef") or {}).get("namespace") or ""
    azure = spec.get("azureFile") or {}
    named = [(azure.get("secretNamespace"), azure.get("secretName")), *_volume_secrets(spec)]
    return frozenset(
        Reference("secrets", namespace or claimant, name) for namespace, name in named if name
    )


def _resource_claims(pod: Object) -> Iterator[str | None]:
    status = pod.get("status") or {}
    made = {
        claim.get("name"): claim.get("resourceClaimName")
        for claim in status.get("resourceClaimStatuses") or ()
    }
    for claim in (pod.get("spec") or {}).get("resourceClaims") or ():
        yield claim.get("resourceClaimName") or made.get(claim.get("name"))
    yield (status.get("extendedResourceClaimStatus") or {}).get("resourceClaimName")


def first_api_object(pod: Object) -> str:
    """What a pod refers to that only the API has, by upstream's names; empty for none.

    A mirror pod may refer to nothing, since its node runs it without the API.
    """
    referred = {one.resource for one in references(pod)}
    for resource in ("serviceaccounts", "secrets", "configmaps"):
        if resource in referred:
            return resource
    spec = pod.get("spec") or {}
    if spec.get("resourceClaims"):
        return "resourceclaims"
    for volume in spec.get("volumes") or ():
        for field, words in _VOLUMES_OF_THE_API.items():
            if field in volume:
                return words
        for source in (volume.get("projected") or {}).get("sources") or ():
            for field, words in _PROJECTIONS_OF_THE_API.items():
                if field in source:
                    return words
    return ""
