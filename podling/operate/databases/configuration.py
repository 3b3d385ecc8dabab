"""Edits the text of PostgreSQL's configuration files. Pure.

Our settings are in `postgresql.auto.conf`, which every server reads last and keeps with its data.
So they outlast a restart, and can be changed while the server takes no connection. `ALTER SYSTEM`
rewrites that file without comments, so our settings are known by their values.
"""

import re
from collections.abc import Mapping
from typing import Final

from podling.kube.objects.database_roles import OWN_NAME

SETTINGS: Final = "postgresql.auto.conf"
RULES: Final = "pg_hba.conf"
PASSWORD, KEY, CERTIFICATE = (f"{OWN_NAME}.{each}" for each in ("pass", "key", "crt"))
SIGNAL: Final = "standby.signal"
SHARED: Final = ("postgresql.conf", SETTINGS, RULES, "pg_ident.conf", PASSWORD, KEY, CERTIFICATE)
"""The files that a standby keeps equal to its primary's."""
AWAITED: Final = "synchronous_standby_names"
_LIMIT, _OWN_LIMIT = "max_slot_wal_keep_size", "podling.slot_limit"
_FOLLOWING: Final = (
    "primary_conninfo", "primary_slot_name", "wal_receiver_timeout", "wal_retrieve_retry_interval",
)  # fmt: skip
_RULE: Final = f"hostssl replication {OWN_NAME} all scram-sha-256\n".encode()
_LINE: Final = re.compile(rb"\s*([\w.]+)\s*=?\s*(?:'((?:[^']|'')*)'|([^\s#]*))")


def setting(text: bytes, name: str) -> str:
    """Return the value of a setting in a file, or ""."""
    matches = filter(None, map(_LINE.match, text.splitlines()))
    values = [each[2] or each[3] or b"" for each in matches if each[1].lower() == name.encode()]
    return values[-1].decode(errors="replace") if values else ""


def awaited(text: bytes) -> str:
    """Return the name of our standby that the settings wait for, or ""."""
    return name if (name := setting(text, AWAITED)).startswith(OWN_NAME) else ""


def awaiting(text: bytes, name: str) -> bytes:
    return _changed(text, {AWAITED: name}) if name or awaited(text) else text


def prepared(text: bytes, *, needs_tls: bool, slot_limit: int) -> bytes:
    """Return a primary's settings with TLS, and with a limit in bytes for slots unless it is 0."""
    changes = {"ssl": "on", "ssl_cert_file": CERTIFICATE, "ssl_key_file": KEY} if needs_tls else {}
    if slot_limit:
        changes |= dict.fromkeys((_LIMIT, _OWN_LIMIT), f"{slot_limit >> 20}MB")
    return _changed(text, changes)


def has_own_limit(text: bytes) -> bool:
    return "" != setting(text, _OWN_LIMIT) == setting(text, _LIMIT)


def withdrawn(text: bytes) -> bytes:
    """Return a primary's settings without ours. Those that the user has changed since stay."""
    names = [_OWN_LIMIT, *([_LIMIT] if has_own_limit(text) else [])]
    if setting(text, "ssl_cert_file") == CERTIFICATE:
        names += ["ssl", "ssl_cert_file", "ssl_key_file"]
    return _changed(awaiting(text, ""), dict.fromkeys(names, ""))


def following(text: bytes, name: str, address: str, port: int) -> bytes:
    """Return a standby's settings, given those of its primary."""
    # Channel binding proves that the other end knows the password, so its certificate needs no
    # authority. The empty password keeps a PGPASSWORD of the container from hiding our file.
    connection = (
        f"host={address} port={port} user={OWN_NAME} password='' passfile={PASSWORD} "
        f"sslmode=require channel_binding=require application_name={name} "
        "options='-c wal_sender_timeout=5s'"
    )
    values = dict(zip(_FOLLOWING, (connection, name, "5s", "1s"), strict=True))
    return _changed(awaiting(text, ""), values)


def detached(text: bytes) -> bytes:
    """Return a standby's settings, changed so that it receives from nobody."""
    return _changed(awaiting(text, ""), dict.fromkeys(_FOLLOWING, ""))


def without_standby(text: bytes) -> bytes:
    """Return settings without the lines that wait for our standby, or make the server one."""
    names = {each.encode() for each in (AWAITED, *_FOLLOWING[:2])}

    def is_ours(line: bytes) -> bool:
        found = _LINE.match(line)
        return bool(found and found[1].lower() in names and OWN_NAME.encode() in found[0])

    return b"".join(line for line in text.splitlines(keepends=True) if not is_ours(line))


def admitting(rules: bytes) -> bytes:
    """Return `pg_hba.conf` with our rule. It comes first, so that no `trust` of another applies."""
    return _RULE + without_rule(rules)


def without_rule(rules: bytes) -> bytes:
    return rules.replace(_RULE, b"")


def password_file(password: str) -> bytes:
    return f"*:*:*:{OWN_NAME}:{password}".encode()


def password_of(text: bytes) -> bytes:
    return text.rpartition(b":")[2]


def _changed(text: bytes, changes: Mapping[str, str]) -> bytes:
    """Return the text with these values, and without the settings whose value is ""."""
    names = {each.encode() for each in changes}
    kept = [
        line
        for line in text.splitlines()
        if not ((found := _LINE.match(line)) and found[1].lower() in names)
    ]
    added = [f"{name} = '{it.replace("'", "''")}'".encode() for name, it in changes.items() if it]
    return b"".join(line + b"\n" for line in (*kept, *added))
