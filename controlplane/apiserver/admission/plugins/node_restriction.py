"""The NodeRestriction admission plugin.

It limits what a kubelet may write, and which tokens and certificates it may request.
"""

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.access_control import AccessControl
from podling.controlplane.apiserver.admission.attributes import WRITES, Admission
from podling.controlplane.apiserver.admission.rules import node_writes, pod_credentials
from podling.controlplane.apiserver.authorization.authz import Objects


class NodeRestriction:
    applies_to = None
    operations = WRITES

    def __init__(self, access: AccessControl, objects: Objects) -> None:
        self._access = access
        self._objects = objects

    async def mutate(self, admission: Admission) -> None:
        """Reject the request in the mutating phase, before later plugins add to the object."""
        if users.NODES in admission.user.groups:
            await self._access.settle(admission.user, lambda: self._check(admission))

    def _check(self, admission: Admission) -> None:
        node_writes.check(admission, self._objects)
        pod_credentials.check(admission, self._objects, self._access.authorizer)
