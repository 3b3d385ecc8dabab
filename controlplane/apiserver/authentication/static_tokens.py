"""Tokens that a file lists, each for one user (--token-auth-file)."""

from collections.abc import Mapping, Sequence

from podling.controlplane.apiserver.authentication import token_file
from podling.controlplane.apiserver.authentication.authenticators import Authenticated
from podling.controlplane.apiserver.users import User


class StaticTokens:
    """Implements TokenAuthenticator: the tokens are good for every audience of this API."""

    def __init__(self, users: Mapping[str, User], audiences: Sequence[str]) -> None:
        """`users` by the SHA-256 of their tokens, as `token_file.hashed` writes it."""
        self._users = users
        self._audiences = audiences

    async def authenticate(self, token: str, audiences: Sequence[str]) -> Authenticated | None:
        user = self._users.get(token_file.digest(token))
        common = tuple(each for each in audiences if each in self._audiences)
        if user is None or (audiences and not common):
            return None
        return Authenticated(user, common)
