"""The simple tokens that a member knows (etcd: server/auth/simple_token.go).

A token is `secret.index`. The member that checked the password generates the secret, and only its
hash is replicated, so no file holds anything that can be used to log in. `index` is the log entry
that registers the token, so a member that is shown a later index knows that it must catch up first.

Expiry is not replicated: each member counts from when it last saw the token. Tokens are in no
snapshot, and a restarted member knows none, since those in its replayed log may have expired long
ago. A client whose token is unknown logs in again.
"""

import hashlib

#: Seconds after its last use until a token is forgotten (etcd: --auth-token-ttl).
TTL = 300.0


def hash_of(secret: str) -> bytes:
    """Return the hash that is replicated instead of a token's secret."""
    return hashlib.sha256(secret.encode()).digest()


def issue(secret: str, index: int) -> str:
    """Return the token for a secret that the log entry at `index` has registered."""
    return f"{secret}.{index}"


def parse(token: str) -> tuple[str, int]:
    """Split a token into (secret, index). Raises ValueError if it is malformed."""
    secret, dot, index = token.partition(".")
    if not dot or not index.isascii() or not index.isdigit():
        raise ValueError("malformed token")
    return secret, int(index)


class Tokens:
    """The known tokens, by the hashes of their secrets. `now` is in seconds on one monotonic
    clock.
    """

    def __init__(self, ttl: float = TTL) -> None:
        self._ttl = ttl
        self._known: dict[bytes, tuple[str, float]] = {}
        """Each token's user and deadline, roughly in order of expiry."""
        self._last_old = 0
        """Tokens issued by log entries up to this index are ignored."""

    def add(self, token_hash: bytes, user: str, index: int, now: float) -> None:
        """Register a token that the log entry at `index` issues."""
        if index > self._last_old:
            self._known[token_hash] = (user, now + self._ttl)

    def forget_up_to(self, index: int) -> None:
        """Forget all tokens, and ignore those of entries up to `index`, which predate this member's
        start.
        """
        self._last_old = index
        self.clear()

    def user_of(self, secret: str, now: float) -> str | None:
        """Return the token's user and restart its TTL, or return None if it is unknown or
        expired.
        """
        token_hash = hash_of(secret)
        user, deadline = self._known.pop(token_hash, ("", 0.0))
        if deadline <= now:
            return None
        self._known[token_hash] = (user, now + self._ttl)
        return user

    def expire(self, now: float) -> None:
        """Forget the tokens that have expired."""
        for token_hash, (_, deadline) in tuple(self._known.items()):
            if deadline > now:
                return
            del self._known[token_hash]

    def forget_user(self, user: str) -> None:
        """Invalidate all tokens of `user`."""
        self._known = {each: known for each, known in self._known.items() if known[0] != user}

    def clear(self) -> None:
        self._known.clear()
