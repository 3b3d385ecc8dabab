"""PolicyRules: what one allows, what several cover, and how they are printed.

Source: the Kubernetes document "Using RBAC Authorization", the type `rbac/v1 PolicyRule`, and
upstream's behaviour where these are silent: `*` alone matches all resources with their
subresources, `*/scale` for one subresource of all; a path ending in `*` for all that begin so.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import product
from typing import Any

from podling.controlplane.apiserver.authorization.authz import Attributes
from podling.kube.objects.meta import Object

ALL = "*"


@dataclass(frozen=True, slots=True)
class PolicyRule:
    """Allows `verbs` on resources, or on paths that are none; never on both at once."""

    verbs: tuple[str, ...]
    api_groups: tuple[str, ...] = ()
    resources: tuple[str, ...] = ()
    """`pods`, `pods/log`, `*/scale`, `*`."""
    resource_names: tuple[str, ...] = ()
    """None at all: every name. Otherwise a request without a name, such as a list, is not
    covered."""
    non_resource_urls: tuple[str, ...] = ()

    @staticmethod
    def from_object(rule: Mapping[str, Any]) -> "PolicyRule":
        return PolicyRule(
            tuple(rule.get("verbs") or ()),
            tuple(rule.get("apiGroups") or ()),
            tuple(rule.get("resources") or ()),
            tuple(rule.get("resourceNames") or ()),
            tuple(rule.get("nonResourceURLs") or ()),
        )

    def to_object(self) -> Object:
        fields = {
            "apiGroups": self.api_groups,
            "nonResourceURLs": self.non_resource_urls,
            "resourceNames": self.resource_names,
            "resources": self.resources,
        }
        given: Object = {name: list(values) for name, values in fields.items() if values}
        return {**given, "verbs": list(self.verbs)}

    def allows_object(self, attributes: Attributes) -> bool:
        """Whether verb, group and name fit; that the resource does is for the caller to know."""
        verbs, groups, names = self.verbs, self.api_groups, self.resource_names
        return (
            (attributes.verb in verbs or ALL in verbs)
            and (attributes.group in groups or ALL in groups)
            and (not names or attributes.name in names)
        )

    def allows_path(self, verb: str, path: str) -> bool:
        return (verb in self.verbs or ALL in self.verbs) and any(
            _path_covers(url, path) for url in self.non_resource_urls
        )

    def covers(self, part: "PolicyRule") -> bool:
        """Whether this rule alone grants all that `part` does; `part` is as `parts` makes them."""
        return (
            _has_all(self.verbs, part.verbs)
            and _has_all(self.api_groups, part.api_groups)
            and all(_resource_covers(self.resources, one) for one in part.resources)
            and (
                not self.resource_names
                or (
                    bool(part.resource_names) and set(part.resource_names) <= {*self.resource_names}
                )
            )
            and all(
                any(_path_covers(own, url) for own in self.non_resource_urls)
                for url in part.non_resource_urls
            )
        )

    def parts(self) -> Iterable["PolicyRule"]:
        """Rules of one verb and one resource, name or path each, which together say the same."""
        names: list[tuple[str, ...]] = [(name,) for name in self.resource_names] or [()]
        for group, resource, verb, name in product(
            self.api_groups, self.resources, self.verbs, names
        ):
            yield PolicyRule((verb,), (group,), (resource,), name)
        for url, verb in product(self.non_resource_urls, self.verbs):
            yield PolicyRule((verb,), non_resource_urls=(url,))

    def __str__(self) -> str:
        """`{APIGroups:[""], Resources:["pods"], Verbs:["get"]}`, as refusals print it."""
        fields = {
            "APIGroups": self.api_groups,
            "Resources": self.resources,
            "NonResourceURLs": self.non_resource_urls,
            "ResourceNames": self.resource_names,
            "Verbs": self.verbs,
        }
        shown = (f"{name}:{quoted(values)}" for name, values in fields.items() if values)
        return f"{{{', '.join(shown)}}}"


class RuleSet:
    """The rules of one role, found by resource: a decision looks at the few that may fit."""

    def __init__(self, rules: Iterable[PolicyRule]) -> None:
        self.rules = tuple(rules)
        self._paths = tuple(rule for rule in self.rules if rule.non_resource_urls)
        self._by_resource: dict[str, list[PolicyRule]] = {}
        for rule in self.rules:
            for resource in rule.resources:
                self._by_resource.setdefault(resource, []).append(rule)

    def allows(self, attributes: Attributes) -> bool:
        if not attributes.is_resource:
            return any(rule.allows_path(attributes.verb, attributes.path) for rule in self._paths)
        resource, subresource = attributes.resource, attributes.subresource
        patterns = (
            (f"{resource}/{subresource}", ALL, f"{ALL}/{subresource}")
            if subresource
            else (resource, ALL)
        )
        for pattern in patterns:
            for rule in self._by_resource.get(pattern, ()):
                if rule.allows_object(attributes):
                    return True
        return False


def rules_of(role: Mapping[str, Any]) -> tuple[PolicyRule, ...]:
    """The rules of a Role or ClusterRole."""
    return tuple(map(PolicyRule.from_object, role.get("rules") or ()))


def uncovered(owned: Sequence[PolicyRule], wanted: Iterable[PolicyRule]) -> list[PolicyRule]:
    """The parts of `wanted` that no rule of `owned` grants; empty if all are granted."""
    # Most often both sides have the same rules, and a role of all controllers has a thousand parts.
    whole = frozenset(owned)
    return [
        part
        for rule in wanted
        if rule not in whole
        for part in rule.parts()
        if not any(own.covers(part) for own in owned)
    ]


def compact(parts: Iterable[PolicyRule]) -> list[PolicyRule]:
    """Parts about the same resource made one; paths stay apart, as upstream prints them."""
    found: dict[PolicyRule, dict[str, None]] = {}
    for part in parts:
        subject = part if part.non_resource_urls else replace(part, verbs=())
        found.setdefault(subject, {}).update(dict.fromkeys(part.verbs))
    return [replace(subject, verbs=tuple(verbs)) for subject, verbs in found.items()]


def quoted(values: Iterable[str]) -> str:
    """A list of texts as Go prints it: `["get" "list"]`."""
    texts = (f'"{value}"' for value in values)
    return f"[{' '.join(texts)}]"


def _has_all(owned: tuple[str, ...], wanted: tuple[str, ...]) -> bool:
    return ALL in owned or set(wanted) <= set(owned)


def _resource_covers(owned: tuple[str, ...], resource: str) -> bool:
    if ALL in owned or resource in owned:
        return True
    _, slash, subresource = resource.partition("/")
    return bool(slash) and f"{ALL}/{subresource}" in owned


def _path_covers(owned: str, path: str) -> bool:
    return owned == path or (owned.endswith(ALL) and path.startswith(owned.rstrip(ALL)))
