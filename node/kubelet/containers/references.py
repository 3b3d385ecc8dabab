"""The ConfigMaps, Secrets, tokens and trust bundles that a pod needs before it can run. Pure.

    Reference("ConfigMap", "settings", optional=False)

An object named twice, once as optional, is not optional.
"""

import base64
import binascii
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

from podling.kube.objects.meta import Object

CONFIG_MAP: Final = "ConfigMap"
SECRET: Final = "Secret"
TRUST_BUNDLE: Final = "ClusterTrustBundle"


@dataclass(frozen=True, slots=True)
class Reference:
    """One object in the pod's namespace; without a name, every object of a cluster-scoped kind."""

    kind: str
    name: str
    optional: bool = False


TRUST_BUNDLES: Final = Reference(TRUST_BUNDLE, "")
"""A reference to all ClusterTrustBundles, since a pod may select them by signer and labels."""


@dataclass(frozen=True, slots=True)
class TokenReference:
    """A service account token that a pod's projected volume requests."""

    audience: str
    """The token's audience; empty: the API server."""
    seconds: int
    """The requested lifetime of the token."""


@dataclass(frozen=True, slots=True)
class CertificateReference:
    """A pod certificate that a projected volume requests."""

    signer: str
    key_type: str
    seconds: int
    """The longest lifetime of the certificate; 0 lets the API server decide."""
    annotations: tuple[tuple[str, str], ...]
    """The annotations to pass to the signer."""


@dataclass(frozen=True, slots=True)
class Credentials:
    """A pod's private key and certificate chain, in PEM."""

    key: bytes = field(repr=False)
    chain: bytes


#: The tokens that were given out.
Tokens = Mapping[TokenReference, str]


@dataclass(frozen=True, slots=True)
class PublishedVolume:
    """A volume that a CSI driver has mounted for one pod."""

    path: str
    apply_fs_group: bool
    """Whether the kubelet gives its files the pod's fsGroup."""


class MissingReferenceError(Exception):
    """An object or key that a pod refers to is missing; the message names it."""


class VolumeError(MissingReferenceError):
    """A volume cannot be set up; the text is the whole message of the Event FailedMount."""


@dataclass(frozen=True, slots=True)
class Sources:
    """The objects that were found, by (kind, name); absent ones are not in it."""

    objects: Mapping[tuple[str, str], Object] = field(default_factory=dict)
    tokens: Tokens = field(default_factory=dict)
    certificates: Mapping[CertificateReference, Credentials] = field(default_factory=dict)
    volumes: Mapping[str, Object] = field(default_factory=dict)
    """The PersistentVolumes of the pod's claims, by the name of the pod's volume."""
    published: Mapping[str, PublishedVolume] = field(default_factory=dict)
    """The pod's volumes that CSI drivers serve, by name."""
    _decoded: dict[tuple[str, str], tuple[Object, dict[str, bytes]]] = field(
        default_factory=dict, init=False, repr=False, compare=False
    )

    def data(self, reference: Reference) -> dict[str, bytes] | None:
        """Return the decoded entries of a ConfigMap or Secret, or None if it is optional and
        absent. Callers share the result, and must not change it.
        """
        found = self.objects.get((reference.kind, reference.name))
        if found is None:
            if reference.optional:
                return None
            raise MissingReferenceError(f'{reference.kind.lower()} "{reference.name}" not found')
        key = reference.kind, reference.name
        if key not in self._decoded or self._decoded[key][0] is not found:
            self._decoded[key] = found, _entries(reference, found)
        return self._decoded[key][1]


def of_environment(spec: Object) -> Iterator[Reference]:
    """Yield the ConfigMaps and Secrets that one container's environment refers to."""
    for entry in spec.get("envFrom") or []:
        yield from _reference(entry, "configMapRef", "secretRef")
    for entry in spec.get("env") or []:
        yield from _reference(entry.get("valueFrom") or {}, "configMapKeyRef", "secretKeyRef")


def of_volumes(pod: Object) -> Iterator[Reference]:
    """Yield the API objects that the pod's volumes refer to."""
    for volume in pod["spec"].get("volumes") or []:
        yield from of_volume(volume)


def tokens_of(pod: Object) -> Iterator[TokenReference]:
    """Yield the service account tokens that the pod's projected volumes request."""
    return map(token_reference, _projected(pod, "serviceAccountToken"))


def certificates_of(pod: Object) -> Iterator[CertificateReference]:
    """Yield the pod certificates that the pod's projected volumes request."""
    return map(certificate_reference, _projected(pod, "podCertificate"))


def _projected(pod: Object, kind: str) -> Iterator[Object]:
    """The sources of one kind in the pod's projected volumes."""
    for volume in pod["spec"].get("volumes") or []:
        for source in (volume.get("projected") or {}).get("sources") or []:
            if found := source.get(kind):
                yield found


def token_reference(source: Object) -> TokenReference:
    return TokenReference(source.get("audience") or "", source.get("expirationSeconds") or 3600)


def certificate_reference(source: Object) -> CertificateReference:
    return CertificateReference(
        source["signerName"],
        source["keyType"],
        source.get("maxExpirationSeconds") or 0,
        tuple(sorted((source.get("userAnnotations") or {}).items())),
    )


def of_volume(volume: Object) -> Iterator[Reference]:
    yield from _reference(volume, "configMap", "secret")
    for source in (volume.get("projected") or {}).get("sources") or []:
        yield from _reference(source, "configMap", "secret")
        if "clusterTrustBundle" in source:
            yield TRUST_BUNDLES


def _reference(holder: Object, config_map: str, secret: str) -> Iterator[Reference]:
    if config_map in holder:
        source = holder[config_map]
        yield Reference(CONFIG_MAP, source.get("name", ""), bool(source.get("optional")))
    if secret in holder:
        source = holder[secret]
        name = source.get("secretName") or source.get("name", "")
        yield Reference(SECRET, name, bool(source.get("optional")))


def _entries(reference: Reference, found: Object) -> dict[str, bytes]:
    encoded: dict[str, str] = dict(found.get("binaryData") or {})
    plain: dict[str, str] = {}
    if reference.kind == SECRET:
        encoded = found.get("data") or {}
    else:
        plain = found.get("data") or {}
    try:
        entries = {key: base64.b64decode(value) for key, value in encoded.items()}
    except binascii.Error as error:
        raise MissingReferenceError(
            f'{reference.kind.lower()} "{reference.name}" holds data that is not base64: {error}'
        ) from None
    entries.update((key, value.encode()) for key, value in plain.items())
    return entries
