"""All ways to show who one is: a certificate, else the first that knows the bearer token."""

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass
from typing import Any, Protocol

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.users import InvalidToken, User
from podling.kube.objects import errors


@dataclass(frozen=True, slots=True)
class Authenticated:
    """Whose token it is, and for which of the requested audiences."""

    user: User
    audiences: tuple[str, ...]


class TokenAuthenticator(Protocol):
    """Knows one kind of bearer tokens."""

    async def authenticate(self, token: str, audiences: Sequence[str]) -> Authenticated | None:
        """None: a token of another kind. Raises InvalidToken for one of its own that is not good
        (any more), and ApiError where that cannot be decided now."""


class Authenticators:
    """A union of authenticators, tried in order."""

    def __init__(
        self,
        tokens: Sequence[TokenAuthenticator],
        audiences: Sequence[str],
        revoked_groups: Set[str] = frozenset(),
    ) -> None:
        """`audiences`: whom tokens must be meant for, to be good for this API (--api-audiences)."""
        self._tokens = tokens
        self.audiences = tuple(audiences)
        self._revoked_groups = revoked_groups

    def is_revoked(self, user: User) -> bool:
        """Whether the certificate that names this user is no longer accepted."""
        return not self._revoked_groups.isdisjoint(user.groups)

    async def request(self, certificate: Mapping[str, Any] | None, authorization: str) -> User:
        """The caller of an HTTP request, by certificate or by the header `Authorization`.

        Raises errors.Unauthorized for a bearer token that is not good: a client that gets a 401
        fetches a new one, and one that counted as anonymous would look for missing rights.
        """
        user = users.identify(certificate)
        if self.is_revoked(user):
            raise errors.Unauthorized()
        if not authorization:
            return user
        scheme, _, token = authorization.strip().partition(" ")
        if user != users.ANONYMOUS_USER or scheme.lower() != "bearer" or not token.strip():
            return user
        try:
            return (await self.token(token.strip(), self.audiences)).user
        except InvalidToken:
            raise errors.Unauthorized() from None

    async def token(self, token: str, audiences: Sequence[str]) -> Authenticated:
        """Whose bearer token it is. Raises InvalidToken with the reasons of all, or ApiError."""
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
