"""Which machines a token admits."""

from dataclasses import replace

import pytest

from podling.cluster.machines.roster import Machine, MachineError
from podling.operate.machines.tokens import Grant, Token

TOKEN = Token.parse(f"abc123.{'s' * 16}.{'0' * 32}")
GRANT = Grant(TOKEN.id, TOKEN.digest, expiration=100.0, uses=1)
MACHINE = Machine("vm2", "192.0.2.2", "uid-2")


@pytest.mark.parametrize(
    ("grant", "error"),
    [
        (replace(GRANT, digest="0" * 64, expiration=0), "is wrong"),
        (replace(GRANT, expiration=50), "expired at 1970-01-01T00:00:50Z"),
        (replace(GRANT, nodes_only=True), "nodes only"),
        (replace(GRANT, used_by=("vm2/an-earlier-one",)), "used up"),
    ],
)
def test_a_token_is_refused_with_a_remedy(grant: Grant, error: str) -> None:
    with pytest.raises(MachineError, match=f"{error}.*podling token create"):
        grant.used(TOKEN, MACHINE, now=50)


def test_a_join_that_is_repeated_uses_the_token_once() -> None:
    once = GRANT.used(TOKEN, MACHINE, now=50)
    assert once != GRANT
    assert once.used(TOKEN, MACHINE, now=60) == once


def test_a_token_that_was_cut_short_is_refused() -> None:
    with pytest.raises(MachineError, match="not a complete token"):
        Token.parse(str(TOKEN)[:-1])
