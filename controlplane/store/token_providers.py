"""Issues tokens at login, and verifies them (etcd: server/auth, TokenProvider).

Simple tokens are random, and every member remembers the issued ones until they expire. Signed
tokens carry their own user, so nothing is replicated or stored, and a member with the key accepts
them even after a restart. They cannot be revoked, but as in etcd, one issued before users or roles
changed is refused as outdated for keys, watches and leases.
"""

from collections.abc import Callable
from typing import Protocol

from podling.controlplane.store import auth_requests as rq
from podling.controlplane.store.auth_requests import Identity
from podling.controlplane.store.machine.auth import tokens
from podling.controlplane.store.machine.state_machine import StoreStateMachine
from podling.controlplane.store.proposer import Proposer

_SECRET_DRAWS = 2
"""Number of random 64-bit numbers in a token's secret."""


class TokenProvider(Protocol):
    """Issues and verifies one member's tokens. All members of a cluster must use the same type."""

    async def assign(self, user: str, auth_revision: int) -> str:
        """A token for a caller authenticated as `user` at `auth_revision`. Raises StoreError."""

    async def identity_of(self, token: str) -> Identity | None:
        """The token's user; None if it is invalid. Raises what `Proposer.linearize` does."""


class Signer(Protocol):
    """Signs and verifies self-contained tokens; see `jwt_signer`."""

    def sign(self, user: str, auth_revision: int) -> str:
        """Return a signed token for the user. Raises VerifyOnly if there is no private key."""

    def identity_of(self, token: str) -> Identity | None:
        """Return the token's user; None if its signature is wrong, or it is expired or not valid
        yet.
        """


class SimpleTokens:
    """Provides etcd's default random tokens; see `machine.auth.tokens`."""

    def __init__(
        self, machine: StoreStateMachine, proposer: Proposer, new_id: Callable[[], int]
    ) -> None:
        """`new_id` draws random 64-bit numbers that cannot be guessed."""
        self._machine = machine
        self._proposer = proposer
        self._new_id = new_id

    async def assign(self, user: str, auth_revision: int) -> str:
        secret = "".join(f"{self._new_id():016x}" for _ in range(_SECRET_DRAWS))
        request = rq.AuthenticateRequest(user, tokens.hash_of(secret))
        index = await self._proposer.propose(request)
        return tokens.issue(secret, index)

    async def identity_of(self, token: str) -> Identity | None:
        try:
            secret, index = tokens.parse(token)
        except ValueError:
            return None
        user = self._machine.tokens.user_of(secret, self._machine.now())
        if user is None and index > self._proposer.applied_index:
            # The token may have been issued by a member that is ahead of this one.
            await self._proposer.linearize()
            user = self._machine.tokens.user_of(secret, self._machine.now())
        return None if user is None else Identity(user, self._machine.auth.revision)


class SignedTokens:
    """Provides tokens signed by a `Signer`, such as JSON Web Tokens."""

    def __init__(self, machine: StoreStateMachine, proposer: Proposer, signer: Signer) -> None:
        self._machine = machine
        self._proposer = proposer
        self._signer = signer

    async def assign(self, user: str, auth_revision: int) -> str:
        return self._signer.sign(user, auth_revision)

    async def identity_of(self, token: str) -> Identity | None:
        identity = self._signer.identity_of(token)
        if identity is not None:
            auth = self._machine.auth
            if not auth.enabled or identity.auth_revision > auth.revision:
                # The token may have been issued by a member that is ahead of this one.
                await self._proposer.linearize()
        return identity
