"""Lets nodes read exactly the Secrets and ConfigMaps that routes refer to, through RBAC.

Every node serves every route, but the Node authorizer shows a node only what its own pods use.
"""

import contextlib
from collections.abc import Iterable

from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.errors import AlreadyExists, ApiError, NotFound
from podling.kube.objects.meta import Object
from podling.proxy.routes.context import RoutesContext

Referent = tuple[Kind, str]
"""The kind and the key of a Secret or ConfigMap."""

_RBAC = "rbac.authorization.k8s.io"
_NODES = {"apiGroup": _RBAC, "kind": "Group", "name": "system:nodes"}


def rules_by_namespace(referents: Iterable[Referent]) -> dict[str, list[Object]]:
    """Return the rules of the Role that each namespace needs."""
    names: dict[str, dict[str, set[str]]] = {}
    for kind, key in referents:
        namespace, _, name = key.partition("/")
        if name:  # A rule with an empty name would also match a list of all objects.
            names.setdefault(namespace, {}).setdefault(kind.plural, set()).add(name)
    return {
        namespace: [
            {
                "apiGroups": [""],
                "resources": [resource],
                "resourceNames": sorted(named),
                "verbs": ["get", "list", "watch"],
            }
            for resource, named in sorted(by_resource.items())
        ]
        for namespace, by_resource in names.items()
    }


class Grants:
    """Keeps a Role and a RoleBinding named `podling:OWNER` in each namespace that needs one.

    Call `apply` again when `concerns` says that one of `roles` or `bindings` has changed.
    """

    def __init__(self, context: RoutesContext, owner: str) -> None:
        self._client = context.client
        self._name = f"podling:{owner}"
        self.roles = context.informers.informer(kinds.ROLE)
        self.bindings = context.informers.informer(kinds.ROLE_BINDING)

    def concerns(self, key: str) -> bool:
        return key.partition("/")[2] == self._name

    async def apply(self, referents: Iterable[Referent]) -> None:
        """Grant exactly these. Raises ApiError or TransportError, after trying every namespace."""
        wanted = rules_by_namespace(referents)
        known = filter(self.concerns, (*self.roles.keys(), *self.bindings.keys()))
        failures = []
        for namespace in sorted({key.partition("/")[0] for key in known} | wanted.keys()):
            try:
                await self._apply(namespace, wanted.get(namespace))
            except ApiError as error:  # A namespace that is being deleted refuses new objects.
                failures.append(error)
        if failures:
            raise failures[0]

    async def _apply(self, namespace: str, rules: list[Object] | None) -> None:
        role_ref = {"apiGroup": _RBAC, "kind": "Role", "name": self._name}
        contents: tuple[Object, Object] = (
            {"rules": rules},
            {"roleRef": role_ref, "subjects": [_NODES]},
        )
        for informer, content in zip((self.roles, self.bindings), contents, strict=True):
            kind, current = informer.kind, informer.get(meta.join_key(namespace, self._name))
            if rules is None:
                with contextlib.suppress(NotFound):
                    await self._client.delete(kind, self._name, namespace)
            elif current is None:
                named = {"apiVersion": kind.api_version, "kind": kind.kind}
                metadata = {"namespace": namespace, "name": self._name}
                # The informer is about to report one that exists, and the caller applies again.
                with contextlib.suppress(AlreadyExists):
                    await self._client.create(kind, named | {"metadata": metadata} | content)
            elif current | content != current:
                await self._client.update(kind, current | content)
