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

Parsing never fails, since authorization comes before existence: a route may name a resource that
is not served. `require_served` is what refuses it, after the authorizer agreed.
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

#: Path segments after `/namespaces/NAME/` that name a subresource of the Namespace itself.
_NAMESPACE_SUBRESOURCES = frozenset({"status", "finalize"})
#: The verbs that a selector restricts. For other verbs, authorization must ignore selectors.
_SELECTING = frozenset({"list", "watch", "deletecollection"})
_SELECTOR_MAX = 1024
"""The longest field selector that is parsed for an object name before authorization."""


class Route(Struct, frozen=True):
    """The verb and resource that a request's method and URL address."""

    verb: str
    """The verb: get, list, watch, create, update, patch, delete or deletecollection. For a
    non-resource path it is the lowercase HTTP method.
    """
    path: str
    """The decoded path, without empty segments or a trailing slash; the root is "/"."""
    is_resource: bool = False
    group: str = ""
    version: str = ""
    resource: str = ""
    """The resource's plural name, such as `pods`."""
    namespace: str = ""
    """Empty for all namespaces and for cluster-scoped resources."""
    name: str = ""
    subresource: str = ""
    tail: str = ""
    """The rest of the path after the subresource, as in `pods/x/proxy/TAIL`."""
    field_selector: FieldSelector = field_selectors.EVERYTHING
    """The field selector of a collection request; an unparsable one is ignored here."""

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
    """Return the authorization attributes of a request.

    As upstream, a Namespace object counts as being in its own namespace, and a list whose field
    selector names one object counts as a request for that object.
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
    """Parse a boolean query parameter: true if present and not `0` or `false` (in any case)."""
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
