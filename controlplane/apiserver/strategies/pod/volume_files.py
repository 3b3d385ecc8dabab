"""Validation of the files in ConfigMap, Secret and downwardAPI volumes."""

from podling.controlplane.apiserver.strategies.pod import environment_validation
from podling.controlplane.apiserver.strategies.pod.mount_validation import relative_path
from podling.controlplane.apiserver.strategies.validation.rules import Rule, check, required
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

_VOLUME_FIELDS = (
    "metadata.annotations", "metadata.labels", "metadata.name", "metadata.namespace",
    "metadata.uid",
)  # fmt: skip
_MODE_TEXT = "must be a number between 0 and 0777 (octal), both inclusive"


def mode(field: str) -> Rule:
    """Return a rule that a field holds file permissions from 0 to 0777."""

    def rule(obj: Object, path: str) -> list[FieldError]:
        value = obj.get(field)
        if value is None or 0 <= value <= 0o777:
            return []
        return [FieldError.invalid(f"{path}.{field}", value, _MODE_TEXT)]

    return rule


def key_files(source: Object, path: str) -> list[FieldError]:
    """Validate the `items` that map keys of a ConfigMap or Secret to files."""
    errors = []
    for index, item in enumerate(source.get("items") or ()):
        where, target = f"{path}.items[{index}]", item.get("path")
        errors += check([required("key"), required("path"), mode("mode")], item, where)
        errors += local_path(target or "", f"{where}.path")
    return errors


def local_path(value: str, path: str) -> list[FieldError]:
    """Validate a relative file path in a volume; names that start with `..` are reserved."""
    errors = relative_path(value, path)
    if value.startswith("..") and not value.startswith("../"):
        errors.append(FieldError.invalid(path, value, "must not start with '..'"))
    return errors


def pod_files(source: Object, path: str) -> list[FieldError]:
    """Validate the `items` of a downwardAPI volume, reporting at the source as upstream does."""
    errors: list[FieldError] = []
    for item in source.get("items") or ():
        errors += check([required("path"), mode("mode")], item, path)
        errors += local_path(item.get("path") or "", f"{path}.path")
        field, resource = item.get("fieldRef"), item.get("resourceFieldRef")
        if field is not None:
            errors += environment_validation.validate_pod_field(
                field, f"{path}.fieldRef", _VOLUME_FIELDS
            )
            if resource is not None:
                text = "fieldRef and resourceFieldRef can not be specified simultaneously"
                errors.append(FieldError.invalid(path, "resource", text))
        elif resource is not None:
            where = f"{path}.resourceFieldRef"
            if not resource.get("containerName"):
                errors.append(FieldError.required(f"{where}.containerName"))
            else:
                errors += environment_validation.validate_resource_field(resource, where)
        else:
            text = "one of fieldRef and resourceFieldRef is required"
            errors.append(FieldError.required(path, text))
    return errors
