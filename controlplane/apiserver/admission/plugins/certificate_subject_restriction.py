"""The CertificateSubjectRestriction admission plugin.

It rejects a CertificateSigningRequest for a client certificate in the group `system:masters`.
"""

from cryptography.x509.oid import NameOID

from podling.controlplane.apiserver.admission.attributes import CREATE, Admission
from podling.controlplane.apiserver.admission.rules import (
    signer_permissions,
)
from podling.controlplane.apiserver.strategies.certificates.certificate_requests import (
    parse_request,
)
from podling.kube import kinds


class CertificateSubjectRestriction:
    applies_to = (kinds.CERTIFICATE_SIGNING_REQUEST,)
    operations = (CREATE,)

    async def validate(self, admission: Admission) -> None:
        assert admission.obj is not None
        spec = admission.obj["spec"]
        subject = parse_request(spec["request"]).subject
        named = subject.get_attributes_for_oid(NameOID.ORGANIZATION_NAME)
        organizations = [str(attribute.value) for attribute in named]
        if message := signer_permissions.subject_refusal(spec["signerName"], organizations):
            raise admission.forbidden(message)
