from collections.abc import Sequence

import pytest

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.authentication.authenticators import (
    Authenticated,
    Authenticators,
)
from podling.controlplane.apiserver.users import InvalidToken, User
from podling.kube.objects import errors
from tests.controlplane.apiserver.authentication.peer_certificate import certificate


class Known:
    """Knows one token, and calls one bad that begins alike."""

    def __init__(self, token: str) -> None:
        self._token = token

    async def authenticate(self, token: str, audiences: Sequence[str]) -> Authenticated | None:
        if token == self._token:
            return Authenticated(User(token), tuple(audiences))
        if token[0] == self._token[0]:
            raise InvalidToken(f"not {self._token}")
        return None


ALL = Authenticators([Known("ab"), Known("ac"), Known("b")], ["api"])


@pytest.mark.parametrize("header", ["", "Basic YTpi", "Bearer", "Bearer  "])
async def test_without_a_token_the_caller_is_anonymous(header: str) -> None:
    assert await ALL.request(None, header) == users.ANONYMOUS_USER


async def test_a_certificate_counts_before_a_token() -> None:
    assert (await ALL.request(certificate(commonName="admin"), "Bearer x")).name == "admin"


@pytest.mark.parametrize("token", ["ab", "ac", "b"])
async def test_the_first_that_knows_a_token_says_whose_it_is(token: str) -> None:
    assert (await ALL.request(None, f"bearer {token}")).name == token


async def test_a_token_that_is_not_good_is_unauthorized_and_a_review_says_why() -> None:
    with pytest.raises(errors.Unauthorized):
        await ALL.request(None, "Bearer x")
    with pytest.raises(InvalidToken, match=r"^invalid bearer token$"):
        await ALL.token("x", ())
    with pytest.raises(InvalidToken, match=r"^\[invalid bearer token, not ab, not ac\]$"):
        await ALL.token("ax", ())


async def test_a_certificate_of_a_revoked_group_is_refused_even_beside_a_good_token() -> None:
    callers = Authenticators([Known("b")], ["api"], {"old"})
    assert await callers.request(certificate(commonName="a", organizationName="new"), "")
    with pytest.raises(errors.Unauthorized):
        await callers.request(certificate(commonName="a", organizationName="old"), "Bearer b")


async def test_anonymous_callers_can_be_refused() -> None:
    callers = Authenticators([Known("b")], ["api"], anonymous=False)
    assert (await callers.request(None, "Bearer  b")).name == "b"
    with pytest.raises(errors.Unauthorized):
        await callers.request(None, "")
