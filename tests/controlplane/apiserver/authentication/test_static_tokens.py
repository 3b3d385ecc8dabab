import pytest

from podling.controlplane.apiserver.authentication import token_file
from podling.controlplane.apiserver.authentication.static_tokens import StaticTokens
from podling.controlplane.apiserver.users import AUTHENTICATED, User

FILE = """\
secret,jane,42,"admins, people"
other,bob,43

"""
JANE = User("jane", ("admins", "people", AUTHENTICATED), "42")


async def test_a_file_lists_tokens_with_their_users() -> None:
    users = token_file.parse(FILE)
    assert users == {"secret": JANE, "other": User("bob", (AUTHENTICATED,), "43")}
    kept = token_file.hashed(FILE)
    tokens = StaticTokens(token_file.parse(kept), ["api"])
    assert "secret" not in kept
    assert await tokens.authenticate(kept.partition(",")[0], ["api"]) is None
    found = await tokens.authenticate("secret", ["x", "api"])
    assert found is not None and (found.user, found.audiences) == (JANE, ("api",))
    assert await tokens.authenticate("secret", ["x"]) is None
    assert await tokens.authenticate("unknown", ["api"]) is None


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("a,b", "line 1 must have at least 3 columns .* found 2"),
        ("a,b,c\n,b,c", "line 2 has no token"),
        ("a,,c", "line 1 has no user name"),
        ("a,b,c\na,d,e", "line 2 repeats the token of an earlier line"),
    ],
)
def test_a_line_that_cannot_be_understood_is_named(text: str, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        token_file.parse(text)
