"""Decides to which listeners of a parent a route attaches, and for which hosts. Pure."""

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.proxy.gateway import api, hostnames, listeners
from podling.proxy.gateway.api import Condition
from podling.proxy.gateway.gateways import Parent
from podling.proxy.gateway.listeners import GatewayListener
from podling.proxy.gateway.references import References

Attached = dict[GatewayListener, tuple[str, ...]]
"""The host name patterns that a route serves on each listener."""


def attach(
    route: Object, ref: Object, parent: Parent, references: References
) -> Attached | Condition:
    """Return where one parentRef attaches a route, or else the Accepted condition that says why."""
    named = [
        one
        for one in parent.listeners
        if ref.get("sectionName") in (None, one.name) and ref.get("port") in (None, one.port)
    ]
    if not named:
        return _refused("NoMatchingParent", "The parent has no listener with this name and port.")
    namespace = meta.namespace(route)
    allowing = [
        one
        for one in named
        if route["kind"] in one.kinds
        and listeners.admits(one.allowed_namespaces, "Same", one.owner, namespace, references)
    ]
    if not allowing:
        message = f"No listener allows a {route['kind']} from the namespace {namespace}."
        return _refused("NotAllowedByListeners", message)
    asked = route["spec"].get("hostnames") or ()
    found = {one: hosts for one in allowing if (hosts := hostnames.intersect(one.hostname, asked))}
    return found or _refused("NoMatchingListenerHostname", "No listener has a matching host name.")


def _refused(reason: str, message: str) -> Condition:
    return Condition(api.ACCEPTED, False, reason, message)
