"""Whether a FlowSchema matches a request, and the flow to which it assigns the request. Pure."""

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.request.routes import Route
from podling.controlplane.apiserver.users import User
from podling.kube.objects.meta import Object

ALL = "*"


def matches(spec: Object, user: User, route: Route) -> bool:
    """Whether any rule of a FlowSchema's spec covers the user and the request."""
    field, covers = (
        ("resourceRules", _covers_resource)
        if route.is_resource
        else ("nonResourceRules", _covers_path)
    )
    return any(
        any(_is_subject(each, user) for each in rule.get("subjects") or ())
        and any(covers(each, route) for each in rule.get(field) or ())
        for rule in spec.get("rules") or ()
    )


def distinguisher(spec: Object, user: User, route: Route) -> str:
    """Return what tells this request's flow from the other flows of its FlowSchema."""
    method = (spec.get("distinguisherMethod") or {}).get("type", "")
    return {"ByUser": user.name, "ByNamespace": route.namespace}.get(method, "")


def _is_subject(subject: Object, user: User) -> bool:
    match subject:
        case {"kind": "User", "user": {"name": name}}:
            return name in (ALL, user.name)
        case {"kind": "Group", "group": {"name": name}}:
            return name == ALL or name in user.groups
        case {"kind": "ServiceAccount", "serviceAccount": {"namespace": namespace, "name": name}}:
            account = users.split_service_account(user.name)
            return account is not None and account[0] == namespace and name in (ALL, account[1])
    return False


def _has(rule: Object, field: str, value: str) -> bool:
    listed = rule.get(field) or ()
    return ALL in listed or value in listed


def _covers_resource(rule: Object, route: Route) -> bool:
    resource = f"{route.resource}/{route.subresource}" if route.subresource else route.resource
    return (
        _has(rule, "verbs", route.verb)
        and _has(rule, "apiGroups", route.group)
        and _has(rule, "resources", resource)
        and (
            _has(rule, "namespaces", route.namespace)
            if route.namespace
            else bool(rule.get("clusterScope"))
        )
    )


def _covers_path(rule: Object, route: Route) -> bool:
    """As upstream, `/healthz` also covers the paths below it, with or without a final `/*`."""
    return _has(rule, "verbs", route.verb) and any(
        url in (ALL, route.path) or route.path.startswith(url.removesuffix(ALL).rstrip("/") + "/")
        for url in rule.get("nonResourceURLs") or ()
    )
