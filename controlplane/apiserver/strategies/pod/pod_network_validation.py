"""Validation of a pod's DNS and hostname settings, and its use of the node's namespaces."""

import re
from collections.abc import Iterable

from podling.controlplane.apiserver.strategies.validation import ip_validation
from podling.controlplane.apiserver.strategies.validation.rules import Rule, check, each, recent
from podling.kube.objects import names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

_MAX_NAMESERVERS = 3
_MAX_SEARCHES = 32
_MAX_SEARCH_CHARACTERS = 2048
_MAX_HOSTNAME = 64
_NOT_REMAPPED = "when `hostUsers` is false"

_SEARCH = re.compile(r"[a-z0-9_]([-a-z0-9_]*[a-z0-9])?(\.[a-z0-9_]([-a-z0-9_]*[a-z0-9])?)*")


def validate_network(spec: Object, path: str, *, is_pod: bool) -> list[FieldError]:
    errors = check(_RULES, spec, path)
    errors += _validate_host_ports(spec.get("containers") or (), f"{path}.containers")
    for container in spec.get("initContainers") or ():
        errors += recent(_validate_host_ports([container], f"{path}.initContainers"))
    return errors + (_validate_same_ports(spec, path, is_pod) if spec.get("hostNetwork") else [])


def _aliases(spec: Object, path: str) -> list[FieldError]:
    errors = []
    for index, alias in enumerate(spec.get("hostAliases") or ()):
        where = f"{path}.hostAliases[{index}]"
        errors += ip_validation.address(alias.get("ip", ""), f"{where}.ip")
        errors += [
            FieldError.invalid(f"{where}.hostnames[{position}]", name, text)
            for position, name in enumerate(alias.get("hostnames") or ())
            for text in names.dns_subdomain_errors(name)
        ]
    return errors


def _dns(spec: Object, path: str) -> list[FieldError]:
    config, where = spec.get("dnsConfig"), f"{path}.dnsConfig"
    if spec.get("dnsPolicy") == "None":
        if config is None:
            text = "must provide `dnsConfig` when `dnsPolicy` is None"
            return [FieldError.required(where, text)]
        if not config.get("nameservers"):
            text = "must provide at least one DNS nameserver when `dnsPolicy` is None"
            return [FieldError.required(f"{where}.nameservers", text)]
    config = config or {}
    servers, searches = config.get("nameservers") or [], config.get("searches") or []
    errors = []
    if len(servers) > _MAX_NAMESERVERS:
        text = f"must not have more than {_MAX_NAMESERVERS} nameservers"
        errors.append(FieldError.invalid(f"{where}.nameservers", servers, text))
    for index, server in enumerate(servers):
        errors += ip_validation.address(server, f"{where}.nameservers[{index}]")
    if len(searches) > _MAX_SEARCHES:
        text = f"must not have more than {_MAX_SEARCHES} search paths"
        errors.append(FieldError.invalid(f"{where}.searches", searches, text))
    if len(" ".join(searches)) > _MAX_SEARCH_CHARACTERS:
        text = (
            f"must not have more than {_MAX_SEARCH_CHARACTERS} characters (including spaces) "
            "in the search list"
        )
        errors.append(FieldError.invalid(f"{where}.searches", searches, text))
    for index, search in enumerate(searches):
        if len(search.removesuffix(".")) > names.DNS_SUBDOMAIN_MAX:
            text = f"must be no more than {names.DNS_SUBDOMAIN_MAX} characters"
            errors.append(FieldError.invalid(f"{where}.searches[{index}]", search, text))
        elif search != "." and not _SEARCH.fullmatch(search.removesuffix(".")):
            text = (
                "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric "
                "characters, '-' or '.', and must start and end with an alphanumeric character"
            )
            errors.append(FieldError.invalid(f"{where}.searches[{index}]", search, text))
    return errors + _DNS_OPTIONS(config, where)


def _option(option: Object, path: str) -> list[FieldError]:
    return [] if option.get("name") else [FieldError.required(path, "must not be empty")]


_DNS_OPTIONS = each("options", _option)


def _namespaces(spec: Object, path: str) -> list[FieldError]:
    """Reject conflicting namespace options, such as `hostUsers: false` with other host
    namespaces.
    """
    errors = []
    if spec.get("shareProcessNamespace") and spec.get("hostPID"):
        text = "ShareProcessNamespace and HostPID cannot both be enabled"
        errors.append(FieldError.invalid(f"{path}.shareProcessNamespace", True, text))
    if spec.get("hostUsers") is not False:
        return errors
    for field, shown in (
        ("hostNetwork", "hostNetwork"),
        ("hostPID", "HostPID"),
        ("hostIPC", "HostIPC"),
    ):
        if spec.get(field):
            errors.append(FieldError.forbidden(f"{path}.{shown}", _NOT_REMAPPED))
    for field in ("initContainers", "containers", "ephemeralContainers"):
        errors += [
            FieldError.forbidden(f"{path}.{field}[{index}].volumeDevices", _NOT_REMAPPED)
            for index, container in enumerate(spec.get(field) or ())
            if container.get("volumeDevices")
        ]
    return errors


def _hostname(spec: Object, path: str) -> list[FieldError]:
    name, where = spec.get("hostnameOverride"), f"{path}.hostnameOverride"
    if name is None:
        return []
    errors = [
        FieldError.forbidden(where, f"may not be specified when {field} is true")
        for field in ("setHostnameAsFQDN", "hostNetwork")
        if spec.get(field)
    ]
    if len(name) > _MAX_HOSTNAME:
        errors.append(FieldError.too_long(where, _MAX_HOSTNAME))
    texts = names.dns_subdomain_errors(name)
    return errors + [FieldError.invalid(where, name, text) for text in texts]


_RULES: tuple[Rule, ...] = (_aliases, _dns, _namespaces, _hostname)


def _validate_host_ports(containers: Iterable[Object], path: str) -> list[FieldError]:
    """Check that containers which run concurrently do not request the same host port."""
    errors: list[FieldError] = []
    taken: set[str] = set()
    for index, container in enumerate(containers):
        for position, port in enumerate(container.get("ports") or ()):
            if not port.get("hostPort"):
                continue
            key = f"{port.get('protocol')}/{port.get('hostIP') or ''}/{port['hostPort']}"
            where = f"{path}[{index}].ports[{position}].hostPort"
            if key in taken:
                errors.append(FieldError.duplicate(where, key))
            taken.add(key)
    return errors


def _validate_same_ports(spec: Object, path: str, is_pod: bool) -> list[FieldError]:
    """Check that, with `hostNetwork`, each `hostPort` equals its `containerPort`."""
    text = "must match `containerPort` when `hostNetwork` is true"
    return [
        FieldError.invalid(
            f"{path}.containers[{index}].ports[{position}].hostPort", port.get("hostPort", 0), text
        )
        for index, container in enumerate(spec.get("containers") or ())
        for position, port in enumerate(container.get("ports") or ())
        if (is_pod or port.get("hostPort")) and port.get("hostPort") != port.get("containerPort")
    ]
