"""What sends traffic to a Service: Ingresses, routes, and the workloads that call it. Pure."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from typing import Final, NamedTuple

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.proxy.gateway.api import GROUP, GRPC_ROUTE, HTTP_ROUTE, MALFORMED
from podling.proxy.traffic import CONNECTIONS, FROM, Edge

SOURCES_MAX: Final = 8


class Source(NamedTuple):
    """An object, as the page links to it."""

    api: str
    kind: str
    ns: str
    name: str


OUTSIDE: Final = Source("", "Clients", "", "Outside the pods")
_RULE_KINDS: Final = {
    "ingress": ("networking.k8s.io/v1", "Ingress"),
    "httproute": (f"{GROUP}/v1", HTTP_ROUTE),
    "grpcroute": (f"{GROUP}/v1", GRPC_ROUTE),
}


def of_rule(name: str) -> Source | None:
    """Return the object of a rule such as `ingress/shop/web:host/`; None for an IP address."""
    kind, _, rest = name.partition("/")
    namespace, _, own = rest.partition(":")[0].partition("/")
    return Source(*_RULE_KINDS[kind], namespace, own) if kind in _RULE_KINDS else None


def of_caller(pod: Object | None) -> Source:
    """Return the workload of a pod, so that its replicas are shown as one caller."""
    if pod is None:
        return OUTSIDE
    namespace, owner = meta.namespace(pod), meta.controller_of(pod)
    if owner is None:
        return Source("v1", "Pod", namespace, meta.name(pod))
    suffix = f"-{meta.labels(pod).get('pod-template-hash')}"
    if owner["kind"] == "ReplicaSet" and owner["name"].endswith(suffix):
        return Source("apps/v1", "Deployment", namespace, owner["name"].removesuffix(suffix))
    return Source(owner["apiVersion"], owner["kind"], namespace, owner["name"])


class Callers:
    """Who has last connected to each Service. Once it has no endpoint, no proxy sees them."""

    def __init__(self) -> None:
        self.by_service: dict[str, list[Source]] = {}

    def record(
        self,
        edges: Mapping[str, Iterable[Edge]],
        services: Collection[str],
        pod_at: Callable[[str], Object | None],
    ) -> None:
        """Add the callers among `edges`, and forget the Services that are gone."""
        known = self.by_service
        for key, own in edges.items():
            calls = (each for each in own if (each.unit, each.side) == (CONNECTIONS, FROM))
            latest = (of_caller(pod_at(each.other)) for each in calls)
            known[key] = [*dict.fromkeys((*latest, *known.get(key, ())))][:SOURCES_MAX]
        self.by_service = {key: each for key, each in known.items() if key in services}


def backends(route: Object) -> list[tuple[str, Source, str]]:
    """For each Service that an Ingress or a route names, return its key, the route and a note."""
    source = Source(*_RULE_KINDS[route["kind"].lower()], meta.namespace(route), meta.name(route))
    read = _of_ingress if route["kind"] == "Ingress" else _of_route
    try:
        return [(key, source, detail) for key, detail in read(source.ns, route.get("spec") or {})]
    except MALFORMED:
        return []


def _of_ingress(namespace: str, spec: Object) -> Iterator[tuple[str, str]]:
    ways = [(spec.get("defaultBackend") or {}, "by default")]
    for rule in spec.get("rules") or ():
        for path in (rule.get("http") or {}).get("paths") or ():
            ways.append((path["backend"], rule.get("host", "*") + path.get("path", "/")))
    for backend, detail in ways:
        if "service" in backend:
            yield meta.join_key(namespace, backend["service"]["name"]), detail


def _of_route(namespace: str, spec: Object) -> Iterator[tuple[str, str]]:
    parents = (f"{ref.get('kind', 'Gateway')} {ref['name']}" for ref in spec.get("parentRefs", ()))
    detail = "of " + (", ".join(parents) or "nothing")
    for rule in spec.get("rules") or ():
        for ref in rule.get("backendRefs") or ():
            if ref.get("kind", "Service") == "Service" and not ref.get("group"):
                yield meta.join_key(ref.get("namespace", namespace), ref["name"]), detail
