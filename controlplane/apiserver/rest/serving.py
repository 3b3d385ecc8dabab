"""Finds the resource record that serves a route, and checks that it supports the verb."""

from podling.controlplane.apiserver.request.routes import Route
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.resources.record import Resource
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

    Raises errors.NotFound or errors.MethodNotAllowed with a generic text.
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
            raise errors.MethodNotAllowed(verb=route.verb)
        return resource
    everywhere = resource.kind.namespaced and not route.namespace
    if route.verb not in resource.verbs or (
        (route.verb in ("create", "deletecollection") and everywhere)
        or (route.verb == "create" and route.name)
    ):
        raise errors.MethodNotAllowed(verb=route.verb)
    return resource
