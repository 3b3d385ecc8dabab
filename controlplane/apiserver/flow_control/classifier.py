"""Assigns each request to its flow, by the FlowSchemas and priority levels. Pure."""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import replace
from weakref import WeakValueDictionary

from podling.controlplane.apiserver.flow_control import levels, matching
from podling.controlplane.apiserver.flow_control.levels import Counts, Flow, Level
from podling.controlplane.apiserver.request.routes import Route
from podling.controlplane.apiserver.strategies import flow_control_objects
from podling.controlplane.apiserver.users import NODES, User
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

SCHEMA_UID, LEVEL_UID = "X-Kubernetes-PF-FlowSchema-UID", "X-Kubernetes-PF-PriorityLevel-UID"
CATCH_ALL = "catch-all"
CONTROL_PLANE = frozenset({"system:kube-controller-manager", "system:kube-scheduler"})
HOLLOW_NODES = "podling:hollow-nodes"
"""The one user of all hollow nodes, which is classified as a node."""
REMEMBERED, KEY_MAX = 4096, 4096
"""The most classifications that are cached, and the most characters in the key of one."""


class Classifier:
    """Caches the flow of each kind of request. Call `invalidate` when the objects change."""

    def __init__(
        self, schemas: Mapping[str, Object], configurations: Mapping[str, Object], seats: int
    ) -> None:
        """`schemas` and `configurations` are live views of the objects, by name."""
        self.levels: dict[str, Level] = {}
        self.counts: defaultdict[tuple[str, str], Counts] = defaultdict(Counts)
        """The counters by the names of FlowSchema and priority level."""
        self._schemas = schemas
        self._configurations = configurations
        self._seats = seats
        self._ordered: list[tuple[Object, Object]] = []
        """Each usable FlowSchema with its priority level, by precedence; empty if out of date."""
        self._flows: WeakValueDictionary[tuple[object, ...], Flow] = WeakValueDictionary()
        self._known: dict[tuple[object, ...], Flow] = {}

    def invalidate(self) -> None:
        self._ordered = []
        self._known.clear()

    def classify(self, user: User, route: Route) -> Flow:
        target = route.resource or route.path
        key = (
            user.name,
            user.groups,
            route.verb,
            route.group,
            target,
            route.subresource,
            route.namespace,
            route.is_resource,
        )
        try:
            return self._known[key]
        except KeyError:
            flow = self._flow(user, route)
        if len(self._known) >= REMEMBERED:
            self._known.clear()
        if len(route.path) + len(user.name) + sum(map(len, user.groups)) <= KEY_MAX:
            self._known[key] = flow
        return flow

    def refresh(self) -> None:
        """Bring the levels and the order of the FlowSchemas up to date."""
        if self._ordered:
            return
        configurations = _with_mandatory(
            self._configurations, flow_control_objects.MANDATORY_LEVELS
        )
        specs = {name: each["spec"] for name, each in configurations.items()}
        limits = levels.limits(specs, self._seats)
        # A deleted level lives on in its flows until its queues are empty.
        self.levels = {name: self.levels.get(name) or Level(name) for name in limits}
        for name, level in self.levels.items():
            level.limits = limits[name]
        schemas = _with_mandatory(self._schemas, flow_control_objects.MANDATORY_SCHEMAS)
        self._ordered = [
            (schema, configurations[level_name(schema)])
            for schema in sorted(schemas.values(), key=_precedence)
            if level_name(schema) in configurations
        ]
        current = {(meta.name(schema), meta.name(level)) for schema, level in self._ordered}
        for pair in self.counts.keys() - current:
            del self.counts[pair]

    def _flow(self, user: User, route: Route) -> Flow:
        self.refresh()
        if user.name == HOLLOW_NODES:
            user = replace(user, groups=(*user.groups, NODES))
        schema, configuration = next(
            (pair for pair in self._ordered if matching.matches(pair[0]["spec"], user, route)),
            None,
        ) or next(pair for pair in self._ordered if meta.name(pair[0]) == CATCH_ALL)
        name, level = meta.name(schema), self.levels[meta.name(configuration)]
        is_component = user.name in CONTROL_PLANE or NODES in user.groups
        distinguisher = matching.distinguisher(schema["spec"], user, route)
        key = name, meta.uid(schema), level, meta.uid(configuration), distinguisher, is_component
        flow = self._flows.get(key)
        if flow is None:
            headers = {SCHEMA_UID: meta.uid(schema), LEVEL_UID: meta.uid(configuration)}
            flow = Flow(name, level, self.counts[name, level.name], headers, is_component)
            self._flows[key] = flow
        return flow


def level_name(schema: Object) -> str:
    """Return the name of the priority level that a FlowSchema refers to."""
    return str((schema["spec"].get("priorityLevelConfiguration") or {}).get("name", ""))


def _precedence(schema: Object) -> tuple[int, str]:
    return schema["spec"].get("matchingPrecedence") or 1000, meta.name(schema)


def _with_mandatory(found: Mapping[str, Object], specs: Mapping[str, Object]) -> dict[str, Object]:
    """Add the mandatory objects, which apply before they are stored and while they are deleted."""
    mandatory = {meta.name(each): each for each in flow_control_objects.objects(specs)}
    return mandatory | {name: each for name, each in found.items() if each.get("spec")}
