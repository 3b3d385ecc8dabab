"""The user and the address of a gRPC call's peer. The frontend asks `Callers` instead."""

from typing import Any

from podling.controlplane.apiserver.frontends.grpc import callers
from podling.controlplane.apiserver.users import ANONYMOUS_USER, User


def user_of_peer(context: Any) -> User:
    """Return the user named by the connection's client certificate, or the anonymous user."""
    certificates = context.auth_context().get("x509_pem_cert")
    return callers._identify(certificates[0]) if certificates else ANONYMOUS_USER


def address_of_peer(context: Any) -> str:
    """Return the IP address of the peer."""
    return callers._address(context.peer())
