"""Validation of projected volumes: files from several sources in one directory."""

from collections.abc import Iterator

from podling.controlplane.apiserver.strategies.certificates.signers import (
    SHORTEST,
    longest_lifetime,
    signer_name,
)
from podling.controlplane.apiserver.strategies.pod.volume_files import (
    key_files,
    local_path,
    mode,
    pod_files,
)
from podling.controlplane.apiserver.strategies.validation import values_validation
from podling.controlplane.apiserver.strategies.validation.rules import Rule, check, required
from podling.kube.objects import names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

KEY_TYPES = ("RSA3072", "RSA4096", "ECDSAP256", "ECDSAP384", "ECDSAP521", "ED25519")

_CERTIFICATE_PATHS = ("credentialBundlePath", "keyPath", "certificateChainPath")


def projected(volume: Object, path: str) -> list[FieldError]:
    errors = mode("defaultMode")(volume, path)
    seen: set[str] = set()
    for index, source in enumerate(volume.get("sources") or ()):
        where = f"{path}.sources[{index}]"
        given = [field for field in _SOURCES if source.get(field) is not None]
        for field in given:
            errors += check(_SOURCES[field], source[field], f"{where}.{field}")
        if "serviceAccountToken" in given:
            # Upstream reports the path of a token at the volume.
            token = source["serviceAccountToken"]
            errors += required("path")(token, path)
            errors += local_path(token.get("path") or "", f"{path}.path")
        if len(given) > 1:
            text = "may not specify more than 1 volume type per source"
            errors.append(FieldError.forbidden(where, text))
        for file in _files(source):
            if file in seen:
                errors.append(FieldError.invalid(path, file, "conflicting duplicate paths"))
            seen.add(file)
    return errors


def _files(source: Object) -> Iterator[str]:
    """Yield the file paths of a projected source that must be unique; those of tokens need not."""
    for field in ("secret", "configMap", "downwardAPI"):
        for item in (source.get(field) or {}).get("items") or ():
            if item.get("path"):
                yield item["path"]
    if (bundle := source.get("clusterTrustBundle")) is not None:
        yield bundle.get("path") or ""
    certificate = source.get("podCertificate") or {}
    yield from (certificate[field] for field in _CERTIFICATE_PATHS if certificate.get(field))


def _token(token: Object, path: str) -> list[FieldError]:
    seconds, where = token.get("expirationSeconds"), f"{path}.expirationSeconds"
    if seconds is None:
        return [FieldError.required(where)]
    if seconds < 600:
        text = "may not specify a duration less than 10 minutes"
        return [FieldError.invalid(where, seconds, text)]
    if seconds > 2**32:
        text = "may not specify a duration larger than 2^32 seconds"
        return [FieldError.invalid(where, seconds, text)]
    return []


def _trust_bundle(bundle: Object, path: str) -> list[FieldError]:
    name, signer, selector = map(bundle.get, ("name", "signerName", "labelSelector"))
    errors = []
    if name is not None and signer is not None:
        text = "only one of name and signerName may be used"
        errors.append(FieldError.invalid(path, bundle, text))
    elif name is not None:
        if not name:
            errors.append(FieldError.required(f"{path}.name", "must be a valid object name"))
        for error in names.dns_subdomain_errors(name.rpartition(":")[2]) if name else ():
            text = f"not a valid clustertrustbundlename: {error}"
            errors.append(FieldError.invalid(f"{path}.name", name, text))
        if selector is not None:
            text = "labelSelector must be unset if name is specified"
            errors.append(FieldError.invalid(f"{path}.labelSelector", selector, text))
    elif signer is not None:
        errors += signer_name(signer, f"{path}.signerName")
        errors += values_validation.label_selector(selector or {}, f"{path}.labelSelector")
    else:
        text = "either name or signerName must be specified"
        errors.append(FieldError.required(path, text))
    errors += required("path")(bundle, path)
    return errors + local_path(bundle.get("path") or "", f"{path}.path")


def _certificate(certificate: Object, path: str) -> list[FieldError]:
    signer, kind = certificate.get("signerName") or "", certificate.get("keyType") or ""
    errors = signer_name(signer, f"{path}.signerName")
    if kind not in KEY_TYPES:
        errors.append(FieldError.not_supported(f"{path}.keyType", kind, KEY_TYPES))
    least, most = SHORTEST, longest_lifetime(signer)
    seconds, where = certificate.get("maxExpirationSeconds"), f"{path}.maxExpirationSeconds"
    if seconds is not None and not least <= seconds <= most:
        bound = f">= {least}" if seconds < least else f"<= {most}"
        text = f"if provided, maxExpirationSeconds must be {bound}"
        errors.append(FieldError.invalid(where, seconds, text))
    given = [field for field in _CERTIFICATE_PATHS if certificate.get(field)]
    for field in given:
        errors += local_path(certificate[field], f"{path}.{field}")
    if not given:
        text = "specify at least one of credentialBundlePath, keyPath, and certificateChainPath"
        errors.append(FieldError.required(path, text))
    return errors


_SOURCES: dict[str, tuple[Rule, ...]] = {
    "secret": (required("name"), key_files),
    "configMap": (required("name"), key_files),
    "downwardAPI": (pod_files,),
    "serviceAccountToken": (_token,),
    "clusterTrustBundle": (_trust_bundle,),
    "podCertificate": (_certificate,),
}
