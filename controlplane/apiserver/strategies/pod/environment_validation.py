"""Validation of a container's environment: `env` and `envFrom`."""

import re
from collections.abc import Mapping

from podling.controlplane.apiserver.strategies.pod.mount_validation import without_steps_back
from podling.controlplane.apiserver.strategies.validation.metadata_validation import as_prefix
from podling.controlplane.apiserver.strategies.validation.rules import (
    check,
    matches,
    recent,
    required,
)
from podling.controlplane.apiserver.strategies.validation.values_validation import dns_subdomain
from podling.kube.objects import names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

#: The pod fields that a variable's fieldRef may name, besides single labels and annotations.
POD_FIELDS = (
    "metadata.name", "metadata.namespace", "metadata.uid", "spec.nodeName",
    "spec.serviceAccountName", "status.hostIP", "status.hostIPs", "status.podIP", "status.podIPs",
)  # fmt: skip
RESOURCES = (
    "limits.cpu", "limits.ephemeral-storage", "limits.memory",
    "requests.cpu", "requests.ephemeral-storage", "requests.memory",
)  # fmt: skip

_OTHER_FIELD_LABELS = (
    "metadata.annotations", "metadata.labels", "spec.restartPolicy", "spec.schedulerName",
    "status.phase",
)  # fmt: skip
_SUBSCRIPT = re.compile(r"metadata\.(labels|annotations)\['([^']+)'\]")
_SOURCES = ("fieldRef", "resourceFieldRef", "configMapKeyRef", "secretKeyRef", "fileKeyRef")
_NO_SOURCE = (
    "must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef`, `secretKeyRef` "
    "or `fileKeyRef`"
)
_SOURCE_NAME = (
    required("name"),
    matches("name", lambda name: names.dns_subdomain_errors(as_prefix(name))),
)
_CPU_DIVISORS = ("1m", "1")
_BYTE_DIVISORS = ("1", "1k", "1M", "1G", "1T", "1P", "1E", "1Ki", "1Mi", "1Gi", "1Ti", "1Pi", "1Ei")
_TWO_SOURCES = "may not have more than one field specified at a time"


def validate_environment(
    container: Object, path: str, volumes: Mapping[str, Object]
) -> list[FieldError]:
    """Validate a container's `env` and `envFrom`. `volumes` are the pod's, by name."""
    errors: list[FieldError] = []
    for index, variable in enumerate(container.get("env") or ()):
        errors += _validate_variable(variable, f"{path}.env[{index}]")
        if file := (variable.get("valueFrom") or {}).get("fileKeyRef"):
            errors += _validate_file(file, f"{path}.env[{index}].valueFrom.fileKeyRef", volumes)
    for index, source in enumerate(container.get("envFrom") or ()):
        errors += _validate_env_from(source, f"{path}.envFrom[{index}]")
    return errors


def _validate_variable(variable: Object, path: str) -> list[FieldError]:
    name = variable.get("name") or ""
    errors = []
    if not name:
        errors.append(FieldError.required(f"{path}.name"))
    else:
        texts = names.environment_name_errors(name)
        errors += [FieldError.invalid(f"{path}.name", name, text) for text in texts]
    value_from = variable.get("valueFrom")
    if value_from is not None:
        where = f"{path}.valueFrom"
        if variable.get("value"):
            text = "may not be specified when `value` is not empty"
            errors.append(FieldError.invalid(where, "", text))
        errors += _validate_value_from(value_from, where)
    return errors


def _validate_value_from(source: Object, path: str) -> list[FieldError]:
    given = [field for field in _SOURCES if source.get(field) is not None]
    if len(given) != 1:
        return [FieldError.invalid(path, "", _TWO_SOURCES if given else _NO_SOURCE)]
    field = given[0]
    where, reference = f"{path}.{field}", source[field]
    if field == "fieldRef":
        return validate_pod_field(reference, where, POD_FIELDS)
    if field == "resourceFieldRef":
        return validate_resource_field(reference, where)
    if field in ("configMapKeyRef", "secretKeyRef"):
        return _validate_key_reference(reference, where)
    return []


