"""Checks the permissions to approve, sign and attest for a certificate signer.

Source: the section "Authorization" of the Kubernetes document "Certificates and Certificate Signing
Requests", and kube-apiserver's plugins CertificateApproval, CertificateSigning,
CertificateSubjectRestriction and ClusterTrustBundleAttest.
"""

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.admission.attributes import Admission
from podling.controlplane.apiserver.authorization.authz import Attributes, Authorizer
from podling.controlplane.apiserver.users import User
from podling.kube import kinds
from podling.kube.objects.meta import Object

CLIENT_SIGNER = "kubernetes.io/kube-apiserver-client"


def check(admission: Admission, verb: str, authorizer: Authorizer) -> None:
    """Raise errors.Forbidden unless the user has `verb` on the object's signer.

    An update that changes neither spec nor status needs no permission.
    """
    new, old = admission.obj or {}, admission.old
    # A request belongs to the signer that it was made for, whatever the update says.
    signer = ((old or new).get("spec") or {}).get("signerName")
    if not signer or (old is not None and _is_unchanged(new, old)):
        return
    if not _may(admission.user, verb, signer, authorizer):
        what = "for" if verb == "attest" else "requests with"
        raise admission.forbidden(f'user not permitted to {verb} {what} signerName "{signer}"')


def _is_unchanged(new: Object, old: Object) -> bool:
    return all(new.get(part) == old.get(part) for part in ("spec", "status"))


def _may(user: User, verb: str, signer: str, authorizer: Authorizer) -> bool:
    """Return whether the user has `verb` on the signer, or on all signers of its domain."""
    return any(
        authorizer.authorize(
            Attributes(
                user,
                verb,
                is_resource=True,
                group=kinds.CERTIFICATE_SIGNING_REQUEST.group,
                resource="signers",
                name=name,
            )
        ).allowed
        for name in (signer, f"{signer.partition('/')[0]}/*")
    )


def subject_refusal(signer: str, organizations: list[str]) -> str:
    """Return an error text for a client certificate request in `system:masters`, or ""."""
    if signer != CLIENT_SIGNER or users.MASTERS not in organizations:
        return ""
    return f"use of {CLIENT_SIGNER} signer with {users.MASTERS} group is not allowed"
