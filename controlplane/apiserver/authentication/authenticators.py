"""Authenticates by client certificate, or else by the first authenticator that knows the token."""

from collections.abc import Container, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.storage import api_errors
from podling.controlplane.apiserver.storage.interface import StorageError
from podling.controlplane.apiserver.users import InvalidToken, User
from podling.kube.objects import errors


@dataclass(frozen=True, slots=True)
class Authenticated:
    """The user of a token, and the requested audiences for which the token is valid."""

    user: User
    audiences: tuple[str, ...]


class TokenAuthenticator(Protocol):
    """An authenticator for one kind of bearer token."""

    async def authenticate(self, token: str, audiences: Sequence[str]) -> Authenticated | None:
        """Authenticate a token; return None if it is of another kind.

        Raises InvalidToken if it is of this kind but invalid, and ApiError if that cannot be
        decided now.
        """


class Authenticators:
    """A union of authenticators, tried in order."""

    def __init__(
        self,
        tokens: Sequence[TokenAuthenticator],
        audiences: Sequence[str],
        revoked_groups: Container[str] = frozenset(),
        *,
        anonymous: bool = True,
    ) -> None:
        """`audiences` are the token audiences that this API accepts (--api-audiences)."""
        self._tokens = tokens
        self._anonymous = anonymous
        self.audiences = tuple(audiences)
        self._revoked_groups = revoked_groups

    def is_revoked(self, user: User) -> bool:
        """Whether the certificate that names this user is no longer accepted."""
        return any(group in self._revoked_groups for group in user.groups)

    async def request(self, certificate: Mapping[str, Any] | None, authorization: str) -> User:
        """Authenticate an HTTP request by its certificate or its `Authorization` header.

        An invalid bearer token raises errors.Unauthorized instead of counting as anonymous: a 401
        makes the client fetch a new token, while a 403 would suggest missing permissions.
        """
        user = users.identify(certificate)
        if self.is_revoked(user):
            raise errors.Unauthorized()
        if user is not users.ANONYMOUS_USER:
            return user
        scheme, _, token = authorization.strip().partition(" ")
        if scheme.lower() != "bearer" or not token.strip():
            if not self._anonymous:
                raise errors.Unauthorized()
            return user
        try:
            return (await self.token(token.strip(), self.audiences)).user
        except InvalidToken:
            raise errors.Unauthorized() from None
        except StorageError as error:
            raise api_errors.to_api_error(error) from error

    async def token(self, token: str, audiences: Sequence[str]) -> Authenticated:
        """Authenticate a bearer token.

        Raises InvalidToken with the reasons of all authenticators, or ApiError.
        """
        reasons = ["invalid bearer token"]
        for authenticator in self._tokens:
            try:
                found = await authenticator.authenticate(token, audiences)
            except InvalidToken as error:
                reasons.append(str(error))
                continue
            if found is not None:
                return found
        raise InvalidToken(f"[{', '.join(reasons)}]" if len(reasons) > 1 else reasons[0])
