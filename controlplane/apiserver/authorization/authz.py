"""The authorizer interface: request attributes in, a decision with its reason out. Pure."""

from collections.abc import Mapping
from typing import Protocol

from msgspec import Struct

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.users import User
from podling.kube.kinds import Kind
from podling.kube.objects import errors, field_selectors
from podling.kube.objects.field_selectors import FieldSelector
from podling.kube.objects.meta import Object

_SAFE_IN_HTML = str.maketrans({"&": "&amp;", "<": "&lt;", ">": "&gt;"})


class Attributes(Struct, frozen=True):
    """The attributes that an authorizer decides on."""

    user: User
    verb: str
    path: str = ""
    """The URL path of a non-resource request."""
    is_resource: bool = False
    group: str = ""
    resource: str = ""
    subresource: str = ""
    namespace: str = ""
    name: str = ""
    field_selector: FieldSelector = field_selectors.EVERYTHING
    """The field selector of a request for a collection."""

    @property
    def full_resource(self) -> str:
        """`pods`, or `pods/status` for a subresource."""
        return f"{self.resource}/{self.subresource}" if self.subresource else self.resource


class Decision(Struct, frozen=True):
    """An authorizer's verdict, with an optional reason."""

    allowed: bool
    reason: str = ""


ALLOW = Decision(True)
DENY = Decision(False)


class Authorizer(Protocol):
    """Decides synchronously, from data in memory, whether a request is allowed."""

    def authorize(self, attributes: Attributes) -> Decision: ...


class Objects(Protocol):
    """Looks up single objects, for example in the watch cache."""

    def get(self, resource: str, namespace: str, name: str) -> Object | None:
        """Return an object, or None.

        `resource` is a plural with its group, such as `pods` or `csidrivers.storage.k8s.io`.
        `namespace` is empty for cluster-scoped objects.
        """


class AuthorizerChain:
    """A union of authorizers: tried in order until one allows.

    `system:masters` may do everything, regardless of them. A denial gives the reasons of all,
    each with the name of its authorizer, as upstream does since 1.37.
    """

    def __init__(self, authorizers: Mapping[str, Authorizer]) -> None:
        """`authorizers` by their names: `{"node": …, "rbac": …}`."""
        self._authorizers = authorizers

    def authorize(self, attributes: Attributes) -> Decision:
        if users.MASTERS in attributes.user.groups:
            return ALLOW
        reasons: list[str] = []
        for name, authorizer in self._authorizers.items():
            decision = authorizer.authorize(attributes)
            if decision.allowed:
                return decision
            if decision.reason:
                reasons.append(f"{name}: {decision.reason}")
        return Decision(False, "\n".join(reasons))


def forbidden(attributes: Attributes, reason: str = "") -> errors.Forbidden:
    """Return the 403 error in upstream's wording, for example:

    `pods "x" is forbidden: User "u" cannot get resource "pods" in API group "" in the namespace
    "default"`, or `forbidden: User "u" cannot get path "/metrics"`.
    """
    message = _refusal(attributes).translate(_SAFE_IN_HTML)
    if reason:
        message = f"{message}: {reason}"
    if not attributes.is_resource:
        return errors.Forbidden(message=message)
    kind = kind_of(attributes.group, attributes.resource)
    return errors.Forbidden(message=message, kind=kind, name=attributes.name)


def kind_of(group: str, resource: str) -> Kind:
    """Return a stub Kind that can name a resource in an error, even one that is not served."""
    return Kind(group, "", "", resource, False)


def _refusal(attributes: Attributes) -> str:
    user = attributes.user.name
    if not attributes.is_resource:
        return f'User "{user}" cannot {attributes.verb} path "{attributes.path}"'
    scope = (
        f'in the namespace "{attributes.namespace}"'
        if attributes.namespace
        else "at the cluster scope"
    )
    return (
        f'User "{user}" cannot {attributes.verb} resource "{attributes.full_resource}" '
        f'in API group "{attributes.group}" {scope}'
    )
