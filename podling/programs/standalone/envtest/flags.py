"""Sorts the flags of kube-apiserver into those to honor, to warn about, and to refuse. Pure."""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal

from podling.cluster.config import watch_lag
from podling.cluster.config.flag_values import SettingsError
from podling.kube import versions

Mode = Literal["api", "gc", "cluster"]

GC, CONTROLLERS = "PODLING_ENVTEST_GC", "PODLING_ENVTEST_CONTROLLERS"
VERSION = "PODLING_ENVTEST_KUBERNETES_VERSION"
WATCH_LAG = "PODLING_ENVTEST_WATCH_LAG"
TRUE, FALSE = ("true", "1"), ("false", "0", "")
AS_PODLING = {
    "allow-privileged": TRUE,
    "authorization-mode": ("RBAC", "Node,RBAC", "RBAC,Node"),
    "service-account-lookup": TRUE,
    "tls-min-version": ("VersionTLS12",),
    "endpoint-reconciler-type": ("lease", "master-count", "none"),
}
"""Flags that Podling does not have, with the values that ask for what it does."""
LISTS = ("api-audiences", "authorization-mode", "etcd-servers", "oidc-signing-algs")
"""Flags whose repetitions add up to one comma-separated value."""
SECURITY = re.compile(
    r"auth|admission|privileged|tls|cert|-ca-|key|token|oidc|service-account|requestheader|"
    r"encryption|secur|cors|egress|redirect"
)


@dataclass(slots=True)
class Sorted:
    """The flags of one start."""

    honored: list[str] = field(default_factory=list)
    """Arguments for `podling apiserver`."""
    warnings: list[str] = field(default_factory=list)
    gates: list[str] = field(default_factory=list)
    """The feature gates that are honored, as `NAME=BOOL`."""
    advertises: bool = True
    """Whether the server is published as an endpoint of the Service `kubernetes`."""


def mode(environment: Mapping[str, str]) -> Mode:
    """Return what runs beside the API server. Raises SettingsError."""
    values = {name: environment.get(name, "").lower() for name in (GC, CONTROLLERS)}
    for name, value in values.items():
        if value not in TRUE + FALSE:
            raise SettingsError(f"${name} must be true or false, not {value!r}")
    return "cluster" if values[CONTROLLERS] in TRUE else "gc" if values[GC] in TRUE else "api"


def version(environment: Mapping[str, str], gates: Sequence[str] = ()) -> versions.Version:
    """Return the version of Kubernetes to behave as. Raises SettingsError."""
    try:
        return versions.parse(environment.get(VERSION, ""), ",".join(gates))
    except ValueError as error:
        raise SettingsError(str(error)) from None


def lag(environment: Mapping[str, str]) -> float:
    """Return the seconds by which watch events are late. Raises SettingsError."""
    try:
        return watch_lag.parse(environment.get(WATCH_LAG, ""))
    except ValueError as error:
        raise SettingsError(f"${WATCH_LAG}: {error}") from None


def sort(
    arguments: Sequence[str],
    known: Collection[str],
    switches: Collection[str],
    kubernetes: str = "",
) -> Sorted:
    """`known` are the flags of `podling apiserver`, of which `switches` take no value. The version
    `kubernetes` decides which feature gates are honored.

    Raises SettingsError for a flag that concerns security and cannot be honored.
    """
    given: dict[str, list[str]] = {}
    for name, value in _pairs(arguments):
        given.setdefault(name, []).append(value)
    result = Sorted(advertises=given.get("endpoint-reconciler-type") != ["none"])
    for gate in filter(None, ",".join(given.pop("feature-gates", ())).split(",")):
        try:
            versions.parse(kubernetes, gate)
            result.gates.append(gate)
        except ValueError:
            result.warnings.append(f"--feature-gates={gate} has no effect in Podling")
    for name, values in given.items():
        for value in [",".join(values)] if name in LISTS else values:
            if name in switches:
                result.honored += [f"--{name}"] if value.lower() in TRUE else []
            elif name in known:
                result.honored.append(f"--{name}={value}")
            elif value in AS_PODLING.get(name, ()):
                continue
            elif SECURITY.search(name):
                only = f"; it has only --{name}={AS_PODLING[name][0]}" if name in AS_PODLING else ""
                raise SettingsError(f"Podling cannot honor --{name}, which concerns security{only}")
            else:
                result.warnings.append(f"--{name}={value} has no effect in Podling")
    return result


def _pairs(arguments: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Yield the name and value of `--name=value`, of `--name value`, and of a bare `--name`."""
    rest = list(arguments)
    while rest:
        word = rest.pop(0)
        if not word.startswith("-"):
            raise SettingsError(f"{word!r} is not a flag")
        name, has_value, value = word.lstrip("-").partition("=")
        if not has_value:
            value = rest.pop(0) if rest and not rest[0].startswith("-") else "true"
        yield name, value
