"""Tokens that a file lists, each for one user (--token-auth-file).

token,user,uid,"group1,group2"
"""

import csv
import hashlib
import io
from collections.abc import Mapping, Sequence

from podling.controlplane.apiserver.access.authn import AUTHENTICATED, User
from podling.controlplane.apiserver.authentication.authenticators import Authenticated

COLUMNS_MIN = 3


class StaticTokens:
    """Implements TokenAuthenticator: the tokens are good for every audience of this API."""

    def __init__(self, users: Mapping[str, User], audiences: Sequence[str]) -> None:
        """`users` by the SHA-256 of their tokens, as `hashed` writes it."""
        self._users = users
        self._audiences = audiences

    async def authenticate(self, token: str, audiences: Sequence[str]) -> Authenticated | None:
        user = self._users.get(_sha256(token))
        common = tuple(each for each in audiences if each in self._audiences)
        if user is None or (audiences and not common):
            return None
        return Authenticated(user, common)


def parse(text: str) -> dict[str, User]:
    """The users of a token file, by their tokens. Raises ValueError, which names the line."""
    users: dict[str, User] = {}
    for number, row in enumerate(_rows(text), 1):
        if not row:
            continue
        if len(row) < COLUMNS_MIN:
            raise ValueError(
                f"line {number} must have at least {COLUMNS_MIN} columns (token, user name, user "
                f"uid), found {len(row)}"
            )
        token, name, uid, *rest = row
        if not token or not name:
            raise ValueError(f"line {number} has no {'user name' if token else 'token'}")
        if token in users:
            raise ValueError(f"line {number} has a token that an earlier line has")
        groups = [group.strip() for group in rest[0].split(",") if group.strip()] if rest else []
        users[token] = User(name, (*groups, AUTHENTICATED), uid)
    return users


def hashed(text: str) -> str:
    """A valid token file with the SHA-256 of each token in its place: nobody signs in with it."""
    written = io.StringIO()
    rows = ([_sha256(row[0]), *row[1:]] for row in _rows(text) if row)
    csv.writer(written, lineterminator="\n").writerows(rows)
    return written.getvalue()


def _rows(text: str) -> list[list[str]]:
    try:
        return list(csv.reader(io.StringIO(text), skipinitialspace=True))
    except csv.Error as error:
        raise ValueError(str(error)) from None


def _sha256(token: str) -> str:
    return hashlib.sha256(token.encode(errors="surrogatepass")).hexdigest()
