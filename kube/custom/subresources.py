"""The `scale` subresource and the selectable fields of custom resources."""

from collections.abc import Iterable, Mapping
from typing import Any, Final

from podling.kube.custom import go_format
from podling.kube.objects import meta
from podling.kube.objects.field_errors import FieldError
from podling.kube.objects.meta import Object

_MAX_REPLICAS: Final = 2**31 - 1
_COPIED_METADATA: Final = ("name", "namespace", "uid", "resourceVersion", "creationTimestamp")


class ScaleError(ValueError):
    """A path of `scale` leads to a value of the wrong type."""


def scale_of(obj: Object, paths: Mapping[str, str]) -> Object:
    """Return the `autoscaling/v1` Scale of an object. Raises ScaleError.

    `paths` is the CRD's `subresources.scale`.
    """
    selector_path = paths.get("labelSelectorPath")
    status = {"replicas": _read(obj, paths["statusReplicasPath"], int) or 0}
    selector = _read(obj, selector_path, str) if selector_path else None
    if selector:
        status["selector"] = selector
    metadata = meta.metadata(obj)
    replicas = _read(obj, paths["specReplicasPath"], int)
    return {
        "apiVersion": "autoscaling/v1",
        "kind": "Scale",
        "metadata": {name: metadata[name] for name in _COPIED_METADATA if metadata.get(name)},
        "spec": {"replicas": replicas} if replicas else {},
        "status": status,
    }


def has_replicas(obj: Object, paths: Mapping[str, str]) -> bool:
    """Whether an object has its desired replicas set. Raises ScaleError."""
    return _read(obj, paths["specReplicasPath"], int) is not None


def set_replicas(obj: Object, paths: Mapping[str, str], replicas: int) -> Object:
    """Return a copy of the object with its desired replicas set. Raises ScaleError."""
    *parents, last = _steps(paths["specReplicasPath"])
    result = part = dict(obj)
    for step in parents:
        inner = part.get(step, {})
        if not isinstance(inner, dict):
            raise ScaleError(f"{paths['specReplicasPath']} accessor error: {inner!r} is no object")
        part[step] = part = dict(inner)
    part[last] = replicas
    return result


def scale_violations(obj: Object, paths: Mapping[str, str], *, spec: bool) -> list[FieldError]:
    """Return errors in the fields that `scale` reads. `spec` is false for status updates."""
    errors = []
    for name in ("specReplicasPath", "statusReplicasPath")[0 if spec else 1 :]:
        path = paths[name]
        try:
            replicas = _read(obj, path, int) or 0
        except ScaleError as error:
            errors.append(FieldError.invalid(path, 0, str(error)))
            continue
        if replicas < 0:
            errors.append(FieldError.invalid(path, replicas, "should be a non-negative integer"))
        elif replicas > _MAX_REPLICAS:
            text = f"should be less than or equal to {_MAX_REPLICAS}"
            errors.append(FieldError.invalid(path, replicas, text))
    selector_path = paths.get("labelSelectorPath")
    if selector_path:
        try:
            _read(obj, selector_path, str)
        except ScaleError as error:
            errors.append(FieldError.invalid(selector_path, "", str(error)))
    return errors


def _steps(path: str) -> list[str]:
    return path.removeprefix(".").split(".")


def _read(obj: Object, path: str, kind: type) -> Any:
    """The value at a path, or None if there is none."""
    value: Any = obj
    for step in _steps(path):
        if value is None:
            return None
        if not isinstance(value, dict):
            raise _wrong_type(path, value, "map[string]interface{}")
        if step not in value:
            return None
        value = value[step]
    if type(value) is not kind:
        raise _wrong_type(path, value, "int64" if kind is int else "string")
    return value


def _wrong_type(path: str, value: Any, wanted: str) -> ScaleError:
    shown = value if isinstance(value, str) else go_format.value(value)
    return ScaleError(
        f"{path} accessor error: {shown} is of the type {_go(value)}, expected {wanted}"
    )


def _go(value: Any) -> str:
    names = {str: "string", int: "int64", float: "float64", bool: "bool", type(None): "<nil>"}
    return names.get(
        type(value), "map[string]interface {}" if isinstance(value, dict) else "[]interface {}"
    )


def selectable_fields(fields: Iterable[Mapping[str, str]]) -> dict[str, tuple[str, ...]]:
    """Map the name of each of a version's `selectableFields` to its path in the object."""
    names = [field["jsonPath"].removeprefix(".") for field in fields]
    return {name: tuple(name.split(".")) for name in names}
