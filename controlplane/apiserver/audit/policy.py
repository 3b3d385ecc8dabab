"""An audit policy, which decides how much of a request is recorded. Pure.

Source: the Kubernetes reference "kube-apiserver Audit Configuration (v1)".
"""

from collections.abc import Iterator
from typing import Any, Literal

import msgspec
from msgspec import Struct

from podling.controlplane.apiserver.authorization.authz import Attributes
from podling.kube.encoding import config_fields, config_files
from podling.kube.objects import names

Level = Literal["None", "Metadata", "Request", "RequestResponse"]
Stage = Literal["RequestReceived", "ResponseStarted", "ResponseComplete", "Panic"]


class _Part(Struct, frozen=True, rename="camel"):
    pass


class Resources(_Part, frozen=True):
    group: str = ""
    resources: tuple[str, ...] = ()
    resource_names: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        if self.resource_names and not self.resources:
            raise ValueError("using resourceNames requires at least one resource")

    def matches(self, request: Attributes) -> bool:
        if self.group not in (request.group, "*"):
            return False
        if self.resource_names and request.name not in self.resource_names:
            return False
        names = {"*", request.full_resource, f"{request.resource}/*"}
        if request.subresource:
            names.add(f"*/{request.subresource}")
        return not self.resources or not names.isdisjoint(self.resources)


class Rule(_Part, frozen=True):
    """A level, and the requests that get it. An empty list matches every request."""

    level: Level
    users: tuple[str, ...] = ()
    user_groups: tuple[str, ...] = ()
    verbs: tuple[str, ...] = ()
    resources: tuple[Resources, ...] = ()
    namespaces: tuple[str, ...] = ()
    paths: tuple[str, ...] = msgspec.field(default=(), name="nonResourceURLs")
    omit_stages: tuple[Stage, ...] = ()
    omit_managed_fields: bool | None = None

    def __post_init__(self) -> None:
        if self.paths and (self.resources or self.namespaces):
            raise ValueError("rules cannot apply to both regular resources and non-resource URLs")
        for path in self.paths:
            if path != "*" and (not path.startswith("/") or "*" in path[:-1]):
                raise ValueError("a non-resource URL must begin with '/', and may only end in '*'")

    def matches(self, request: Attributes) -> bool:
        if (
            (self.users and request.user.name not in self.users)
            or (self.user_groups and set(self.user_groups).isdisjoint(request.user.groups))
            or (self.verbs and request.verb not in self.verbs)
        ):
            return False
        if not request.is_resource:
            return not (self.resources or self.namespaces) and (
                not self.paths or any(_is_below(request.path, each) for each in self.paths)
            )
        return (
            not self.paths
            and (not self.namespaces or request.namespace in self.namespaces)
            and (not self.resources or any(each.matches(request) for each in self.resources))
        )


def _is_below(path: str, pattern: str) -> bool:
    return path.startswith(pattern[:-1]) if pattern.endswith("*") else path == pattern


class Verdict(Struct, frozen=True):
    """What to record of a request."""

    level: Level
    omitted: frozenset[Stage]
    omits_managed_fields: bool


class Policy(_Part, frozen=True):
    api_version: Literal["audit.k8s.io/v1"]
    kind: Literal["Policy"]
    rules: tuple[Rule, ...]
    omit_stages: tuple[Stage, ...] = ()
    omit_managed_fields: bool = False
    metadata: dict[str, Any] | None = None

    def __post_init__(self) -> None:
        if not self.rules:
            raise ValueError("it has no rules")

    @property
    def names(self) -> frozenset[str]:
        """The object names that rules mention. All other names get the same verdict."""
        groups = (group for rule in self.rules for group in rule.resources)
        return frozenset(name for group in groups for name in group.resource_names)

    def verdict(self, request: Attributes) -> Verdict | None:
        """Return the verdict of the first rule that matches; None if nothing is recorded."""
        rule = next((each for each in self.rules if each.matches(request)), None)
        if rule is None or rule.level == "None":
            return None
        omits = rule.omit_managed_fields
        return Verdict(
            rule.level,
            frozenset((*self.omit_stages, *rule.omit_stages)),
            self.omit_managed_fields if omits is None else omits,
        )


def parse(text: str | bytes) -> Policy:
    """Parse a policy file, and refuse what kube-apiserver refuses. Raises ValueError."""
    policy = parse_stored(text)
    if mistakes := _invalid_groups(policy):
        raise ValueError(f"not a valid audit Policy: {mistakes[0]}")
    return policy


def parse_stored(text: str | bytes) -> Policy:
    """Parse a policy that an earlier release may have accepted. Raises ValueError."""
    try:
        return config_fields.convert(config_files.parse(text), Policy)
    except ValueError as error:
        raise ValueError(f"not a valid audit Policy: {error}") from None


def warnings(text: str | bytes) -> list[str]:
    """Return the parts of a policy that `parse_stored` accepts, but that have no effect."""
    policy = parse_stored(text)
    unknown = _unknown_fields(config_files.parse(text), msgspec.to_builtins(policy), "")
    ignored = [f"the unknown field {path.lstrip('.')} is ignored" for path in unknown]
    return [f"in the audit policy, {each}" for each in (*ignored, *_invalid_groups(policy))]


def _invalid_groups(policy: Policy) -> list[str]:
    return [
        f"the group {each.group!r} matches nothing: it must be the name of an API group, "
        "without a version"
        for rule in policy.rules
        for each in rule.resources
        if each.group not in ("", "*") and names.dns_subdomain_errors(each.group)
    ]


def _unknown_fields(given: Any, parsed: Any, path: str) -> Iterator[str]:
    if isinstance(given, list):
        for index, pair in enumerate(zip(given, parsed, strict=True)):
            yield from _unknown_fields(*pair, f"{path}[{index}]")
    elif isinstance(given, dict) and path != ".metadata":
        for key, value in given.items():
            if key in parsed:
                yield from _unknown_fields(value, parsed[key], f"{path}.{key}")
            else:
                yield f"{path}.{key}"


_WRITES = ("create", "update", "patch", "delete", "deletecollection")
_STREAMS = ("pods/exec", "pods/attach", "pods/portforward")
_HEARTBEATS = (
    Resources("coordination.k8s.io", ("leases",)),
    Resources("", ("nodes/status", "events")),
    Resources("events.k8s.io", ("events",)),
)
_QUESTIONS = (
    Resources("authentication.k8s.io", ("tokenreviews", "selfsubjectreviews")),
    Resources("authorization.k8s.io"),
)
_COMPONENTS = ("system:kube-scheduler", "system:kube-controller-manager", "podling:hollow-nodes")
_RENEWALS = ("create", "update", "patch")

DEFAULT = Policy(
    "audit.k8s.io/v1",
    "Policy",
    (
        Rule("None", users=_COMPONENTS, verbs=_RENEWALS, resources=_HEARTBEATS),
        Rule("None", user_groups=("system:nodes",), verbs=_RENEWALS, resources=_HEARTBEATS),
        Rule("None", resources=_QUESTIONS),
        Rule("Metadata", resources=(Resources("", ("secrets", *_STREAMS)),)),
        Rule("Metadata", verbs=_WRITES),
        Rule("Metadata", verbs=("post", "put", "delete"), paths=("/podling/v1/*",)),
        # A gRPC call has this path if its credentials were refused before its request was read.
        Rule("Metadata", paths=("/podling.cluster.v1.*",)),
    ),
    omit_stages=("RequestReceived",),
)
"""Records writes, reads of Secrets and access to containers, without any object's content."""
