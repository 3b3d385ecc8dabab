"""The CEL authorizer library, which checks permissions from within an expression.

For example: `authorizer.group('apps').resource('deployments').check('create').allowed()`. The
expression builds an AccessCheck, and the caller provides the function that decides it.
"""

from collections.abc import Callable, Mapping
from dataclasses import asdict, dataclass, replace
from typing import Any

from podling.kube.cel.functions.function import OpaqueType, method
from podling.kube.objects.names import dns_label_errors, dns_subdomain_errors


@dataclass(frozen=True, slots=True)
class AccessCheck:
    """The attributes of a request to authorize. It is a resource request unless `path` is set."""

    verb: str = ""
    path: str = ""
    group: str = ""
    resource: str = ""
    subresource: str = ""
    namespace: str = ""
    name: str = ""
    field_selector: str = ""
    label_selector: str = ""
    service_account: str = ""
    """The `namespace/name` of the service account to check instead of the requesting user."""


@dataclass(frozen=True, slots=True)
class Decision:
    allowed: bool
    reason: str = ""
    error: str = ""


Authorize = Callable[[AccessCheck], Decision]


def _load_check(value: Mapping[str, Any]) -> AccessCheck:
    return AccessCheck(**value)


AUTHORIZER = OpaqueType("kubernetes.authorization.Authorizer", asdict, _load_check)
PATH_CHECK = OpaqueType("kubernetes.authorization.PathCheck", asdict, _load_check)
GROUP_CHECK = OpaqueType("kubernetes.authorization.GroupCheck", asdict, _load_check)
RESOURCE_CHECK = OpaqueType("kubernetes.authorization.ResourceCheck", asdict, _load_check)
DECISION = OpaqueType("kubernetes.authorization.Decision", asdict, lambda value: Decision(**value))
TYPES = (AUTHORIZER, PATH_CHECK, GROUP_CHECK, RESOURCE_CHECK, DECISION)
_A, _P, _G, _R, _D = (type_.name for type_ in TYPES)


def with_verb(check: Mapping[str, Any], verb: str) -> AccessCheck:
    """Return the complete AccessCheck: the value that `check` was called on, plus the verb."""
    return replace(_load_check(check), verb=verb)


def _with(attribute: str, required: bool = False) -> Callable[[AccessCheck, str], AccessCheck]:
    def add(check: AccessCheck, value: str) -> AccessCheck:
        if required and not value.strip():
            raise ValueError(f"{attribute} must not be empty")
        return replace(check, **{attribute: value})

    return add


def _as_service_account(check: AccessCheck, namespace: str, name: str) -> AccessCheck:
    if dns_subdomain_errors(name):
        raise ValueError("Invalid service account name")
    if dns_label_errors(namespace):
        raise ValueError("Invalid service account namespace")
    return replace(check, service_account=f"{namespace}/{name}")


FUNCTIONS = (
    method(_A, "path", ("string",), _P, _with("path", required=True)),
    method(_A, "group", ("string",), _G, _with("group")),
    method(_A, "serviceAccount", ("string", "string"), _A, _as_service_account),
    method(_G, "resource", ("string",), _R, _with("resource", required=True)),
    method(_R, "subresource", ("string",), _R, _with("subresource")),
    method(_R, "namespace", ("string",), _R, _with("namespace")),
    method(_R, "name", ("string",), _R, _with("name")),
    method(_R, "fieldSelector", ("string",), _R, _with("field_selector")),
    method(_R, "labelSelector", ("string",), _R, _with("label_selector")),
    method(_P, "check", ("string",), _D, None),
    method(_R, "check", ("string",), _D, None),
    method(_D, "allowed", (), "bool", lambda decision: decision.allowed),
    method(_D, "reason", (), "string", lambda decision: decision.reason),
    method(_D, "errored", (), "bool", lambda decision: bool(decision.error)),
    method(_D, "error", (), "string", lambda decision: decision.error),
)
