"""The CertificateSigning admission plugin.

Changing the status of a CertificateSigningRequest or PodCertificateRequest requires the verb `sign`
on its signer.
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


class CertificateSigning:
    applies_to = (kinds.CERTIFICATE_SIGNING_REQUEST, kinds.POD_CERTIFICATE_REQUEST)
    operations = (UPDATE,)

    def __init__(self, access: AccessControl) -> None:
        self._access = access

    async def validate(self, admission: Admission) -> None:
        if admission.subresource == "status":
            check = partial(signer_permissions.check, admission, "sign", self._access.observed)
            await self._access.settle(admission.user, check)
