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
)
_CRYPT_DIGITS = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"


@functools.lru_cache(maxsize=256)
def read(text: str) -> Pairs:
    """Return each user with the hash of the password. Raises ValueError for an unknown scheme."""
    lines = (line.strip() for line in text.splitlines())
    fields = [(*line.split(":"), "") for line in lines if line and not line.startswith("#")]
    for number, (_, hashed, *_) in enumerate(fields, 1):
        if not _HASH.fullmatch(hashed):
            raise ValueError(f"entry {number} is not a bcrypt (cost 14 or less), MD5 or SHA-1 hash")
    return tuple((name, hashed) for name, hashed, *_ in fields)


def verify(password: bytes, hashed: str) -> bool:
    if hashed.startswith("$2"):
        try:
            return bcrypt.checkpw(password[:72], hashed.encode())
        except ValueError:
            return False
    if hashed.startswith("{SHA}"):
        found = "{SHA}" + base64.b64encode(hashlib.sha1(password).digest()).decode()
    else:
        _, scheme, salt, _ = hashed.split("$")
        found = f"${scheme}${salt}${_md5_crypt(password, f'${scheme}$'.encode(), salt.encode())}"
    return hmac.compare_digest(found.encode(), hashed.encode())


def _md5_crypt(password: bytes, scheme: bytes, salt: bytes) -> str:
    """Compute the default hash of `htpasswd`, which the standard library does not have."""

    def md5(*parts: bytes) -> bytes:
        return hashlib.md5(b"".join(parts)).digest()

    size = len(password)
    filler = (md5(password, salt, password) * (size // 16 + 1))[:size]
    bits = (b"\0" if size >> bit & 1 else password[:1] for bit in range(size.bit_length()))
    digest = md5(password, scheme, salt, filler, *bits)
    for turn in range(1000):
        first, last = (password, digest) if turn % 2 else (digest, password)
        digest = md5(first, salt if turn % 3 else b"", password if turn % 7 else b"", last)
    order = (12, 6, 0, 13, 7, 1, 14, 8, 2, 15, 9, 3, 5, 10, 4, 11)
    number = int.from_bytes(bytes(digest[at] for at in order), "little")
    return "".join(_CRYPT_DIGITS[number >> shift & 63] for shift in range(0, 128, 6))
