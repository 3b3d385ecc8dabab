"""The ClusterTrustBundleAttest admission plugin.

Writing a ClusterTrustBundle that names a signer requires the verb `attest` on that signer.
"""

from functools import partial

from podling.controlplane.apiserver.access_control import AccessControl
from podling.controlplane.apiserver.admission.attributes import (
    CREATE,
    UPDATE,
    Admission,
)
from podling.controlplane.apiserver.admission.rules import (
    signer_permissions,
)
from podling.kube import kinds


class ClusterTrustBundleAttest:
    applies_to = (kinds.CLUSTER_TRUST_BUNDLE,)
    operations = (CREATE, UPDATE)

    def __init__(self, access: AccessControl) -> None:
        self._access = access

    async def validate(self, admission: Admission) -> None:
        if not admission.subresource:
            check = partial(signer_permissions.check, admission, "attest", self._access.observed)
            await self._access.settle(admission.user, check)
