"""The URL grammar of the Kubernetes API: a request line becomes a `Route`. Pure.

    /api/VERSION/...              the legacy group, whose name is ""
    /apis/GROUP/VERSION/...       every other group

    .../RESOURCE                                  all namespaces, or a cluster-scoped collection
    .../RESOURCE/NAME[/SUBRESOURCE[/TAIL]]        cluster-scoped object
    .../namespaces/NAMESPACE/RESOURCE[/NAME[/SUBRESOURCE[/TAIL]]]
    .../watch/...                                 the old spelling of `?watch=true`

Everything else is a non-resource path: `/version`, `/apis/apps/v1`, `/openapi/v3`.
Source: k8s.io/apiserver `RequestInfoFactory`; the table of verbs is in the Kubernetes document
"Authorization: determine the request verb".

Parsing never fails, since authorisation comes before existence: a route may name a resource that
is not served. `require_served` is what refuses it, after the authoriser agreed.
"""

from collections.abc import Mapping
from urllib.parse import unquote

from msgspec import Struct

from podling.controlplane.apiserver.authorization.authz import Attributes
from podling.controlplane.apiserver.users import User
from podling.kube.objects import field_selectors
from podling.kube.objects.field_selectors import FieldSelector

_VERBS = {
    "GET": "get",
    "HEAD": "get",
    "POST": "create",
    "PUT": "update",
    "PATCH": "patch",
    "DELETE": "delete",
}

#: What follows `/namespaces/NAME/` and is a part of the namespace itself, not a resource in it.
_NAMESPACE_SUBRESOURCES = frozenset({"status", "finalize"})
#: Verbs that a selector confines. With any other, it must not count for authorisation.
_SELECTING = frozenset({"list", "watch", "deletecollection"})
_SELECTOR_MAX = 1024
"""Characters of a field selector in which a name is looked for, before authorisation."""


class Route(Struct, frozen=True):
    """What a request line requests."""

    verb: str
    """get, list, watch, create, update, patch, delete or deletecollection; of a non-resource
    path the HTTP method in lower case."""
    path: str
    """Decoded, without empty segments and trailing slash; the root is "/"."""
    is_resource: bool = False
    group: str = ""
    version: str = ""
    resource: str = ""
    """Plural, such as `pods`."""
    namespace: str = ""
    """Empty for all namespaces and for cluster-scoped resources."""
    name: str = ""
    subresource: str = ""
    tail: str = ""
    """What follows the subresource, as in `pods/x/proxy/TAIL`."""
    field_selector: FieldSelector = field_selectors.EVERYTHING
    """Of a collection; one that cannot be parsed counts as none here."""

    @property
    def selected_name(self) -> str:
        """The object that `fieldSelector=metadata.name=` confines a list or watch to."""
        return self.field_selector.required("metadata.name") or ""


def parse(method: str, path: str, query: Mapping[str, str]) -> Route:
    """The route of a request; `path` is percent-encoded, `query` decoded."""
    parts = list(filter(None, path.split("/")))
    if "%" in path:
        parts = [unquote(part) for part in parts]
    clean = "/" + "/".join(parts)
    address = _group_version(parts)
    if address is None:
        return Route(verb=method.lower(), path=clean)
    group, version, rest = address
    verb = _VERBS.get(method, method.lower())
    if rest[0] == "watch" and len(rest) > 1:
        rest, verb = rest[1:], "watch"
    namespace, rest = _split_namespace(rest)
    resource, name, subresource, *tail = rest + [""] * (3 - len(rest))
    if not subresource:
        verb = _collection_verb(verb, name, query)
    selects = not name and verb in _SELECTING
    return Route(
        verb=verb,
        path=clean,
        is_resource=True,
        group=group,
        version=version,
        resource=resource,
        namespace=namespace,
        name=name,
        subresource=subresource,
        tail="/".join(tail),
        field_selector=_field_selector(query) if selects else field_selectors.EVERYTHING,
    )


def attributes(user: User, route: Route) -> Attributes:
    """The attributes to authorise for `user` and `route`.

    A namespace is in itself, as upstream has it; a list that a field selector confines to one
    object counts as a request for that object.
    """
    is_namespace = route.resource == "namespaces" and not route.group
    return Attributes(
        user=user,
        verb=route.verb,
        path=route.path,
        is_resource=route.is_resource,
        group=route.group,
        resource=route.resource,
        subresource=route.subresource,
        namespace=route.name if is_namespace else route.namespace,
        name=route.name or route.selected_name,
        field_selector=route.field_selector,
    )


def is_true(value: str | None) -> bool:
    """How the API reads a boolean query parameter: present, and not `0` or `false` in any case."""
    return value is not None and value.lower() not in ("false", "0")


def _group_version(parts: list[str]) -> tuple[str, str, list[str]] | None:
    if len(parts) >= 3 and parts[0] == "api":
        return "", parts[1], parts[2:]
    if len(parts) >= 4 and parts[0] == "apis":
        return parts[1], parts[2], parts[3:]
    return None


def _split_namespace(rest: list[str]) -> tuple[str, list[str]]:
    if rest[0] == "namespaces" and len(rest) > 2 and rest[2] not in _NAMESPACE_SUBRESOURCES:
        return rest[1], rest[2:]
    return "", rest


def _collection_verb(verb: str, name: str, query: Mapping[str, str]) -> str:
    if verb == "get" and is_true(query.get("watch")):
        # `GET .../pods/x?watch=true` watches one object; upstream treats it as a watch too.
        return "watch"
    if name:
        return verb
    return {"get": "list", "delete": "deletecollection"}.get(verb, verb)


def _field_selector(query: Mapping[str, str]) -> FieldSelector:
    text = query.get("fieldSelector")
    if not text or len(text) > _SELECTOR_MAX:
        return field_selectors.EVERYTHING
    try:
        return field_selectors.parse(text)
    except ValueError:
        return field_selectors.EVERYTHING
