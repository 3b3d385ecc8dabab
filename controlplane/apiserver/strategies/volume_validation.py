"""Validation of a pod's volumes."""

from podling.controlplane.apiserver.strategies import persistent_volume_sources, values_validation
from podling.controlplane.apiserver.strategies.mount_validation import (
    relative_path,
)
from podling.controlplane.apiserver.strategies.persistent_volume_claims import (
    PersistentVolumeClaimStrategy,
)
from podling.controlplane.apiserver.strategies.projected_validation import projected
from podling.controlplane.apiserver.strategies.resource_validation import validate_quantity
from podling.controlplane.apiserver.strategies.rules import (
    Rule,
    check,
    matches,
    maybe_one_of,
    required,
    under,
)
from podling.controlplane.apiserver.strategies.volume_files import key_files, mode, pod_files
from podling.kube.objects import names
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
        errors += _validate_source(volume, where)
    return errors


def _validate_source(volume: Object, path: str) -> list[FieldError]:
    given = [field for field, value in volume.items() if field != "name" and value is not None]
    if not given:
        return [FieldError.required(path, "must specify a volume type")]
    text = "may not specify more than 1 volume type"
    errors = [FieldError.forbidden(f"{path}.{field}", text) for field in given[1:]]
    return errors + check(_SOURCES.get(given[0], ()), volume[given[0]], f"{path}.{given[0]}")


def _size_limit(source: Object, path: str) -> list[FieldError]:
    limit = source.get("sizeLimit")
    return [] if limit is None else validate_quantity(limit, f"{path}.sizeLimit")


def _directory(source: Object, path: str) -> list[FieldError]:
    return relative_path(source.get("directory") or "", f"{path}.directory")


_SECRET_NAME = under("secretRef", required("name"))

#: What each source of a volume must say: the same as in a PersistentVolume, unless it is listed.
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
        under("volumeClaimTemplate", *PersistentVolumeClaimStrategy.rules),
    ),
    "csi": (
        required("driver"),
        matches("driver", names.dns_subdomain_errors),
        under("nodePublishSecretRef", required("name")),
    ),
    "image": (
        required("reference"),
        maybe_one_of("pullPolicy", "Always", "IfNotPresent", "Never"),
    ),
    "gitRepo": (required("repository"), _directory),
    "cinder": (required("volumeID"), _SECRET_NAME),
    "storageos": (required("volumeName"), _SECRET_NAME),
}
