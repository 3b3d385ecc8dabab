import pytest

from podling.controlplane.apiserver.admission.attributes import UPDATE, Admission
from podling.controlplane.apiserver.admission.rules import signer_permissions
from podling.controlplane.apiserver.authorization.authz import ALLOW, DENY, Attributes, Decision
from podling.controlplane.apiserver.registry.call import Call
from podling.controlplane.apiserver.users import User
from podling.kube import kinds
from podling.kube.objects.errors import Forbidden
from podling.kube.objects.meta import Object

REQUEST = kinds.CERTIFICATE_SIGNING_REQUEST
MADE: Object = {"spec": {"signerName": "example.com/a"}, "status": {}}
DECIDED: Object = {**MADE, "status": {"conditions": [{"type": "Approved"}]}}


class Permitted:
    """Implements Authorizer: allows one verb for one name of signers."""

    def __init__(self, verb: str, signers: str) -> None:
        self._allowed = (verb, "signers", signers)

    def authorize(self, attributes: Attributes) -> Decision:
        requested = (attributes.verb, attributes.resource, attributes.name)
        return ALLOW if requested == self._allowed else DENY


def attempt(new: Object, old: Object) -> Admission:
    return Call(User("ann"), 0.0).admission(UPDATE, REQUEST, "", "a", new, old)


@pytest.mark.parametrize("verb", ["approve", "sign", "attest"])
@pytest.mark.parametrize("signers", ["example.com/a", "example.com/*"])
def test_a_permission_names_the_signer_or_its_domain(verb: str, signers: str) -> None:
    signer_permissions.check(attempt(DECIDED, MADE), verb, Permitted(verb, signers))


@pytest.mark.parametrize(
    ("verb", "held", "refused"),
    [
        ("approve", Permitted("approve", "example.com/b"), "approve requests with signerName"),
        ("sign", Permitted("approve", "example.com/a"), "sign requests with signerName"),
        ("attest", Permitted("sign", "example.com/a"), "attest for signerName"),
    ],
)
def test_another_verb_or_signer_is_not_enough(verb: str, held: Permitted, refused: str) -> None:
    with pytest.raises(Forbidden, match=refused):
        signer_permissions.check(attempt(DECIDED, MADE), verb, held)


def test_a_write_that_changes_nothing_is_not_asked_about() -> None:
    signer_permissions.check(attempt(MADE, MADE), "sign", Permitted("", ""))


def test_no_user_becomes_a_master_by_a_request() -> None:
    client = "kubernetes.io/kube-apiserver-client"
    assert "not allowed" in signer_permissions.subject_refusal(client, ["system:masters"])
    assert not signer_permissions.subject_refusal(client, ["staff"])
    assert not signer_permissions.subject_refusal("example.com/a", ["system:masters"])
