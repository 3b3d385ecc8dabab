"""The CertificateApproval admission plugin.

Approving or denying a CertificateSigningRequest requires the verb `approve` on its signer.
"""

from functools import partial

from podling.controlplane.apiserver.access_control import AccessControl
from podling.controlplane.apiserver.admission.attributes import (
    UPDATE,
    Admission,
)
from podling.controlplane.apiserver.admission.rules import (
    signer_permissions,
)
from podling.kube import kinds


class CertificateApproval:
    applies_to = (kinds.CERTIFICATE_SIGNING_REQUEST,)
    operations = (UPDATE,)

    def __init__(self, access: AccessControl) -> None:
        self._access = access

    async def validate(self, admission: Admission) -> None:
        if admission.subresource == "approval":
            check = partial(signer_permissions.check, admission, "approve", self._access.observed)
            await self._access.settle(admission.user, check)
