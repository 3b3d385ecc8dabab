"""Validation of a pod's volumes."""

from podling.controlplane.apiserver.strategies.pod.mount_validation import (
    relative_path,
)
from podling.controlplane.apiserver.strategies.pod.projected_validation import projected
from podling.controlplane.apiserver.strategies.pod.volume_files import key_files, mode, pod_files
from podling.controlplane.apiserver.strategies.storage import persistent_volume_sources
from podling.controlplane.apiserver.strategies.storage.persistent_volume_claims import (
    PersistentVolumeClaimStrategy,
)
from podling.controlplane.apiserver.strategies.validation import values_validation
from podling.controlplane.apiserver.strategies.validation.metadata_validation import (
    validate_claim_template_metadata,
)
from podling.controlplane.apiserver.strategies.validation.resource_validation import (
    validate_quantity,
)
from podling.controlplane.apiserver.strategies.validation.rules import (
    Rule,
    matches,
    maybe_one_of,
    required,
    under,
    value_at,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import required_value
from podling.kube.objects import meta, names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object


def validate_volumes(spec: Object, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    seen: set[str] = set()
    for index, volume in enumerate(spec.get("volumes") or ()):
        where = f"{path}.volumes[{index}]"
        name = volume.get("name") or ""
        errors += values_validation.required_dns_label(name, f"{where}.name")
        if name in seen:
            errors.append(FieldError.duplicate(f"{where}.name", name))
        seen.add(name)
        errors += persistent_volume_sources.validate_source(volume, where, _SOURCES)
        for detail in persistent_volume_sources.iscsi_length_errors(volume, name):
            errors.append(FieldError.invalid(f"{where}.name", name, detail))
    return errors


def validate_ephemeral_claim_names(pod: Object) -> list[FieldError]:
    """Check that the claim name of each ephemeral volume is valid and not used by another
    volume.
    """
    volumes, errors = value_at(pod, "spec.volumes") or (), []
    claims = {f"{meta.name(pod)}-{one.get('name')}" for one in volumes if "ephemeral" in one}
    for index, volume in enumerate(volumes if claims else ()):
        path, name = f"spec.volumes[{index}]", volume.get("name")
        if "ephemeral" in volume:
            claim = f"{meta.name(pod)}-{name}"
            errors += [
                FieldError.invalid(f"{path}.name", name, f'PVC name "{claim}": {detail}')
                for detail in names.dns_subdomain_errors(claim)
            ]
        elif (claim := value_at(volume, _CLAIM_NAME)) in claims:
            detail = "must not reference a PVC that gets created for an ephemeral volume"
            errors.append(FieldError.invalid(f"{path}.{_CLAIM_NAME}", claim, detail))
    return errors


def _size_limit(source: Object, path: str) -> list[FieldError]:
    if not validate_quantity(source.get("sizeLimit", "0"), path):
        return []
    detail = "SizeLimit field must be a valid resource quantity"
    return [FieldError.forbidden(f"{path}.sizeLimit", detail)]


def _csi_secret_name(source: Object, path: str) -> list[FieldError]:
    """Validate a CSI volume's Secret name, reporting at the source as upstream does."""
    secret = source.get("nodePublishSecretRef") or {}
    return matches("name", names.dns_subdomain_errors)(secret, path)


def _directory(source: Object, path: str) -> list[FieldError]:
    return relative_path(source.get("directory") or "", f"{path}.directory")


_CLAIM_NAME = "persistentVolumeClaim.claimName"
_SECRET_NAME = under("secretRef", required("name"))

#: The rules for each volume source. Sources not listed follow the PersistentVolume rules.
_SOURCES: dict[str, tuple[Rule, ...]] = {
    **persistent_volume_sources.SOURCES,
    "secret": (required("secretName"), mode("defaultMode"), key_files),
    "configMap": (required("name"), mode("defaultMode"), key_files),
    "downwardAPI": (mode("defaultMode"), pod_files),
    "projected": (projected,),
    "emptyDir": (_size_limit,),
    "persistentVolumeClaim": (required("claimName"),),
    "ephemeral": (
        required("volumeClaimTemplate"),
        under(
            "volumeClaimTemplate",
            validate_claim_template_metadata,
            *PersistentVolumeClaimStrategy.rules,
        ),
    ),
    "csi": (
        required_value("driver", persistent_volume_sources.driver_name),
        _csi_secret_name,
        under("nodePublishSecretRef", required("name")),
    ),
    "image": (
        required("reference"),
        maybe_one_of("pullPolicy", "Always", "IfNotPresent", "Never"),
    ),
    "gitRepo": (required("repository"), _directory),
    "cinder": (required("volumeID"), _SECRET_NAME),
    "storageos": (*persistent_volume_sources.STORAGE_OS, _SECRET_NAME),
    "iscsi": persistent_volume_sources.iscsi_rules(
        "must be valid format starting with iqn, eui, or naa"
    ),
}
