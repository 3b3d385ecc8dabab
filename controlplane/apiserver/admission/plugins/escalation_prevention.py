"""The EscalationPrevention admission plugin.

Writing a role or binding requires holding the permissions that it grants, or the verb `escalate` or
`bind`. Upstream makes this check in its RBAC storage, not in a plugin.
"""

from itertools import islice

from podling.controlplane.apiserver.access_control import AccessControl
from podling.controlplane.apiserver.admission.attributes import CREATE, UPDATE, Admission
from podling.controlplane.apiserver.admission.rules.escalation import EscalationCheck, least_needed
from podling.kube import kinds

NOTED_MAX = 2000
"""The most permissions of one role that are reported, since its lists multiply."""


class EscalationPrevention:
    applies_to = (kinds.ROLE, kinds.CLUSTER_ROLE, kinds.ROLE_BINDING, kinds.CLUSTER_ROLE_BINDING)
    operations = (CREATE, UPDATE)

    def __init__(self, access: AccessControl) -> None:
        self._access = access
        self._check = EscalationCheck(access.index, access.authorizer)

    async def validate(self, admission: Admission) -> None:
        assert admission.obj is not None
        user, obj, old = admission.user, admission.obj, admission.old
        if admission.kind in (kinds.ROLE, kinds.CLUSTER_ROLE):
            await self._access.settle(user, lambda: self._check.check_role(user, obj, old))
        else:
            await self._access.settle(user, lambda: self._check.check_binding(user, obj, old))
        if self._access.observer.attached is not None:
            for needed in islice(least_needed(user, obj, old), NOTED_MAX):
                self._access.observer.attached(needed, True)
