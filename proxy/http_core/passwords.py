"""Checks the passwords of basic authentication without blocking the event loop."""

import asyncio
import base64
import hashlib

from podling.proxy.http_core import htpasswd
from podling.proxy.http_core.table import BasicAuth

CHECKS_WAITING = 32
"""The passwords that may wait for their check, beyond which the status is 429."""
REMEMBERED = 4096
CREDENTIALS_MAX = 1024


class Passwords:
    """Checks one password at a time in a thread, and remembers those that were right."""

    def __init__(self) -> None:
        self._right: set[tuple[str, bytes]] = set()
        self._turn = asyncio.Lock()
        self._waiting = 0

    async def status(self, auth: BasicAuth, authorization: bytes | None) -> int:
        """Return 0 if the `Authorization` header names a user with the right password."""
        scheme, _, encoded = (authorization or b"")[:CREDENTIALS_MAX].partition(b" ")
        try:
            name, _, password = base64.b64decode(encoded).partition(b":")
        except ValueError:
            return 401
        hashed = dict(auth.users).get(name.decode(errors="replace"))
        if scheme.lower() != b"basic" or hashed is None:
            return 401
        key = hashed, hashlib.sha256(password).digest()
        if key in self._right:
            return 0
        if self._waiting >= CHECKS_WAITING:
            return 429
        self._waiting += 1
        # A client that leaves does not stop the thread, so it must not free its place either.
        return await asyncio.shield(self._check(key, password))

    async def _check(self, key: tuple[str, bytes], password: bytes) -> int:
        try:
            async with self._turn:
                if key in self._right:
                    return 0
                if not await asyncio.to_thread(htpasswd.verify, password, key[0]):  # noqa: TID251
                    return 401
        finally:
            self._waiting -= 1
        if len(self._right) >= REMEMBERED:
            self._right.clear()
        self._right.add(key)
        return 0
