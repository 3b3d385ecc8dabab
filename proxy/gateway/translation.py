"""Keeps the translation of all Gateway API objects current, redoing only what changed. Pure.

    translation.put("HTTPRoute", key, route)
    translation.touch("Service", key)
    changes = translation.update()

A route's rules are kept until it changes, or something that was read to make them. Gateways are
few, so they are all read again when any of their inputs changes, and every route is attached anew.
"""

import contextlib
import logging
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from podling.kube import kinds
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.proxy.gateway import api, attachments, gateways, route_rules
from podling.proxy.gateway.api import Condition, Id
from podling.proxy.gateway.attachments import Attached
from podling.proxy.gateway.gateways import Gateway, Parent
from podling.proxy.gateway.references import Lookup, References
from podling.proxy.gateway.route_backends import RouteBackends
from podling.proxy.gateway.route_rules import Routing
from podling.proxy.http_core.table import Certificate
from podling.proxy.routes.grants import Referent

log = logging.getLogger(__name__)

_IDENTITY = ("namespace", "name", "uid", "generation", "creationTimestamp")
_LISTED_BY_NAMESPACE = (api.REFERENCE_GRANT, api.BACKEND_TLS_POLICY)
_REFERENTS = {kind.kind: kind for kind in (kinds.SECRET, kinds.CONFIG_MAP)}

Policies = dict[str, tuple[Condition, ...]]
"""The conditions of BackendTLSPolicies, by their keys."""


class Attachment(NamedTuple):
    """What one route adds to one Gateway and its ListenerSets."""

    listeners: Attached
    routing: Routing
    policies: Policies


class Changes(NamedTuple):
    """The Gateways and routes whose translation may have changed, with those that are gone."""

    gateways: set[str]
    routes: set[Id]


@dataclass(slots=True)
class Route:
    """A route and what has been computed from it."""

    source: Object
    references: References
    routings: dict[Certificate | None, tuple[Routing, Policies]] = field(default_factory=dict)
    """The rules for each client certificate that its Gateways present to backends."""
    parents: list[tuple[Object, tuple[Condition, ...]]] = field(default_factory=list)
    """Each parentRef that names one of Podling's Gateways or ListenerSets, with its conditions."""


