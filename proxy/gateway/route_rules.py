"""Translates one HTTPRoute or GRPCRoute into rules and conditions, whatever its parent. Pure."""

from collections.abc import Callable, Iterable
from dataclasses import replace
from operator import itemgetter
from typing import Any, NamedTuple

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.proxy.gateway import api, filters, matches
from podling.proxy.gateway.api import Condition
from podling.proxy.gateway.matches import Precedence
from podling.proxy.gateway.references import Unresolved
from podling.proxy.http_core.table import Backend, Mirror, Protocol, Rule

Resolve = Callable[[Object], Backend]
"""Returns the backend for a backendRef, or raises Unresolved."""
Ranked = tuple[tuple[Precedence, tuple[str, str], int], Rule]
"""A rule after its sort key: the match's precedence, the route's age and its place in the route."""

PARTIALLY_INVALID = "PartiallyInvalid"
_RULE_FIELDS = frozenset({"name", "matches", "filters", "backendRefs", "timeouts", "retry"})


class Routing(NamedTuple):
    """What a route does for a parent that lets it attach."""

    rules: tuple[Ranked, ...]
    conditions: tuple[Condition, ...]
    """Accepted, ResolvedRefs, and PartiallyInvalid if only some rules are valid."""


def translate(route: Object, resolve: Resolve) -> Routing:
    """Return the rules of a route.

    A rule that cannot be carried out responds with status 500. Its requests must not reach another
    rule instead, because its filters may be what protects the backend.
    """
    reader = _RuleReader(route, resolve)
    given = route["spec"].get("rules") or [{}]
    problems = [
        f"spec.rules[{index}]: {problem}"
        for index, rule in enumerate(given)
        if (problem := reader.add(rule))
    ]
    conditions = [api.holds(api.ACCEPTED), reader.resolved]
    if len(problems) == len(given):
        conditions[0] = Condition(api.ACCEPTED, False, "UnsupportedValue", "; ".join(problems))
    elif problems:
        message = f"Dropped Rule {'; '.join(problems)}"  # The specification prescribes the prefix.
        conditions.append(Condition(PARTIALLY_INVALID, True, "UnsupportedValue", message))
    return Routing(tuple(reader.rules), tuple(conditions))


def ordered(rules: Iterable[Ranked]) -> tuple[Rule, ...]:
    """Return the rules of any number of routes in their order of precedence."""
    return tuple(map(itemgetter(1), sorted(rules, key=itemgetter(0))))


class _RuleReader:
    """Collects the rules of one route, and the first of its references that is not resolved."""

    def __init__(self, route: Object, resolve: Resolve) -> None:
        self._resolve = resolve
        self._grpc = route["kind"] == api.GRPC_ROUTE
        self._name = f"{route['kind'].lower()}/{meta.key(route)}"
        self._age = api.age(route)
        self.rules: list[Ranked] = []
        self.resolved = api.holds(api.RESOLVED_REFS)

    def add(self, rule: Object) -> str:
        """Add one `Rule` for each of the rule's matches. Returns what is wrong with it, if any."""
        problem = ""
        try:
            action = self._action(rule)
        except Unresolved as error:
            self._note(error)
            action = {"status": 500}
        except api.MALFORMED as error:
            problem, action = _explain(error), {"status": 500}
        for given in rule.get("matches") or [{}]:
            try:
                precedence, match = matches.grpc(given) if self._grpc else matches.http(given)
            except api.MALFORMED as error:
                problem = problem or _explain(error)
            else:
                rank = (precedence, self._age, len(self.rules))
                self.rules.append((rank, Rule(name=self._name, match=match, **action)))
        return problem

    def _action(self, rule: Object) -> dict[str, Any]:
        backends = tuple(map(self._backend, rule.get("backendRefs") or ()))
        if unknown := sorted(rule.keys() - _RULE_FIELDS):
            raise ValueError(f"{unknown[0]} is not supported")
        plain, mirrors = [], []
        for one in rule.get("filters") or ():
            if one["type"] == "ExtensionRef":
                kind = one["extensionRef"]["kind"]
                raise Unresolved("InvalidKind", f"Filters of the kind {kind} are not supported.")
            if one["type"] != "RequestMirror":
                plain.append(one)
            elif (backend := self._backend(one["requestMirror"]["backendRef"])).target:
                mirrors.append(Mirror(backend, filters.mirrored_fraction(one["requestMirror"])))
        action = filters.fields(plain) | {"backends": backends, "mirrors": tuple(mirrors)}
        if "timeouts" in rule:
            action["timeouts"] = filters.timeouts(rule["timeouts"])
        if "retry" in rule:
            action["retry"] = filters.retry(rule["retry"])
        return action

    def _backend(self, ref: Object) -> Backend:
        given = ref.get("filters") or ()
        for one in given:
            if one["type"] not in filters.HEADER_FILTERS:
                raise ValueError(f"the filter {one['type']} is not supported on a backendRef")
        try:
            backend = self._resolve(ref)
        except Unresolved as error:
            self._note(error)
            backend = Backend(None)
        protocol = Protocol.HTTP2 if self._grpc else backend.protocol
        weight = ref.get("weight", 1)
        return replace(backend, weight=weight, protocol=protocol, **filters.fields(given))

    def _note(self, error: Unresolved) -> None:
        if self.resolved.status:
            self.resolved = error.condition


def _explain(error: Exception) -> str:
    return f"{error} is missing" if isinstance(error, KeyError) else str(error)
