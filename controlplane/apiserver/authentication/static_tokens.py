"""Authenticates the static tokens of --token-auth-file."""

from collections.abc import Mapping, Sequence

from podling.controlplane.apiserver.authentication import token_file
from podling.controlplane.apiserver.authentication.authenticators import Authenticated
from podling.controlplane.apiserver.users import User


class StaticTokens:
    """The `TokenAuthenticator` for static tokens, which are valid for every API audience."""

    def __init__(self, users: Mapping[str, User], audiences: Sequence[str]) -> None:
        """`users` is keyed by the SHA-256 of each token, as `token_file.hashed` writes it."""
        self._users = users
        self._audiences = audiences

    async def authenticate(self, token: str, audiences: Sequence[str]) -> Authenticated | None:
        user = self._users.get(token_file.digest(token))
        common = tuple(each for each in audiences if each in self._audiences)
        if user is None or (audiences and not common):
            return None
        return Authenticated(user, common)
