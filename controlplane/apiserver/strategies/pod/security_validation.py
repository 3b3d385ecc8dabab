"""Validation of the security contexts of a pod and its containers.

Source: the `SecurityContext` and `Sysctls` checks of kube-apiserver, texts included.
"""

import re

from podling.controlplane.apiserver.strategies.validation.rules import (
    Rule,
    check,
    maybe_one_of,
    recent,
    value_at,
)
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

PROFILES = ("Localhost", "RuntimeDefault", "Unconfined")

_PROFILE_NAME_MAX = 4095
_HIGHEST_ID = 2**31 - 1
_ID_TEXT = f"must be between 0 and {_HIGHEST_ID}, inclusive"
_SYSCTL = re.compile(r"([a-z0-9]([-_a-z0-9]*[a-z0-9])?[./])*[a-z0-9]([-_a-z0-9]*[a-z0-9])?")
_SYSCTL_TEXT = (
    "must have at most 253 characters and match regex "
    r"^([a-z0-9]([-_a-z0-9]*[a-z0-9])?[\./])*[a-z0-9]([-_a-z0-9]*[a-z0-9])?$"
)
#: The sysctls that belong to a namespace which the pod may share with its node.
_SHARED_SYSCTLS = (
    ("hostNetwork", ("net.",)),
    ("hostIPC", ("kernel.shm", "kernel.msg", "kernel.sem", "fs.mqueue.")),
)


def _identity(*fields: str) -> Rule:
    """Return a rule that these fields hold valid user or group IDs."""

    def rule(obj: Object, path: str) -> list[FieldError]:
        return [
            FieldError.invalid(f"{path}.{field}", obj[field], _ID_TEXT)
            for field in fields
            if obj.get(field) is not None and not 0 <= obj[field] <= _HIGHEST_ID
        ]

    return rule


def _profile(field: str, called: str) -> Rule:
    """Return the rule for a seccomp or AppArmor profile: its type, and its file if on the node."""

    def rule(obj: Object, path: str) -> list[FieldError]:
        profile = obj.get(field)
        if profile is None:
            return []
        where, kind = f"{path}.{field}", profile.get("type")
        if not kind:
            text = f"type is required when {field} is set"
            return [FieldError.required(f"{where}.type", text)]
        errors = maybe_one_of("type", *PROFILES)(profile, where)
        local, where = profile.get("localhostProfile"), f"{where}.localhostProfile"
        if kind != "Localhost":
            text = f"can only be set when {called} type is Localhost"
            return errors + ([] if local is None else [FieldError.invalid(where, local, text)])
        if local is None or (called == "AppArmor" and not local.strip()):
            text = f"must be set when {called} type is Localhost"
            return [*errors, FieldError.required(where, text)]
        return errors + _local_profile_errors(local, where, called)

    return rule


def _local_profile_errors(local: str, path: str, called: str) -> list[FieldError]:
    if called == "AppArmor":
        text = "must not be padded with whitespace"
        errors = [] if local == local.strip() else [FieldError.invalid(path, local, text)]
        if len(local.encode()) > _PROFILE_NAME_MAX:
            errors += recent([FieldError.too_long(path, _PROFILE_NAME_MAX)])
        return errors
    if local.startswith("/"):
        return [FieldError.invalid(path, local, "must be a relative path")]
    if ".." in local.split("/"):
        return [FieldError.invalid(path, local, "must not contain '..'")]
    return []


_PROFILES = (_profile("seccompProfile", "seccomp"), _profile("appArmorProfile", "AppArmor"))


def _supplemental_groups(obj: Object, path: str) -> list[FieldError]:
    return [
        FieldError.invalid(f"{path}.supplementalGroups[{index}]", group, _ID_TEXT)
        for index, group in enumerate(obj.get("supplementalGroups") or ())
        if not 0 <= group <= _HIGHEST_ID
    ]


_POD = (
    _identity("fsGroup", "runAsUser", "runAsGroup"),
    _supplemental_groups,
    maybe_one_of("fsGroupChangePolicy", "Always", "OnRootMismatch"),
    maybe_one_of("supplementalGroupsPolicy", "Merge", "Strict"),
    maybe_one_of("seLinuxChangePolicy", "MountOption", "Recursive"),
    *_PROFILES,
)


def validate_pod_security(spec: Object, path: str) -> list[FieldError]:
    """Validate the security context of a pod spec."""
    if not (context := spec.get("securityContext")):
        return []
    where = f"{path}.securityContext"
    return check(_POD, context, where) + _validate_sysctls(spec, f"{where}.sysctls")


def _validate_sysctls(spec: Object, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    seen: set[str] = set()
    for index, sysctl in enumerate(value_at(spec, "securityContext.sysctls") or ()):
        where, name = f"{path}[{index}].name", sysctl.get("name") or ""
        if not name:
            errors.append(FieldError.required(where))
        elif len(name) > 253 or not _SYSCTL.fullmatch(name):
            errors.append(FieldError.invalid(where, name, _SYSCTL_TEXT))
        elif name in seen:
            errors.append(FieldError.duplicate(where, name))
        seen.add(name)
        errors += [
            FieldError.invalid(where, name, f"may not be specified when '{shared}' is true")
            for shared, prefixes in _SHARED_SYSCTLS
            if spec.get(shared) and name.replace("/", ".").startswith(prefixes)
        ]
    return errors


def _escalation(obj: Object, path: str) -> list[FieldError]:
    """Reject `allowPrivilegeEscalation: false` on a container that is privileged anyway."""
    if obj.get("allowPrivilegeEscalation") is not False:
        return []
    text, errors = "cannot set `allowPrivilegeEscalation` to false and ", []
    if obj.get("privileged"):
        errors.append(FieldError.invalid(path, obj, f"{text}`privileged` to true"))
    if "CAP_SYS_ADMIN" in (value_at(obj, "capabilities.add") or ()):
        errors.append(FieldError.invalid(path, obj, f"{text}`capabilities.Add` CAP_SYS_ADMIN"))
    return errors


_CONTAINER = (
    _identity("runAsUser", "runAsGroup"),
    maybe_one_of("procMount", "Default", "Unmasked"),
    *_PROFILES,
    _escalation,
)


def validate_container_security(container: Object, path: str, spec: Object) -> list[FieldError]:
    """Validate the security context of a container in the pod `spec`."""
    context = container.get("securityContext")
    if context is None:
        return []
    where = f"{path}.securityContext"
    errors = check(_CONTAINER, context, where)
    if context.get("procMount") == "Unmasked" and spec.get("hostUsers") is not False:
        text = "`hostUsers` must be false to use `Unmasked`"
        errors.append(FieldError.invalid(f"{where}.procMount", "Unmasked", text))
    return errors
