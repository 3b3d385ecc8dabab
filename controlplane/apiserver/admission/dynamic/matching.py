"""Decides from its rules and selectors whether a webhook or policy concerns a request. Pure."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from podling.kube.kinds import Kind
from podling.kube.objects import label_selectors
from podling.kube.objects.label_selectors import LabelSelector
from podling.kube.objects.meta import Object

_EVERYTHING: Object = {
    "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*/*"], "operations": ["*"],
}  # fmt: skip


class Selection(NamedTuple):
    """What is left to check of `Criteria` once the resource and the operation are known."""

    included: tuple[tuple[Sequence[str], Kind], ...]
    """For each rule that matches, its `resourceNames` and the version that it asks for."""
    excluded: frozenset[str]
    namespaces: LabelSelector | None
    objects: LabelSelector | None

    def kind_for(self, name: str) -> Kind | None:
        """Return the version in which the object of this name is shown, or None to skip it."""
        if name not in self.excluded:
            for names, kind in self.included:
                if not names or name in names:
                    return kind
        return None


class Criteria:
    """The rules and selectors of a webhook, of `matchConstraints` or of `matchResources`."""

    def __init__(self, spec: Object, *, needs_rules: bool = True) -> None:
        """Without `needs_rules`, no rules mean all resources. Raises SelectorError."""
        rules = spec.get("rules") or spec.get("resourceRules") or []
        self._rules: list[Object] = rules if rules or needs_rules else [_EVERYTHING]
        self._exclusions: list[Object] = spec.get("excludeResourceRules") or []
        self._is_exact = spec.get("matchPolicy") == "Exact"
        self._namespaces = _selector(spec.get("namespaceSelector"))
        self._objects = _selector(spec.get("objectSelector"))

    def select(
        self, versions: Sequence[Kind], subresource: str, operation: str
    ) -> Selection | None:
        """Return None if no such request matches. The request's own version comes first."""

        def matching(rules: list[Object]) -> Iterator[tuple[Sequence[str], Kind]]:
            for kinds in (versions[:1], () if self._is_exact else versions[1:]):
                for rule in rules:
                    for kind in kinds:
                        if _matches(rule, kind, subresource, operation):
                            yield rule.get("resourceNames") or (), kind

        included = tuple(matching(self._rules))
        excluded = [names for names, _ in matching(self._exclusions)]
        if not included or not all(excluded):
            return None
        return Selection(included, frozenset().union(*excluded), self._namespaces, self._objects)


def _selector(given: Object | None) -> LabelSelector | None:
    selector = label_selectors.from_object(given or {})
    return None if selector.matches_everything else selector


def _matches(rule: Object, kind: Kind, subresource: str, operation: str) -> bool:
    wanted = {"operations": operation, "apiGroups": kind.group, "apiVersions": kind.version}
    resources = (each.partition("/") for each in rule.get("resources") or ())
    return (
        all(not {"*", value}.isdisjoint(rule.get(field) or ()) for field, value in wanted.items())
        and (rule.get("scope") or "*") in ("*", "Namespaced" if kind.namespaced else "Cluster")
        and any(
            plural in ("*", kind.plural) and part in ("*", subresource)
            for plural, _, part in resources
        )
    )
