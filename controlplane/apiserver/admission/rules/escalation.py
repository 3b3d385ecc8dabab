"""Prevents privilege escalation: the checks on writing roles and bindings.

A role may be written by a user who holds its rules, or may `escalate` it; a binding by one who
holds all that the role grants, or may `bind` it. Source: the section "Privilege escalation
prevention and bootstrapping" of the Kubernetes document "Using RBAC Authorization".
"""

from collections.abc import Iterable, Iterator
from functools import partial

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.authorization import authz, policy_rules
from podling.controlplane.apiserver.authorization.authz import Attributes, Authorizer
from podling.controlplane.apiserver.authorization.policy_rules import ALL, PolicyRule, quoted
from podling.controlplane.apiserver.authorization.rbac import (
    GROUP,
    RbacIndex,
    RoleNotFound,
    RoleRef,
    aggregate,
)
from podling.controlplane.apiserver.users import User
from podling.kube.objects import errors, meta
from podling.kube.objects.meta import Object

_PLURALS = {
    "Role": "roles",
    "ClusterRole": "clusterroles",
    "RoleBinding": "rolebindings",
    "ClusterRoleBinding": "clusterrolebindings",
}
_MOST_LISTED = 5000
"""The most missing permissions that a refusal names."""
_EVERYTHING = (
    PolicyRule((ALL,), api_groups=(ALL,), resources=(ALL,)),
    PolicyRule((ALL,), non_resource_urls=(ALL,)),
)
_GC_FIELDS = ("ownerReferences", "finalizers", "managedFields", "selfLink")
"""The metadata fields that the garbage collector may change without an escalation check."""


class EscalationCheck:
    """Checks writes of roles and bindings for privilege escalation.

    Both checks raise errors.Forbidden. `old` is None when the object is being created.
    """

    def __init__(self, index: RbacIndex, authorizer: Authorizer) -> None:
        self._index = index
        self._authorizer = authorizer

    def check_role(self, user: User, role: Object, old: Object | None) -> None:
        """Check that the user may write this Role or ClusterRole."""
        if users.MASTERS in user.groups or self._may_escalate(user, role, old):
            return
        if old is not None and _only_changes_gc_fields(role, old):
            return
        self._check_rules(user, role, policy_rules.rules_of(role))
        if _aggregates(role) or (old is not None and _aggregates(old)):
            # An aggregated role gets the rules of roles that do not exist yet.
            held, _ = self._index.rules_for(user, "")
            if policy_rules.uncovered(held, _EVERYTHING):
                raise _forbidden(
                    role, "must have cluster-admin privileges to use the aggregationRule"
                )

    def check_binding(self, user: User, binding: Object, old: Object | None) -> None:
        """Check that the user may write this RoleBinding or ClusterRoleBinding.

        Raises errors.NotFound if the role that it refers to is missing.
        """
        if users.MASTERS in user.groups or (
            old is not None and _only_changes_gc_fields(binding, old)
        ):
            return
        ref = RoleRef.of(binding)
        if self._may_bind(user, ref, meta.namespace(binding)):
            return
        try:
            granted = self._index.role(ref).rules
        except RoleNotFound as error:
            kind = authz.kind_of(GROUP, _PLURALS.get(ref.kind, ref.kind))
            raise errors.NotFound(kind=kind, name=ref.name) from error
        self._check_rules(user, binding, granted)

    def _check_rules(self, user: User, obj: Object, wanted: Iterable[PolicyRule]) -> None:
        held, problems = self._index.rules_for(user, meta.namespace(obj))
        missing = policy_rules.uncovered(held, wanted, _MOST_LISTED)
        if not missing:
            return
        listed = "\n".join(sorted({str(rule) for rule in policy_rules.compact(missing)}))
        text = (
            f'user "{user.name}" (groups={quoted(user.groups)}) is attempting to grant RBAC '
            f"permissions not currently held:\n{listed}"
        )
        if problems:
            text += f"; resolution errors: [{aggregate(problems)}]"
        raise _forbidden(obj, text)

    def _may_escalate(self, user: User, role: Object, old: Object | None) -> bool:
        attributes = Attributes(
            user,
            "escalate",
            is_resource=True,
            group=GROUP,
            resource=_PLURALS[role["kind"]],
            namespace=meta.namespace(role),
            # The URL of a creation names no object, and rules for single names do not cover it.
            name=meta.name(role) if old is not None else "",
        )
        return self._authorizer.authorize(attributes).allowed

    def _may_bind(self, user: User, ref: RoleRef, namespace: str) -> bool:
        if ref.kind not in _PLURALS:
            return False
        attributes = Attributes(
            user,
            "bind",
            is_resource=True,
            group=GROUP,
            resource=_PLURALS[ref.kind],
            # Of the binding, so that a ClusterRole can be given away in one namespace only.
            namespace=namespace,
            name=ref.name,
        )
        return self._authorizer.authorize(attributes).allowed


def least_needed(user: User, obj: Object, old: Object | None) -> Iterator[Attributes]:
    """Yield the least permissions with which a user may write this role or binding."""
    if old is not None and _only_changes_gc_fields(obj, old):
        return
    needed = partial(Attributes, user, is_resource=True, namespace=meta.namespace(obj))
    if "roleRef" in obj:
        ref = RoleRef.of(obj)
        yield needed("bind", group=GROUP, resource=_PLURALS.get(ref.kind, ""), name=ref.name)
    elif _aggregates(obj):
        yield needed("escalate", group=GROUP, resource=_PLURALS[obj["kind"]])
    for part in (part for rule in policy_rules.rules_of(obj) for part in rule.parts()):
        if part.non_resource_urls:
            yield Attributes(user, part.verbs[0], part.non_resource_urls[0])
        else:
            resource, _, subresource = part.resources[0].partition("/")
            group, name = part.api_groups[0], "".join(part.resource_names)
            yield needed(
                part.verbs[0], group=group, resource=resource, subresource=subresource, name=name
            )


def _forbidden(obj: Object, message: str) -> errors.Forbidden:
    kind = authz.kind_of(GROUP, _PLURALS[obj["kind"]])
    return errors.Forbidden(kind=kind, name=meta.name(obj), message=message)


def _aggregates(role: Object) -> bool:
    return bool((role.get("aggregationRule") or {}).get("clusterRoleSelectors"))


def _only_changes_gc_fields(new: Object, old: Object) -> bool:
    """Return whether the update changes only garbage collection fields, such as finalizers."""
    return _without_gc_fields(new) == _without_gc_fields(old)


def _without_gc_fields(obj: Object) -> Object:
    metadata = {name: value for name, value in meta.metadata(obj).items() if name not in _GC_FIELDS}
    return {**obj, "metadata": metadata}
