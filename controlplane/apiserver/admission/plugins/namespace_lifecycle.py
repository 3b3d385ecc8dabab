"""The NamespaceLifecycle admission plugin.

It rejects new objects in a namespace that is missing or terminating, and the deletion of the system
namespaces.
"""

from podling.controlplane.apiserver.admission.attributes import CREATE, DELETE, Admission
from podling.controlplane.apiserver.admission.listers import Existing
from podling.kube.kinds import NAMESPACE
from podling.kube.objects import errors, meta

IMMORTAL_NAMESPACES = frozenset({"default", "kube-system", "kube-public", "kube-node-lease"})
"""Upstream lets `kube-node-lease` be deleted. Here nodes would time out before it is recreated."""


class NamespaceLifecycle:
    applies_to = None
    operations = (CREATE, DELETE)

    def __init__(self, namespaces: Existing) -> None:
        self._namespaces = namespaces

    async def mutate(self, admission: Admission) -> None:
        """Reject the request in the mutating phase, before other plugins spend work on it."""
        if admission.operation == DELETE:
            self._check_deletion(admission)
        elif admission.kind.namespaced:
            await self._check_creation(admission)

    def _check_deletion(self, admission: Admission) -> None:
        if admission.kind == NAMESPACE and admission.name in IMMORTAL_NAMESPACES:
            raise errors.Forbidden(
                kind=NAMESPACE, name=admission.name, message="this namespace may not be deleted"
            )

    async def _check_creation(self, admission: Admission) -> None:
        namespace = await self._namespaces.find(admission.namespace)
        if namespace is None:
            raise errors.NotFound(kind=NAMESPACE, name=admission.namespace)
        if not meta.is_deleting(namespace):
            return
        raise errors.Forbidden(
            kind=admission.kind,
            name=admission.name,
            message=(
                f"unable to create new content in namespace {admission.namespace} "
                "because it is being terminated"
            ),
            causes=[
                {
                    "reason": "NamespaceTerminating",
                    "message": f"namespace {admission.namespace} is being terminated",
                    "field": "metadata.namespace",
                }
            ],
        )
