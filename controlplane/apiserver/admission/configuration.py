"""Reads the admission flags of kube-apiserver: the plugins to run, and their configuration. Pure.

The command line imports this file, so it imports no plugin. Source: the Kubernetes references
"kube-apiserver" and "kube-apiserver Configuration (v1)".
"""

import json
from collections.abc import Callable, Mapping
from typing import Any

from msgspec import Struct

from podling.controlplane.apiserver.admission.pod_security import policy
from podling.kube.encoding import config_fields, config_files
from podling.kube.encoding.config_files import FileError
from podling.kube.objects import names

OFF_BY_DEFAULT = frozenset({"AlwaysPullImages", "OwnerReferencesPermissionEnforcement"})
OPTIONAL = OFF_BY_DEFAULT | {
    "DefaultIngressClass", "DefaultStorageClass", "DefaultTolerationSeconds", "DeviceStatusAccess",
    "LimitRanger",
    "MutatingAdmissionPolicy", "MutatingAdmissionWebhook", "NamespaceLifecycle", "NodeRestriction",
    "PersistentVolumeClaimResize", "PodResizeValidator", "PodSecurity", "PodTopologyLabels",
    "Priority", "ResourceQuota", "RuntimeClass", "ServiceAccount", "StorageObjectInUseProtection",
    "TaintNodesByCondition", "ValidatingAdmissionPolicy", "ValidatingAdmissionWebhook",
}  # fmt: skip
REQUIRED = frozenset({
    "CertificateApproval", "CertificateSigning", "CertificateSubjectRestriction",
    "ClusterTrustBundleAttest", "DeviceAdminAccess", "EscalationPrevention", "ParameterAccess",
    "ProjectConnections", "ProjectPods", "DatabasePasswords", "ProjectWrites", "UnenforcedPolicies",
})  # fmt: skip
"""The plugins that cannot be disabled: authorization relies on them, or they only warn."""
LACKING = frozenset({
    "AlwaysAdmit", "AlwaysDeny", "DenyServiceExternalIPs", "EventRateLimit",
    "ExtendedResourceToleration", "ImagePolicyWebhook", "LimitPodHardAntiAffinityTopology",
    "NamespaceAutoProvision", "NamespaceExists", "NodeDeclaredFeatureValidator",
    "PodGroupProtection", "PodNodeSelector", "PodTolerationRestriction",
})  # fmt: skip
"""The plugins of kube-apiserver that Podling does not have."""

_VERSIONS = {
    "AdmissionConfiguration": ("apiserver.config.k8s.io/v1", "apiserver.k8s.io/v1alpha1"),
    "PodSecurityConfiguration": tuple(
        f"pod-security.admission.config.k8s.io/{each}" for each in ("v1", "v1beta1", "v1alpha1")
    ),
}


class _Plugin(Struct, forbid_unknown_fields=True):
    name: str
    path: str = ""
    configuration: dict[str, Any] | None = None


class _File(Struct, forbid_unknown_fields=True, rename="camel"):
    api_version: str
    kind: str
    plugins: tuple[_Plugin, ...] = ()


class _Exemptions(Struct, forbid_unknown_fields=True, rename="camel"):
    usernames: tuple[str, ...] = ()
    namespaces: tuple[str, ...] = ()
    runtime_classes: tuple[str, ...] = ()


class _PodSecurity(Struct, forbid_unknown_fields=True, rename="camel"):
    api_version: str
    kind: str
    defaults: dict[str, str] | None = None
    exemptions: _Exemptions | None = None


def enabled(text: str) -> frozenset[str]:
    """Parse the comma-separated --enable-admission-plugins. Raises ValueError."""
    plugins = _plugins(text)
    if lacking := plugins & LACKING:
        raise ValueError(f"Podling does not have the admission plugin {min(lacking)} of Kubernetes")
    return plugins


def disabled(text: str) -> frozenset[str]:
    """Parse the comma-separated --disable-admission-plugins. Raises ValueError."""
    plugins = _plugins(text)
    if required := plugins & REQUIRED:
        raise ValueError(f"the admission plugin {min(required)} cannot be disabled")
    return plugins


def check_overlap(enable: str, disable: str) -> None:
    """Raise ValueError if the two flags name the same plugin."""
    if both := enabled(enable) & disabled(disable):
        raise ValueError(
            f"{min(both)} is in both --enable-admission-plugins and --disable-admission-plugins"
        )


