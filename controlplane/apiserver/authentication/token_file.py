"""The file of --token-auth-file. `podling up` reads it too, so this imports little.

token,user,uid,"group1,group2"
"""

import csv
import hashlib
import io

from podling.controlplane.apiserver.access.authn import AUTHENTICATED, User

COLUMNS_MIN = 3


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
    rows = ([digest(row[0]), *row[1:]] for row in _rows(text) if row)
    csv.writer(written, lineterminator="\n").writerows(rows)
    return written.getvalue()


def _rows(text: str) -> list[list[str]]:
    try:
        return list(csv.reader(io.StringIO(text), skipinitialspace=True))
    except csv.Error as error:
        raise ValueError(str(error)) from None


def digest(token: str) -> str:
    """What is kept of a token."""
    return hashlib.sha256(token.encode(errors="surrogatepass")).hexdigest()
