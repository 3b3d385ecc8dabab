"""Validation of a container's `volumeMounts` and `volumeDevices`."""

from collections.abc import Mapping

from podling.controlplane.apiserver.strategies.validation.rules import maybe_one_of, value_at
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

_BLOCK_SOURCES = ("persistentVolumeClaim", "ephemeral")
_PROPAGATION = maybe_one_of("mountPropagation", "Bidirectional", "HostToContainer", "None")
_RECURSION = maybe_one_of("recursiveReadOnly", "Disabled", "Enabled", "IfPossible")


def relative_path(value: str, path: str) -> list[FieldError]:
    """Validate that a path is relative and has no `..` segment."""
    if value.startswith("/"):
        return [FieldError.invalid(path, value, "must be a relative path")]
    return without_steps_back(value, path)


def without_steps_back(value: str, path: str) -> list[FieldError]:
    if ".." in value.split("/"):
        return [FieldError.invalid(path, value, "must not contain '..'")]
    return []


def validate_mounts(
    container: Object, path: str, volumes: Mapping[str, Object]
) -> list[FieldError]:
    """Validate the volume mounts of a container, given the pod's `volumes`."""
    errors: list[FieldError] = []
    seen: set[str] = set()
    devices = container.get("volumeDevices") or ()
    device_names = {device.get("name") for device in devices}
    device_paths = {device.get("devicePath") for device in devices}
    for index, mount in enumerate(container.get("volumeMounts") or ()):
        where = f"{path}.volumeMounts[{index}]"
        name, mount_path = mount.get("name") or "", mount.get("mountPath") or ""
        if not name:
            errors.append(FieldError.required(f"{where}.name"))
        elif name not in volumes:
            errors.append(FieldError.not_found(f"{where}.name", name))
        elif name in device_names:
            text = "must not already exist in volumeDevices"
            errors.append(FieldError.invalid(f"{where}.name", name, text))
        if not mount_path:
            errors.append(FieldError.required(f"{where}.mountPath"))
        elif mount_path in seen:
            errors.append(FieldError.invalid(f"{where}.mountPath", mount_path, "must be unique"))
        elif mount_path in device_paths:
            text = "must not already exist as a path in volumeDevices"
            errors.append(FieldError.invalid(f"{where}.mountPath", mount_path, text))
        seen.add(mount_path)
        errors += _validate_options(mount, f"{path}.volumeMounts", container)
    return errors


def _validate_options(mount: Object, path: str, container: Object) -> list[FieldError]:
    """Validate a mount's subPath and other options, reporting at the mount list as upstream
    does.
    """
    errors = relative_path(mount.get("subPath") or "", f"{path}.subPath")
    if expression := mount.get("subPathExpr"):
        if mount.get("subPath"):
            text = "subPathExpr and subPath are mutually exclusive"
            errors.append(FieldError.invalid(f"{path}.subPathExpr", expression, text))
        errors += relative_path(expression, f"{path}.subPathExpr")
    errors += _PROPAGATION(mount, path)
    propagation = mount.get("mountPropagation")
    if propagation == "Bidirectional" and not value_at(container, "securityContext.privileged"):
        text = "Bidirectional mount propagation is available only to privileged containers"
        errors.append(FieldError.forbidden(f"{path}.mountPropagation", text))
    errors += _RECURSION(mount, path)
    if mount.get("recursiveReadOnly") in ("Enabled", "IfPossible"):
        if not mount.get("readOnly"):
            text = "may only be specified when readOnly is true"
            errors.append(FieldError.forbidden(f"{path}.recursiveReadOnly", text))
        if propagation not in (None, "None"):
            text = "may only be specified when mountPropagation is None or not specified"
            errors.append(FieldError.forbidden(f"{path}.recursiveReadOnly", text))
    return errors


def validate_devices(
    container: Object, path: str, volumes: Mapping[str, Object]
) -> list[FieldError]:
    """Validate a container's `volumeDevices`, the volumes that it uses as block devices."""
    errors: list[FieldError] = []
    names: set[str] = set()
    paths: set[str] = set()
    mounts = container.get("volumeMounts") or ()
    mounted = {mount.get("name") for mount in mounts}
    mount_paths = {mount.get("mountPath") for mount in mounts}
    for index, device in enumerate(container.get("volumeDevices") or ()):
        where = f"{path}.volumeDevices[{index}]"
        name, device_path = device.get("name") or "", device.get("devicePath") or ""
        if not name:
            errors.append(FieldError.required(f"{where}.name"))
        elif name in names:
            errors.append(FieldError.invalid(f"{where}.name", name, "must be unique"))
        elif name not in volumes:
            errors.append(FieldError.not_found(f"{where}.name", name))
        elif not any(volumes[name].get(source) for source in _BLOCK_SOURCES):
            text = (
                "can only use volume source type of PersistentVolumeClaim or Ephemeral "
                "for block mode"
            )
            errors.append(FieldError.invalid(f"{where}.name", name, text))
        elif name in mounted:
            text = "must not already exist in volumeMounts"
            errors.append(FieldError.invalid(f"{where}.name", name, text))
        if not device_path:
            errors.append(FieldError.required(f"{where}.devicePath"))
        elif device_path in paths:
            errors.append(FieldError.invalid(f"{where}.devicePath", device_path, "must be unique"))
        elif ".." in device_path.split("/"):
            text = "can not contain backsteps ('..')"
            errors.append(FieldError.invalid(f"{where}.devicePath", device_path, text))
        elif device_path in mount_paths:
            text = "must not already exist as a path in volumeMounts"
            errors.append(FieldError.invalid(f"{where}.devicePath", device_path, text))
        names.add(name)
        paths.add(device_path)
    return errors
