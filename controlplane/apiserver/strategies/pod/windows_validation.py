"""Validation of `windowsOptions`, in the security contexts of a pod and its containers.

Source: kube-apiserver's `validateWindowsSecurityContextOptions` and
`validateWindowsHostProcessPod`, texts included.
"""

import re

from podling.controlplane.apiserver.strategies.validation.rules import check, value_at
from podling.controlplane.apiserver.strategies.validation.value_rules import text, value
from podling.kube.objects import names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object
from podling.kube.objects.pod_defaults import containers_with_paths

_OPTIONS = "securityContext.windowsOptions"
_LABEL = "[a-zA-Z0-9]([a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?"
_DOMAIN = re.compile(rf'(?!\.)[^\\/:*?"<>|]{{1,15}}|{_LABEL}(\.{_LABEL})*')
"""A NetBIOS name or a DNS name."""
_RESERVED = '"/\\:;|=,+*?<>@[]'


def validate_windows_options(spec: Object, path: str) -> list[FieldError]:
    holders = [(spec, path), *containers_with_paths(spec, path)]
    options = {f"{where}.{_OPTIONS}": value_at(one, _OPTIONS) or {} for one, where in holders}
    if not any(options.values()):
        return []
    errors = [error for where, one in options.items() for error in check(_RULES, one, where)]
    of_pod = options.pop(f"{path}.{_OPTIONS}").get("hostProcess")
    on_host = {where: one.get("hostProcess", of_pod) for where, one in options.items()}
    shown = str(of_pod).lower()
    detail = f"pod hostProcess value must be identical if both are specified, was {shown}"
    errors += [
        FieldError.invalid(f"{where}.hostProcess", found, detail)
        for where, found in on_host.items()
        if of_pod not in (None, found)
    ]
    if any(on_host.values()) and not all(on_host.values()):
        detail = (
            "If pod contains any hostProcess containers then all containers must be HostProcess "
            "containers"
        )
        errors.append(FieldError.invalid(path, "", detail))
    if any(on_host.values()) and not spec.get("hostNetwork"):
        detail = "hostNetwork must be true if pod contains any hostProcess containers"
        errors.append(FieldError.invalid(f"{path}.hostNetwork", False, detail))
    return errors


def _credential_errors(spec: str) -> list[str]:
    if not spec:
        return ["gmsaCredentialSpec cannot be an empty string"]
    return ["gmsaCredentialSpec size must be under 64 KiB"] if len(spec) > 64 << 10 else []


def _user_name_errors(name: str) -> list[str]:
    domain, separator, user = name.rpartition("\\")
    whole = {
        "be an empty string": not name,
        "contain control characters": re.search(r"[\x00-\x1f\x7f]", name),
        "contain more than one backslash": "\\" in domain,
    }
    parts = {
        "Domain length must be under 256 characters": len(domain) >= 256,
        "Domain doesn't match the NetBios nor the DNS format": (
            separator and not _DOMAIN.fullmatch(domain)
        ),
        "User cannot be empty": not user,
        "User length must not be longer than 104 characters": len(user) > 104,
        "User cannot contain only periods or spaces": user and not user.strip(". "),
        f"User cannot contain the following characters: {_RESERVED}": set(user) & set(_RESERVED),
    }
    errors = [f"runAsUserName cannot {detail}" for detail, wrong in whole.items() if wrong]
    return errors[:1] or [f"runAsUserName's {detail}" for detail, wrong in parts.items() if wrong]


_RULES = (
    value("gmsaCredentialSpecName", text(names.dns_subdomain_errors)),
    value("gmsaCredentialSpec", text(_credential_errors)),
    value("runAsUserName", text(_user_name_errors)),
)
