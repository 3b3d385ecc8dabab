"""The file of --token-auth-file. `podling up` reads it too, so this imports little.

token,user,uid,"group1,group2"
"""

import csv
import hashlib
import io

from podling.controlplane.apiserver.users import AUTHENTICATED, User

COLUMNS_MIN = 3
_HEADERS = [["token", name] for name in ("user", "name", "username", "user name", "user_name")]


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
            raise ValueError(f"line {number} repeats the token of an earlier line")
        groups = [group.strip() for group in rest[0].split(",") if group.strip()] if rest else []
        users[token] = User(name, (*groups, AUTHENTICATED), uid)
    return users


def check(text: str) -> None:
    """Validate a hand-written token file as `parse` does, and also reject mistakes that would
    authenticate the wrong user.
    """
    for number, row in enumerate(_rows(text), 1):
        if any("\n" in column for column in row):
            raise ValueError(f"line {number} has a quote that is not closed on that line")
        if row and max(row[0].count(";"), row[0].count("\t")) >= COLUMNS_MIN - 1:
            raise ValueError(f"line {number} must have commas between its columns")
        if [column.strip().lower() for column in row[:2]] in _HEADERS:
            raise ValueError(f'line {number} is a header, which would make "{row[0]}" a token')
    parse(text)


def hashed(text: str) -> str:
    """Return a valid token file with each token replaced by its SHA-256, which cannot sign in."""
    written = io.StringIO()
    rows = ([digest(row[0]), *row[1:]] for row in _rows(text) if row)
    csv.writer(written, lineterminator="\n").writerows(rows)
    return written.getvalue()


def _rows(text: str) -> list[list[str]]:
    """Parse the CSV rows. A row of empty cells, as spreadsheets write it, becomes an empty list."""
    rows: list[list[str]] = []
    source = io.StringIO(text.removeprefix("\ufeff"))
    try:
        for row in csv.reader(source, skipinitialspace=True, strict=True):
            rows.append(row if "".join(row).strip() else [])
    except csv.Error as error:
        raise ValueError(f"line {len(rows) + 1} is not CSV; check its quotes ({error})") from None
    return rows


def digest(token: str) -> str:
    """Return the SHA-256 of a token, which is stored in its place."""
    return hashlib.sha256(token.encode(errors="surrogatepass")).hexdigest()
