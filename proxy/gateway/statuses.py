"""Computes the new status of an object from its conditions, keeping what others wrote. Pure.

Every function takes the object as it is stored, with its generation and its current status, and
`now` as Unix time. The result equals the current status if nothing has changed.
"""

from collections.abc import Iterable, Mapping, Sequence

from podling.kube.objects import conditions, meta
from podling.kube.objects.meta import Object
from podling.proxy.gateway import api
from podling.proxy.gateway.api import Condition
from podling.proxy.gateway.gateways import Gateway, Parent
from podling.proxy.gateway.listeners import GatewayListener
from podling.proxy.gateway.route_rules import PARTIALLY_INVALID

Entries = Iterable[tuple[Object, Sequence[Condition]]]
"""References to parents, each with its conditions."""

ANCESTORS_MAX = 16
MESSAGE_MAX = 4096
_INSECURE = "InsecureFrontendValidationMode"
_ONLY_WHILE_TRUE = (PARTIALLY_INVALID, _INSECURE)
_STATUS = {True: conditions.TRUE, False: conditions.FALSE, None: conditions.UNKNOWN}


def of_route(route: Object, controller: str, parents: Entries, now: float) -> Object:
    """Return a route's status with exactly these entries of `controller`, and all of others."""
    return _with_entries(route, ("parents", "parentRef"), controller, parents, now)


def of_policy(
    policy: Object, gateways: Iterable[tuple[str, Sequence[Condition]]], now: float
) -> Object:
    """Return a policy's status with the conditions for these Gateways, as many as fit."""
    entries = []
    for key, found in gateways:
        namespace, name = meta.split_key(key)
        ref = {"group": api.GROUP, "kind": api.GATEWAY, "namespace": namespace, "name": name}
        entries.append((ref, found))
    stored = (policy.get("status") or {}).get("ancestors") or ()
    room = ANCESTORS_MAX - sum(one.get("controllerName") != api.CONTROLLER for one in stored)
    return _with_entries(policy, ("ancestors", "ancestorRef"), api.CONTROLLER, entries[:room], now)


def of_class(obj: Object, accepted: Condition, features: Iterable[str], now: float) -> Object:
    status = with_conditions(obj.get("status"), [accepted], obj, now)
    listed = [{"name": name} for name in sorted(features)]
    return status | {"supportedFeatures": listed} if listed else status


def of_gateway(
    obj: Object,
    gateway: Gateway,
    programmed: Condition,
    attached: Mapping[object, int],
    now: float,
) -> Object:
    """Return a Gateway's status without its addresses. `attached` counts each listener's routes."""
    found = [programmed, gateway.resolved]
    verifications = filter(None, (one.client_verification for one in gateway.listeners))
    if any(one.optional for one in verifications):
        message = "Clients are not asked for a certificate."
        found.append(Condition(_INSECURE, True, "ConfigurationChanged", message))
    status = _of_parent(obj, gateway.own, found, attached, now)
    sets = sum(bool(one.accepted.status) for one in gateway.listener_sets)
    return status | {"attachedListenerSets": sets}


def of_listener_set(
    obj: Object, parent: Parent, programmed: Condition, attached: Mapping[object, int], now: float
) -> Object:
    """Return a ListenerSet's status. `programmed` is the condition of its Gateway."""
    if not parent.accepted.status:
        programmed = parent.accepted._replace(type=api.PROGRAMMED)
    elif not programmed.status:
        programmed = Condition(api.PROGRAMMED, False, "Pending", "The Gateway is not programmed.")
    return _of_parent(obj, parent, [programmed], attached, now)


def with_conditions(
    holder: Object | None, found: Iterable[Condition], obj: Object, now: float
) -> Object:
    """Return a status, or an entry of one, with these conditions for the generation of `obj`."""
    found = list(found)
    obsolete = set(_ONLY_WHILE_TRUE).difference(one.type for one in found)
    listed = [one for one in (holder or {}).get("conditions") or () if one["type"] not in obsolete]
    for one in found:
        extra = {"observedGeneration": meta.generation(obj)}
        listed = conditions.set_condition(
            listed, one.type, _STATUS[one.status], one.reason, one.message[:MESSAGE_MAX], now, extra
        )
    # The schema requires a message, even if it is empty.
    return (holder or {}) | {"conditions": [{"message": ""} | one for one in listed]}


def _with_entries(
    obj: Object, fields: tuple[str, str], controller: str, entries: Entries, now: float
) -> Object:
    field, ref_field = fields
    status: Object = obj.get("status") or {}
    stored, wanted, result = status.get(field) or [], list(entries), []
    # Entries stay in their places, or two controllers would keep reordering them.
    for entry in stored:
        if entry.get("controllerName") != controller:
            result.append(entry)
        elif same := next((one for one in wanted if one[0] == entry.get(ref_field)), None):
            wanted.remove(same)
            result.append(with_conditions(entry, same[1], obj, now))
    for ref, found in wanted:
        entry = {ref_field: ref, "controllerName": controller}
        result.append(with_conditions(entry, found, obj, now))
    return status if result == stored else status | {field: result}


def _of_parent(
    obj: Object,
    parent: Parent,
    found: Sequence[Condition],
    attached: Mapping[object, int],
    now: float,
) -> Object:
    """Return the status of a Gateway or ListenerSet. The first of `found` is Programmed."""
    status = with_conditions(obj.get("status"), [parent.accepted, *found], obj, now)
    stored = {one.get("name"): one for one in status.get("listeners") or ()}
    status["listeners"] = [
        with_conditions(stored.get(one.name), _of_listener(one, found[0]), obj, now)
        | {
            "name": one.name,
            "supportedKinds": [{"group": api.GROUP, "kind": kind} for kind in one.kinds],
            "attachedRoutes": attached.get(one, 0),
        }
        for one in parent.listeners
    ]
    return status


def _of_listener(listener: GatewayListener, of_parent: Condition) -> list[Condition]:
    programmed = api.holds(api.PROGRAMMED)
    if listener.conflicted.status:
        programmed = listener.accepted._replace(type=api.PROGRAMMED)
    elif not listener.is_valid:
        cause = listener.resolved if listener.accepted.status else listener.accepted
        programmed = Condition(api.PROGRAMMED, False, "Invalid", cause.message)
    elif not of_parent.status:
        programmed = Condition(api.PROGRAMMED, False, "Pending", of_parent.message)
    return [listener.accepted, programmed, listener.resolved, listener.conflicted]
