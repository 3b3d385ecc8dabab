"""Permissions on certificate signers: to approve, to sign, to attest trust bundles.

Source: the section "Authorization" of the Kubernetes document "Certificates and Certificate Signing
Requests", and kube-apiserver's plug-ins CertificateApproval, CertificateSigning,
CertificateSubjectRestriction and ClusterTrustBundleAttest.
"""

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.authorization.authz import Attributes, Authorizer
from podling.controlplane.apiserver.users import User
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object

CLIENT_SIGNER = "kubernetes.io/kube-apiserver-client"
VERBS = {
    (kinds.CERTIFICATE_SIGNING_REQUEST, "approval"): "approve",
    (kinds.CERTIFICATE_SIGNING_REQUEST, "status"): "sign",
    (kinds.POD_CERTIFICATE_REQUEST, "status"): "sign",
    (kinds.CLUSTER_TRUST_BUNDLE, ""): "attest",
}
"""What is written -> what the writer must be allowed to do in the signer's name."""


def refusal(
    kind: Kind,
    subresource: str,
    user: User,
    new: Object,
    old: Object | None,
    authorizer: Authorizer,
) -> str:
    """Why a write is refused; empty if it is not."""
    verb = VERBS.get((kind, subresource))
    # A request belongs to the signer that it was made for, whatever the update says.
    signer = ((old or new).get("spec") or {}).get("signerName")
    if not verb or not signer or (old is not None and _says_the_same(new, old)):
        return ""
    if _may(user, verb, signer, authorizer):
        return ""
    what = "for" if verb == "attest" else "requests with"
    return f'user not permitted to {verb} {what} signerName "{signer}"'


def _says_the_same(new: Object, old: Object) -> bool:
    return all(new.get(part) == old.get(part) for part in ("spec", "status"))


def _may(user: User, verb: str, signer: str, authorizer: Authorizer) -> bool:
    """For the signer, or for all of its domain."""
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
    """No CertificateSigningRequest may make its user a member of `system:masters`."""
    if signer != CLIENT_SIGNER or users.MASTERS not in organizations:
        return ""
    return f"use of {CLIENT_SIGNER} signer with {users.MASTERS} group is not allowed"
