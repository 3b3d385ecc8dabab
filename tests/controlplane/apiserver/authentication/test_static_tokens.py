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


def test_a_file_from_a_spreadsheet_is_read() -> None:
    text = '\ufeff,,\nsecret, jane, 42, "admins,,people"\n'
    token_file.check(text)
    assert token_file.parse(text) == {"secret": JANE}


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("Token,User,UID", "line 1 is a header"),
        ("a,b,c\ntoken,username,uid", "line 2 is a header"),
        ("a;b;c,d,e", "must have commas"),
        ("a\tb\tc,d,e", "must have commas"),
        ('a,b,c,"d\ne,f,g"', "not closed on that line"),
        ('a,b,c\nd,e,"f', "line 2 is not CSV"),
        ("a,b,c\na,d,e", "line 2 repeats the token"),
    ],
)
def test_a_file_that_would_let_the_wrong_caller_in_is_refused(text: str, reason: str) -> None:
    with pytest.raises(ValueError, match=reason):
        token_file.check(text)
