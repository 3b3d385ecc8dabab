"""Reads htpasswd files, and checks a password against one of their hashes. Pure."""

import base64
import functools
import hashlib
import hmac
import re

import bcrypt

from podling.proxy.http_core.table import Pairs

_HASH = re.compile(
    r"\$2[aby]\$(0[4-9]|1[0-4])\$[./A-Za-z0-9]{53}"
    r"|\$(apr1|1)\$[^$]{0,8}\$[./A-Za-z0-9]{22}"
    r"|\{SHA\}[+/A-Za-z0-9]{27}="
    r"|\$5\$(rounds=[0-9]{4,6}\$)?[^$]{0,16}\$[./A-Za-z0-9]{43}"
    r"|\$6\$(rounds=[0-9]{4,6}\$)?[^$]{0,16}\$[./A-Za-z0-9]{86}"
    r"|\{SSHA\}([+/A-Za-z0-9]{4}){6,}[+/A-Za-z0-9]{2}([+/A-Za-z0-9][+/A-Za-z0-9=]|==)"
    r"|\{PLAIN\}.+"
)
_CRYPT_DIGITS = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"


@functools.lru_cache(maxsize=256)
def read(text: str) -> Pairs:
    """Return each user whose hash can be checked. Raises ValueError if nobody's can."""
    hashes: dict[str, str] = {}
    for name, hashed in _entries(text):
        hashes.setdefault(name, hashed)  # As in nginx, the first entry of a user counts.
    users = tuple(entry for entry in hashes.items() if _HASH.fullmatch(entry[1]))
    if hashes and not users:
        raise ValueError(problem(text))
    return users


@functools.lru_cache(maxsize=256)
def problem(text: str) -> str:
    """Return what is wrong with the first entry that cannot be checked, without repeating it."""
    for number, (_, hashed) in enumerate(_entries(text), 1):
        if not _HASH.fullmatch(hashed):
            return f"entry {number} is not a bcrypt (cost 14 or less), MD5, SHA-1 or SHA-2 hash"
    return ""


def _entries(text: str) -> list[tuple[str, str]]:
    lines = (line.lstrip("\ufeff").strip() for line in text.splitlines())
    fields = ((*line.split(":"), "") for line in lines if line and not line.startswith("#"))
    return [(name, hashed) for name, hashed, *_ in fields]


def verify(password: bytes, hashed: str) -> bool:
    if hashed.startswith("$2"):
        try:
            return bcrypt.checkpw(password[:72], hashed.encode())
        except ValueError:
            return False
    if hashed.startswith("{PLAIN}"):
        return hmac.compare_digest(password, hashed.removeprefix("{PLAIN}").encode())
    if hashed.startswith("{"):
        stored = base64.b64decode(hashed.partition("}")[2])
        return hmac.compare_digest(hashlib.sha1(password + stored[20:]).digest(), stored[:20])
    _, scheme, *options, salt, expected = hashed.split("$")
    if scheme in ("5", "6"):
        rounds = int(options[0].removeprefix("rounds=")) if options else 5000
        found = _sha_crypt(password, "sha256" if scheme == "5" else "sha512", salt.encode(), rounds)
    else:
        found = _md5_crypt(password, f"${scheme}$".encode(), salt.encode())
    return hmac.compare_digest(found, expected)


def _md5_crypt(password: bytes, scheme: bytes, salt: bytes) -> str:
    """Compute the default hash of `htpasswd`, which the standard library does not have."""
    size = len(password)
    filler = _repeated(_digest("md5", password, salt, password), size)
    bits = (b"\0" if size >> bit & 1 else password[:1] for bit in range(size.bit_length()))
    digest = _digest("md5", password, scheme, salt, filler, *bits)
    digest = _stretched("md5", digest, password, salt, 1000)
    return _spelled(digest, (12, 6, 0, 13, 7, 1, 14, 8, 2, 15, 9, 3, 5, 10, 4, 11))


def _sha_crypt(password: bytes, name: str, salt: bytes, rounds: int) -> str:
    """Compute the hash of `htpasswd -2` or `-5`."""
    size = len(password)
    other = _digest(name, password, salt, password)
    bits = (other if size >> bit & 1 else password for bit in range(size.bit_length()))
    digest = _digest(name, password, salt, _repeated(other, size), *bits)
    password = _repeated(_digest(name, password * size), size)
    salt = _repeated(_digest(name, salt * (16 + digest[0])), len(salt))
    digest = _stretched(name, digest, password, salt, rounds)
    # The bytes are taken in threes, one from each third, and each group is rotated one step more.
    third = len(digest) // 3
    direction = -1 if name == "sha256" else 1
    order = [
        group + third * ((place + direction * group) % 3)
        for group in range(third)
        for place in (2, 1, 0)
    ]
    return _spelled(digest, (*order, *range(3 * third, len(digest))))


def _digest(name: str, *parts: bytes) -> bytes:
    return hashlib.new(name, b"".join(parts)).digest()


def _repeated(digest: bytes, size: int) -> bytes:
    return (digest * (size // len(digest) + 1))[:size]


def _stretched(name: str, digest: bytes, password: bytes, salt: bytes, rounds: int) -> bytes:
    for turn in range(rounds):
        first, last = (password, digest) if turn % 2 else (digest, password)
        digest = _digest(
            name, first, salt if turn % 3 else b"", password if turn % 7 else b"", last
        )
    return digest


def _spelled(digest: bytes, order: tuple[int, ...]) -> str:
    number = int.from_bytes(bytes(digest[at] for at in order), "little")
    return "".join(_CRYPT_DIGITS[number >> shift & 63] for shift in range(0, 8 * len(digest), 6))
