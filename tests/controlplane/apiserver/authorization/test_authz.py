from podling.controlplane.apiserver.authorization import authz
from podling.controlplane.apiserver.authorization.authz import Attributes, AuthorizerChain, Decision
from tests.controlplane.apiserver.authorization.attributes import attributes_of, user


class Says:
    """An authoriser with one answer."""

    def __init__(self, allowed: bool, reason: str = "") -> None:
        self._decision = Decision(allowed, reason)

    def authorize(self, attributes: Attributes) -> Decision:
        return self._decision


def test_the_first_that_allows_decides() -> None:
    chain = AuthorizerChain({"node": Says(False, "no"), "rbac": Says(True, "RBAC: allowed")})
    assert chain.authorize(attributes_of("ann", "get pods web/a")) == Decision(
        True, "RBAC: allowed"
    )


def test_a_refusal_gives_the_reason_of_every_authorizer() -> None:
    chain = AuthorizerChain(
        {"node": Says(False, "far away"), "a": Says(False), "b": Says(False, "x")}
    )
    assert chain.authorize(attributes_of("ann", "get pods")) == Decision(
        False, "node: far away\nb: x"
    )


def test_masters_need_no_authorizer() -> None:
    requested = attributes_of(user("root", "system:masters"), "delete nodes n1")
    assert AuthorizerChain({"rbac": Says(False)}).authorize(requested).allowed


def test_a_refusal_holds_no_markup() -> None:
    message = authz.forbidden(attributes_of("<b>&", "get /x"), "reason").message
    assert message == 'forbidden: User "&lt;b&gt;&amp;" cannot get path "/x": reason'