def _plugins(text: str) -> frozenset[str]:
    plugins = frozenset(filter(None, map(str.strip, text.split(","))))
    if unknown := plugins - OPTIONAL - REQUIRED - LACKING:
        known = ", ".join(sorted(OPTIONAL))
        raise ValueError(f"there is no admission plugin {min(unknown)}, only {known}")
    return plugins


def self_contained(text: str, read: Callable[[str], bytes]) -> str:
    """Return a valid AdmissionConfiguration with the files that it names included.

    `read` returns the content of such a file. Raises FileError, and what `read` raises.
    """
    file = _file(text)
    if any(plugin.path for plugin in file.plugins):
        plugins = [
            {"name": each.name, "configuration": each.configuration or _included(each.path, read)}
            for each in file.plugins
        ]
        text = json.dumps({"apiVersion": file.api_version, "kind": file.kind, "plugins": plugins})
    pod_security(text)
    return text


def _included(path: str, read: Callable[[str], bytes]) -> Any:
    try:
        return config_files.parse(read(path), unique=True) if path else None
    except FileError as error:
        raise FileError(f"{path}: {error}") from None


def pod_security(text: str) -> policy.Config:
    """Return what a self-contained AdmissionConfiguration, or "", says about Pod Security.

    Raises FileError, also for the settings of any other plugin, as they would have no effect.
    """
    config = policy.Config()
    for index, plugin in enumerate(_file(text).plugins if text else ()):
        key, given = f"plugins[{index}].configuration", plugin.configuration or {}
        if plugin.name not in OPTIONAL | REQUIRED:
            raise FileError(f"plugins[{index}]: Podling has no admission plugin {plugin.name}")
        if plugin.name == "PodSecurity" and given:
            config = _pod_security(given, key)
        elif fields := [name for name in given.keys() - {"apiVersion", "kind"} if given[name]]:
            raise FileError(f"{key}: Podling does not support {min(fields)} of {plugin.name}")
    return config


def _file(text: str) -> _File:
    content = config_files.parse(text, unique=True)
    _check_type(content, "AdmissionConfiguration", "the file")
    file = config_fields.convert(content, _File)
    listed = [plugin.name for plugin in file.plugins]
    if repeated := [name for name in listed if listed.count(name) > 1]:
        raise FileError(f"plugins: {repeated[0]} is listed twice")
    return file


def _check_type(content: Any, kind: str, key: str) -> None:
    fields = content if isinstance(content, Mapping) else {}
    if fields.get("kind") != kind or fields.get("apiVersion") not in _VERSIONS[kind]:
        raise FileError(f"{key} must have `kind: {kind}` and `apiVersion: {_VERSIONS[kind][0]}`")


def _pod_security(content: Mapping[str, Any], key: str) -> policy.Config:
    _check_type(content, "PodSecurityConfiguration", key)
    given = config_fields.convert(content, _PodSecurity, key)
    values, exempt = given.defaults or {}, given.exemptions or _Exemptions()
    for name, value in values.items():
        if name not in policy.KEYS:
            raise FileError(f"{key}.defaults: unknown field `{name}`")
        if value and (error := policy.value_error(name, value)):
            raise FileError(f"{key}.defaults.{name}: {error}")
    for field, items, check in (
        ("usernames", exempt.usernames, lambda name: [] if name else ["must not be empty"]),
        ("namespaces", exempt.namespaces, names.dns_label_errors),
        ("runtimeClasses", exempt.runtime_classes, names.dns_subdomain_errors),
    ):
        for index, item in enumerate(items):
            if errors := check(item):
                raise FileError(f"{key}.exemptions.{field}[{index}]: {errors[0]}")
    enforce, audit, warn = (
        policy.Standard(
            values.get(mode) or policy.PRIVILEGED, values.get(f"{mode}-version") or policy.LATEST
        )
        for mode in policy.MODES
    )
    defaults = policy.Policy(enforce, audit, warn)
    return policy.Config(
        defaults if defaults.restrictions() else policy.OPEN,
        frozenset(exempt.usernames),
        frozenset(exempt.namespaces),
        frozenset(exempt.runtime_classes),
    )
