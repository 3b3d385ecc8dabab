"""Validates a Gateway and merges its ListenerSets into it. Pure."""

import logging
from collections.abc import Iterable
from dataclasses import dataclass, field

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.proxy.gateway import api, listeners
from podling.proxy.gateway.api import Condition
from podling.proxy.gateway.listeners import GatewayListener
from podling.proxy.gateway.references import References, Unresolved
from podling.proxy.http_core.table import Certificate

log = logging.getLogger(__name__)

NO_PARAMETERS = "Podling's Gateways take no parameters; remove the parametersRef."


@dataclass(frozen=True, slots=True)
class Parent:
    """A Gateway or a ListenerSet, to whose listeners routes attach."""

    source: Object
    accepted: Condition
    listeners: tuple[GatewayListener, ...] = ()


@dataclass(slots=True)
class Gateway:
    """A Gateway of one of Podling's classes."""

    own: Parent
    listener_sets: list[Parent] = field(default_factory=list)
    """Those that name this Gateway, whether it allows them or not."""
    client_certificate: Certificate | None = None
    resolved: Condition = field(default=api.holds(api.RESOLVED_REFS))

    @property
    def parents(self) -> list[Parent]:
        return [self.own, *self.listener_sets]

    @property
    def listeners(self) -> list[GatewayListener]:
        """The accepted listeners, with those of its ListenerSets; none if it is not accepted."""
        parents = self.parents if self.own.accepted.status else ()
        return [one for parent in parents for one in parent.listeners if one.accepted.status]


def class_condition(gateway_class: Object) -> Condition:
    """Return the Accepted condition of a GatewayClass that names Podling's controller."""
    if gateway_class["spec"].get("parametersRef"):
        return Condition(api.ACCEPTED, False, "InvalidParameters", NO_PARAMETERS)
    return api.holds(api.ACCEPTED)


def parent_id(source: Object, ref: Object) -> api.Id | None:
    """Return what a parentRef names, or None if that is not a kind of Gateway API."""
    if ref.get("group", api.GROUP) != api.GROUP:
        return None
    namespace = ref.get("namespace") or meta.namespace(source)
    return ref.get("kind") or api.GATEWAY, meta.join_key(namespace, ref.get("name") or "")


def read(
    source: Object, gateway_class: Object, listener_sets: Iterable[Object], references: References
) -> Gateway:
    """Return a Gateway with the ListenerSets that name it. The older of two wins a conflict."""
    found = listeners.read(source, source, (), references)
    accepted = _refusal(source["spec"], gateway_class) or _by_listeners(
        found, [one for one in found if one.accepted.status]
    )
    gateway = Gateway(Parent(source, accepted, tuple(found)))
    if ref := ((source["spec"].get("tls") or {}).get("backend") or {}).get("clientCertificateRef"):
        try:
            reason = "InvalidClientCertificateRef"
            gateway.client_certificate = references.certificate(source, ref, reason)
        except Unresolved as error:
            gateway.resolved = error.condition
    if gateway.resolved.status and (names := [o.name for o in found if not o.resolved.status]):
        message = f"These listeners have invalid references: {', '.join(names)}."
        gateway.resolved = Condition(api.RESOLVED_REFS, False, "ListenersNotResolved", message)
    for listener_set in sorted(listener_sets, key=api.age):
        try:
            parent = _read_set(listener_set, gateway.own, found, references)
        except api.MALFORMED as error:
            log.warning("the ListenerSet %s is malformed: %r", meta.key(listener_set), error)
        else:
            gateway.listener_sets.append(parent)
            found += parent.listeners
    return gateway


def _refusal(spec: Object, gateway_class: Object) -> Condition | None:
    if not class_condition(gateway_class).status:
        message = f"The GatewayClass {meta.name(gateway_class)} is not accepted."
        return Condition(api.ACCEPTED, False, "InvalidParameters", message)
    if (spec.get("infrastructure") or {}).get("parametersRef"):
        return Condition(api.ACCEPTED, False, "InvalidParameters", NO_PARAMETERS)
    if any(one.get("type", "IPAddress") != "IPAddress" for one in spec.get("addresses") or ()):
        message = "Only addresses of the type IPAddress are supported."
        return Condition(api.ACCEPTED, False, "UnsupportedAddress", message)
    return None


def _by_listeners(found: list[GatewayListener], good: list[GatewayListener]) -> Condition:
    if bad := [one.name for one in found if one not in good]:
        message = f"These listeners are not valid: {', '.join(bad)}."
        return Condition(api.ACCEPTED, bool(good), "ListenersNotValid", message)
    return api.holds(api.ACCEPTED)


def _read_set(
    source: Object, gateway: Parent, earlier: list[GatewayListener], references: References
) -> Parent:
    allowed = (gateway.source["spec"].get("allowedListeners") or {}).get("namespaces") or {}
    if not listeners.admits(allowed, "None", gateway.source, meta.namespace(source), references):
        message = "The Gateway's allowedListeners do not include this namespace."
        return Parent(source, Condition(api.ACCEPTED, False, "NotAllowed", message))
    if not gateway.accepted.status:
        message = "The Gateway is not accepted."
        return Parent(source, Condition(api.ACCEPTED, False, "ParentNotAccepted", message))
    found = listeners.read(source, gateway.source, earlier, references)
    valid = [one for one in found if one.is_valid]
    return Parent(source, _by_listeners(found, valid), tuple(found))