class Translation:
    """The Gateways of Podling's classes, and the routes that are attached to them."""

    def __init__(self, lookup: Lookup) -> None:
        self._lookup = lookup
        self._objects: dict[str, dict[str, Object]] = {kind: {} for kind in api.PLURALS}
        self._by_namespace: dict[Id, dict[str, Object]] = {}
        self._references = References(lookup, self._by_namespace)
        """What the Gateways and the attaching of routes have read."""
        self._readers: dict[Id, set[Id]] = {}
        """The routes whose rules depend on each object."""
        self._parents: dict[Id, tuple[str, Parent]] = {}
        self._stale_gateways = False
        self._stale_routes: set[Id] = set()
        self.gateways: dict[str, Gateway] = {}
        self.routes: dict[Id, Route] = {}
        self.attachments: dict[str, dict[Id, Attachment]] = {}
        """For each Gateway's key, the attachment of each route."""

    def source(self, kind: str, key: str) -> Object | None:
        """Return the identity and the spec of an object, as it was last `put`."""
        return self._objects[kind].get(key)

    def put(self, kind: str, key: str, obj: Object | None) -> bool:
        """Take an object of Gateway API, or None if it is gone. Returns whether its spec is new."""
        old, new = self.source(kind, key), obj and _without_status(obj)
        if (old and old["metadata"]) == (new and new["metadata"]):
            return False
        _assign(self._objects[kind], key, new)
        if kind in api.ROUTES:
            self._stale_routes.add((kind, key))
        elif kind in _LISTED_BY_NAMESPACE:
            listed = (kind, meta.split_key(key)[0])
            _assign(self._by_namespace.setdefault(listed, {}), key, new)
            if not self._by_namespace[listed]:
                del self._by_namespace[listed]
            self.touch(*listed)
        else:
            self._stale_gateways = True
        return True

    def touch(self, kind: str, key: str) -> bool:
        """Note a change of an object that `lookup` returns. Returns whether anything uses it."""
        readers = self._readers.get((kind, key), ())
        self._stale_routes.update(readers)
        if (kind, key) in self._references.reads:
            self._stale_gateways = True
            return True
        return bool(readers)

    def update(self) -> Changes:
        """Bring `gateways`, `routes` and `attachments` up to date."""
        changes = Changes(set(), self._stale_routes)
        self._stale_routes = set()
        for route_id in changes.routes:
            self._renew(route_id, changes)
        if self._stale_gateways:
            self._stale_gateways = False
            changes.gateways.update(self.gateways)
            self._read_gateways()
            changes.gateways.update(self.gateways)
            changes.routes.update(self.routes)
        for route_id in changes.routes & self.routes.keys():
            route = self.routes[route_id]
            try:
                attached = self._attach(route)
            except api.MALFORMED as error:
                log.warning("the %s %s is malformed: %r", *route_id, error)
                route.parents, attached = [], {}
            for read in route.references.reads:
                self._readers.setdefault(read, set()).add(route_id)
            for key, attachment in attached.items():
                self.attachments[key][route_id] = attachment
                changes.gateways.add(key)
        return changes

    def is_current(self, kind: str, key: str) -> bool:
        """Whether the last `update` has taken account of all changes that affect an object."""
        if kind == api.BACKEND_TLS_POLICY and self._stale_routes:
            return not self._stale_routes & self._readers.get((kind, meta.split_key(key)[0]), set())
        return not self._stale_gateways and (kind, key) not in self._stale_routes

    def referents(self) -> set[Referent]:
        """Return the Secrets and ConfigMaps that are referred to with permission."""
        reads = (*self._references.reads, *self._readers)
        return {(_REFERENTS[kind], key) for kind, key in reads if kind in _REFERENTS}

    def parent(self, kind: str, key: str) -> tuple[str, Parent] | None:
        """Return one of Podling's Gateways or ListenerSets, after the key of its Gateway."""
        return self._parents.get((kind, key))

    def attached_routes(self, gateway: str) -> Counter[object]:
        """Return the number of accepted routes on each listener of a Gateway."""
        return Counter(
            listener
            for attachment in self.attachments[gateway].values()
            if attachment.routing.conditions[0].status
            for listener in attachment.listeners
        )

    def policy_ancestors(self, policy: str) -> Iterator[tuple[str, tuple[Condition, ...]]]:
        """Yield the key of each Gateway that routes to a policy's target, and the conditions."""
        for key, attached in sorted(self.attachments.items()):
            found = [one.policies[policy] for one in attached.values() if policy in one.policies]
            if found:
                yield key, min(found)  # A target on which it is not accepted comes first.

    def _renew(self, route_id: Id, changes: Changes) -> None:
        """Forget all that was computed from a route."""
        if old := self.routes.pop(route_id, None):
            for read in old.references.reads:
                self._readers[read].discard(route_id)
                if not self._readers[read]:
                    del self._readers[read]
            for key, attached in self.attachments.items():
                if attached.pop(route_id, None):
                    changes.gateways.add(key)
        if source := self.source(*route_id):
            self.routes[route_id] = Route(source, References(self._lookup, self._by_namespace))

    def _read_gateways(self) -> None:
        self._references.reads.clear()
        listener_sets = defaultdict(list)
        for one in self._objects[api.LISTENER_SET].values():
            with contextlib.suppress(*api.MALFORMED):
                listener_sets[gateways.parent_id(one, one["spec"]["parentRef"])].append(one)
        self.gateways = {}
        for key, source in self._objects[api.GATEWAY].items():
            try:
                owner = self.source(api.GATEWAY_CLASS, source["spec"]["gatewayClassName"])
                if owner and owner["spec"]["controllerName"] == api.CONTROLLER:
                    named = listener_sets[api.GATEWAY, key]
                    self.gateways[key] = gateways.read(source, owner, named, self._references)
            except api.MALFORMED as error:
                log.warning("the Gateway %s is malformed: %r", key, error)
        self.attachments = {key: {} for key in self.gateways}
        self._parents = {
            (parent.source["kind"], meta.key(parent.source)): (key, parent)
            for key, gateway in self.gateways.items()
            for parent in gateway.parents
        }

    def _attach(self, route: Route) -> dict[str, Attachment]:
        found: dict[str, Attachment] = {}
        earlier, route.routings, route.parents = route.routings, {}, []
        for ref in route.source["spec"].get("parentRefs") or ():
            parent_id = gateways.parent_id(route.source, ref)
            if parent_id not in self._parents:
                continue
            key, parent = self._parents[parent_id]
            certificate = self.gateways[key].client_certificate
            if certificate not in route.routings:
                route.routings[certificate] = earlier.get(certificate) or _rules(route, certificate)
            routing, policies = route.routings[certificate]
            attached = attachments.attach(route.source, ref, parent, self._references)
            if isinstance(attached, Condition):
                route.parents.append((ref, (attached, routing.conditions[1])))
            else:
                route.parents.append((ref, routing.conditions))
                found.setdefault(key, Attachment({}, routing, policies)).listeners.update(attached)
        return found


def _rules(route: Route, client_certificate: Certificate | None) -> tuple[Routing, Policies]:
    backends = RouteBackends(route.source, route.references, client_certificate)
    return route_rules.translate(route.source, backends.resolve), backends.policies


def _without_status(obj: Object) -> Object:
    """Return the parts of an object that can only change together with its generation."""
    metadata = {name: obj["metadata"][name] for name in _IDENTITY if name in obj["metadata"]}
    named = {"apiVersion": obj["apiVersion"], "kind": obj["kind"]}
    return named | {"metadata": metadata, "spec": obj.get("spec") or {}}


def _assign(objects: dict[str, Object], key: str, obj: Object | None) -> None:
    if obj is None:
        del objects[key]
    else:
        objects[key] = obj
