import pytest

from podling.controlplane.apiserver.admission.plugins import signer_permissions
from podling.controlplane.apiserver.authorization.authz import ALLOW, DENY, Attributes, Decision
from podling.controlplane.apiserver.users import User
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object

REQUEST, BUNDLE = kinds.CERTIFICATE_SIGNING_REQUEST, kinds.CLUSTER_TRUST_BUNDLE
MADE: Object = {"spec": {"signerName": "example.com/a"}, "status": {}}
DECIDED: Object = {**MADE, "status": {"conditions": [{"type": "Approved"}]}}


class Permitted:
    """Implements Authorizer: allows one verb for one name of signers."""

    def __init__(self, verb: str, signers: str) -> None:
        self._allowed = (verb, "signers", signers)

    def authorize(self, attributes: Attributes) -> Decision:
        requested = (attributes.verb, attributes.resource, attributes.name)
        return ALLOW if requested == self._allowed else DENY


@pytest.mark.parametrize(
    ("kind", "subresource", "verb", "signers", "refused"),
    [
        (REQUEST, "approval", "approve", "example.com/a", ""),
        (REQUEST, "approval", "approve", "example.com/*", ""),
        (REQUEST, "approval", "approve", "example.com/b", "approve requests with signerName"),
        (REQUEST, "status", "approve", "example.com/a", "sign requests with signerName"),
        (REQUEST, "", "", "", ""),
        (BUNDLE, "", "attest", "example.com/a", ""),
        (BUNDLE, "", "sign", "example.com/a", "attest for signerName"),
    ],
)
def test_who_speaks_for_a_signer_must_be_allowed_to(
    kind: Kind, subresource: str, verb: str, signers: str, refused: str
) -> None:
    found = signer_permissions.refusal(
        kind, subresource, User("ann"), DECIDED, MADE, Permitted(verb, signers)
    )
    assert bool(found) == bool(refused)
    assert refused in found


def test_a_write_that_changes_nothing_is_not_asked_about() -> None:
    anonymous = Permitted("", "")
    assert not signer_permissions.refusal(REQUEST, "status", User("ann"), MADE, MADE, anonymous)


def test_no_user_becomes_a_master_by_a_request() -> None:
    client = "kubernetes.io/kube-apiserver-client"
    assert "not allowed" in signer_permissions.subject_refusal(client, ["system:masters"])
    assert not signer_permissions.subject_refusal(client, ["staff"])
    assert not signer_permissions.subject_refusal("example.com/a", ["system:masters"])
