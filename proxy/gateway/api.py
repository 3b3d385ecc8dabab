"""The names, versions and conditions that all parts of Gateway API share. Pure."""

from collections.abc import Iterable
from typing import NamedTuple

from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

GROUP = "gateway.networking.k8s.io"
CONTROLLER = "podling.io/gateway"
DEFAULT_CLASS = "podling"

GATEWAY_CLASS = "GatewayClass"
GATEWAY = "Gateway"
LISTENER_SET = "ListenerSet"
HTTP_ROUTE = "HTTPRoute"
GRPC_ROUTE = "GRPCRoute"
REFERENCE_GRANT = "ReferenceGrant"
BACKEND_TLS_POLICY = "BackendTLSPolicy"

ROUTES = (HTTP_ROUTE, GRPC_ROUTE)
PLURALS = {
    GATEWAY_CLASS: "gatewayclasses",
    GATEWAY: "gateways",
    LISTENER_SET: "listenersets",
    HTTP_ROUTE: "httproutes",
    GRPC_ROUTE: "grpcroutes",
    REFERENCE_GRANT: "referencegrants",
    BACKEND_TLS_POLICY: "backendtlspolicies",
}
VERSIONS = ("v1", "v1beta1", "v1alpha3", "v1alpha2")
"""The versions that can be read, the preferred one first."""

ACCEPTED = "Accepted"
PROGRAMMED = "Programmed"
RESOLVED_REFS = "ResolvedRefs"

MALFORMED = (AttributeError, LookupError, TypeError, ValueError)
"""What reading an object may raise if its CRD has a looser schema than the standard one."""

Id = tuple[str, str]
"""The name of an object's kind, and its key."""


class Condition(NamedTuple):
    """A status condition without its time and generation. A status of None means Unknown."""

    type: str
    status: bool | None
    reason: str
    message: str = ""


def holds(condition_type: str, message: str = "") -> Condition:
    """Return a true condition, whose reason is by convention the same as its type."""
    return Condition(condition_type, True, condition_type, message)


def age(obj: Object) -> tuple[str, str]:
    """Return the sort key by which the oldest object wins a conflict, and then the first name."""
    return obj["metadata"].get("creationTimestamp") or "", meta.key(obj)


def preferred_kinds(served: Iterable[tuple[str, str]]) -> frozenset[Kind]:
    """Choose one version of each kind that Podling reads, given the served plurals and versions."""
    offered, found = set(served), set()
    for name, plural in PLURALS.items():
        if version := next((one for one in VERSIONS if (plural, one) in offered), None):
            found.add(Kind(GROUP, version, name, plural, name != GATEWAY_CLASS))
    return frozenset(found)


def describe(kinds: Iterable[Kind]) -> str:
    """Return a text that is the same for the same kinds and versions."""
    return ",".join(sorted(f"{kind.plural}.{kind.version}" for kind in kinds))
