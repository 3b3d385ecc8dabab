"""Validation of pod fields that its operating system does not support."""

from podling.controlplane.apiserver.strategies.validation.rules import one_of, recent, value_at
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object
from podling.kube.objects.pod_defaults import containers_with_paths

_SHARED = ("appArmorProfile", "seLinuxOptions", "seccompProfile", "runAsUser", "runAsGroup")
_POD = (
    *(f"securityContext.{field}" for field in _SHARED),
    "securityContext.fsGroup",
    "securityContext.fsGroupChangePolicy",
    "securityContext.sysctls",
    "securityContext.supplementalGroups",
    "securityContext.supplementalGroupsPolicy",
    "securityContext.seLinuxChangePolicy",
    "hostUsers",
    "hostPID",
    "hostIPC",
    "shareProcessNamespace",
)
_CONTAINER = tuple(
    f"securityContext.{field}"
    for field in (
        *_SHARED, "capabilities", "readOnlyRootFilesystem", "privileged",
        "allowPrivilegeEscalation", "procMount",
    )
)  # fmt: skip
_WINDOWS = ("securityContext.windowsOptions",)


def validate_system(spec: Object, path: str) -> list[FieldError]:
    """Validate `spec.os`, and reject the fields that the named operating system lacks."""
    if (system := spec.get("os")) is None:
        return []
    if errors := one_of("name", "linux", "windows")(system, f"{path}.os"):
        return errors
    if system["name"] == "linux":
        text = "windows options cannot be set for a linux pod"
        return _forbidden(spec, path, _WINDOWS, _WINDOWS, text)
    errors = _forbidden(spec, path, _POD, _CONTAINER, "cannot be set for a windows pod")
    if spec.get("resources") is not None:
        text = "may not be set for a windows pod"
        errors.append(FieldError.forbidden(f"{path}.resources", text))
    return errors


def _forbidden(
    spec: Object, path: str, fields: tuple[str, ...], container_fields: tuple[str, ...], text: str
) -> list[FieldError]:
    places = [(spec, path, fields)]
    places += [(one, where, container_fields) for one, where in containers_with_paths(spec, path)]
    return recent(
        FieldError.forbidden(f"{where}.{field}", text)
        for holder, where, names in places
        for field in names
        if value_at(holder, field) is not None
    )
