"""Who makes a gRPC call. Callers are authenticated as the REST frontend does it."""

from collections.abc import Callable
from contextvars import ContextVar
from functools import lru_cache
from typing import Any, NamedTuple
from urllib.parse import unquote

from cryptography import x509
from cryptography.x509.oid import NameOID

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.authentication.authenticators import Authenticators
from podling.controlplane.apiserver.authorization import impersonation
from podling.controlplane.apiserver.frontends.http2_relay import RelayedConnection
from podling.controlplane.apiserver.users import ANONYMOUS_USER, User
from podling.kube.objects import errors
from podling.kube.objects.errors import ApiError


class Caller(NamedTuple):
    """What an `ApiRequest` says about its sender."""

    user: User
    source: str = ""
    """The client's IP address."""
    agent: str = ""
    impersonated: User | None = None
    refusal: ApiError | None = None
    """The error to respond with, if the caller's credentials are invalid."""


current_caller: ContextVar[Caller] = ContextVar("current_caller")
"""The caller that the current task serves."""


class Callers:
    """Authenticates calls. It raises ApiError if the call's metadata is malformed."""

    def __init__(
        self, authenticators: Authenticators, allows: Callable[[str], bool] | None
    ) -> None:
        self._authenticators = authenticators
        self._allows = allows

    def direct(self, context: Any) -> Caller:
        """Return the caller on a connection that the gRPC library has accepted itself."""
        found = context.auth_context().get("x509_pem_cert")
        user = _identify(found[0]) if found else ANONYMOUS_USER
        source = _address(context.peer())
        # We cannot refuse these connections, so other addresses lose their identity instead.
        is_allowed = self._allows is None or self._allows(source)
        if not is_allowed or self._authenticators.is_revoked(user):
            user = ANONYMOUS_USER
        return _caller(user, source, context.invocation_metadata() or ())

    async def relayed(self, context: Any, connection: RelayedConnection) -> Caller:
        """Return the caller on a connection that came to the REST port."""
        metadata = context.invocation_metadata() or ()
        try:
            user = await self.authenticate(context, connection)
        except ApiError as error:
            return _caller(ANONYMOUS_USER, connection.source, metadata)._replace(refusal=error)
        return _caller(user, connection.source, metadata)

    async def authenticate(self, context: Any, connection: RelayedConnection) -> User:
        """Raise ApiError unless the credentials of a call on the REST port are valid now."""
        authorization = _first(context.invocation_metadata() or (), "authorization")
        return await self._authenticators.request(connection.certificate, authorization)

    async def for_health_watch(self, refused: Caller) -> Caller:
        """Return the anonymous caller as whom a refused one watches the health. Raises ApiError.

        A client that checks health takes a refusal for an outage, and never makes the call that
        would tell it about its credentials. Only UNIMPLEMENTED lets it go on without the checks.
        """
        try:
            return Caller(await self._authenticators.request(None, ""), refused.source)
        except errors.Unauthorized:
            text = "health can be watched only with valid credentials on the channel"
            raise ApiError(text, code=501, reason="NotImplemented") from None


def _caller(user: User, source: str, metadata: Any) -> Caller:
    return Caller(user, source, _first(metadata, "user-agent"), impersonation.wanted_user(metadata))


def _first(metadata: Any, name: str) -> str:
    return next((value for key, value in metadata if key == name), "")


def _address(peer: str) -> str:
    """Return the IP address in a peer's name, such as `ipv4:10.0.0.1:4321`."""
    return unquote(peer).partition(":")[2].rpartition(":")[0].strip("[]")


@lru_cache(maxsize=256)
def _identify(pem: bytes) -> User:
    names = {NameOID.COMMON_NAME: "commonName", NameOID.ORGANIZATION_NAME: "organizationName"}
    subject = tuple(
        ((names[attribute.oid], str(attribute.value)),)
        for attribute in x509.load_pem_x509_certificate(pem).subject
        if attribute.oid in names
    )
    return users.identify({"subject": subject})