def _validate_file(reference: Object, path: str, volumes: Mapping[str, Object]) -> list[FieldError]:
    errors = check((required("key"), required("path")), reference, path)
    if reference.get("key"):
        errors += recent(matches("key", names.environment_name_errors)(reference, path))
    errors += without_steps_back(reference.get("path") or "", f"{path}.path")
    name, where = reference.get("volumeName") or "", f"{path}.volumeName"
    if name not in volumes:
        errors.append(FieldError.not_found(where, name))
    elif volumes[name].get("emptyDir") is None:
        errors.append(FieldError.invalid(where, name, "referenced volume must be of type emptyDir"))
    return errors


def validate_pod_field(
    reference: Object, path: str, supported: tuple[str, ...]
) -> list[FieldError]:
    """Validate the `fieldRef` of an environment variable or downwardAPI volume."""
    field = reference.get("fieldPath") or ""
    if not field:
        return [FieldError.required(f"{path}.fieldPath")]
    if (version := reference.get("apiVersion") or "v1") != "v1":
        text = f"error converting fieldPath: unsupported pod version: {version}"
        return [FieldError.invalid(f"{path}.fieldPath", field, text)]
    if found := _SUBSCRIPT.fullmatch(field):
        key = found[2].lower() if found[1] == "annotations" else found[2]
        texts = names.qualified_name_errors(key)
        return recent(FieldError.invalid(path, key, text) for text in texts)
    if field in supported:
        return []
    if field not in (*POD_FIELDS, *_OTHER_FIELD_LABELS):
        text = f"error converting fieldPath: field label not supported: {field}"
        return [FieldError.invalid(f"{path}.fieldPath", field, text)]
    return [FieldError.not_supported(f"{path}.fieldPath", field, supported)]


def validate_resource_field(reference: Object, path: str) -> list[FieldError]:
    """Validate the `resourceFieldRef` of an environment variable or downwardAPI volume."""
    resource = reference.get("resource") or ""
    if not resource:
        return [FieldError.required(f"{path}.resource")]
    if resource in RESOURCES or resource.startswith(("limits.hugepages-", "requests.hugepages-")):
        return _validate_divisor(reference.get("divisor") or "0", resource, f"{path}.divisor")
    return [FieldError.not_supported(f"{path}.resource", resource, RESOURCES)]


def _validate_divisor(divisor: str, resource: str, path: str) -> list[FieldError]:
    """Validate a resource divisor. Zero counts as unset, because Go clients send it for that."""
    name = resource.partition(".")[2]
    allowed = _CPU_DIVISORS if name == "cpu" else _BYTE_DIVISORS
    if divisor == "0" or divisor in allowed:
        return []
    listed = (" and " if name == "cpu" else ", ").join(allowed)
    text = f"only divisor's values {listed} are supported with the {name} resource"
    return [FieldError.invalid(path, resource, text)]


def _validate_key_reference(reference: Object, path: str) -> list[FieldError]:
    name = reference.get("name") or ""
    errors = dns_subdomain(name, f"{path}.name")
    key = reference.get("key") or ""
    if not key:
        errors.append(FieldError.required(f"{path}.key"))
    else:
        texts = names.config_key_errors(key)
        errors += [FieldError.invalid(f"{path}.key", key, text) for text in texts]
    return errors


def _validate_env_from(source: Object, path: str) -> list[FieldError]:
    errors = []
    if prefix := source.get("prefix"):
        texts = names.environment_name_errors(prefix)
        errors += [FieldError.invalid(f"{path}.prefix", prefix, text) for text in texts]
    given = [field for field in ("configMapRef", "secretRef") if source.get(field) is not None]
    if not given:
        text = "must specify one of: `configMapRef` or `secretRef`"
        errors.append(FieldError.invalid(path, "", text))
    elif len(given) > 1:
        errors.append(FieldError.invalid(path, "", _TWO_SOURCES))
    else:
        errors += check(_SOURCE_NAME, source[given[0]], f"{path}.{given[0]}")
    return errors
