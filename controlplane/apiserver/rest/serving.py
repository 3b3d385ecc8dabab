"""Finds the resource record that serves a route, and checks that it supports the verb."""

from podling.controlplane.apiserver.request.routes import Route
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.resources.record import ALL_VERBS, Resource
from podling.kube.objects import errors


def find(catalogue: Catalogue, route: Route) -> Resource | None:
    """Return the resource of a route, if it is served in the scope (namespaced or cluster) of the
    path.
    """
    resource = catalogue.find(route.group, route.version, route.resource)
    if resource is None or (route.namespace and not resource.kind.namespaced):
        return None
    if resource.kind.namespaced and route.name and not route.namespace:
        return None
    return resource


def require(resource: Resource | None, route: Route) -> Resource:
    """The resource, if it exists and has the verb.

    Raises errors.NotFound or errors.MethodNotAllowed.
    """
    if resource is None:
        raise errors.NotFound()
    if route.subresource:
        part = resource.subresources.get(route.subresource)
        if part is None:
            raise errors.NotFound()
        # What is behind `/proxy` answers every method. Below `/watch/` the verb hides the method.
        proxied = route.subresource == "proxy" and route.verb != "watch"
        if route.verb not in part.verbs and not proxied:
            raise _not_allowed(resource, route)
        return resource
    is_custom = resource.versions is not None
    everywhere = resource.kind.namespaced and not route.namespace
    if everywhere and route.verb in ("create", "deletecollection"):
        raise errors.NotFound() if is_custom else _not_allowed(resource, route)
    # The registry explains why a terminating CRD takes no new object.
    verbs = ALL_VERBS if is_custom else resource.verbs
    if route.verb not in verbs or (route.verb == "create" and route.name):
        raise _not_allowed(resource, route)
    if route.verb in ("update", "patch") and not route.name and not is_custom:
        raise _not_allowed(resource, route)
    return resource


def _not_allowed(resource: Resource, route: Route) -> errors.MethodNotAllowed:
    """Upstream names only custom kinds in this error."""
    named = None if resource.versions is None else resource.kind
    return errors.MethodNotAllowed(verb=route.verb, kind=named)
