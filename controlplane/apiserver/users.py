"""`User`, and the mapping from the subject of an X.509 client certificate to one. Pure.

The common name is the user name, and each organization is a group (Kubernetes document
"Authenticating: X.509 client certificates"). Trust is not decided here: the TLS layer passes on
only certificates that the cluster's CA signed.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any

from podling.kube.objects import names

#: Relative distinguished names, each of pairs of an attribute and its value.
Subject = tuple[tuple[tuple[str, str], ...], ...]

ANONYMOUS = "system:anonymous"
AUTHENTICATED = "system:authenticated"
UNAUTHENTICATED = "system:unauthenticated"
CONTROLLER_MANAGER = "system:kube-controller-manager"
MASTERS = "system:masters"
NODES = "system:nodes"
NODE_PREFIX = "system:node:"
SERVICE_ACCOUNTS = "system:serviceaccounts"
SERVICE_ACCOUNT_PREFIX = "system:serviceaccount:"


@dataclass(frozen=True, slots=True)
class User:
    """The identity of the caller of a request."""

    name: str
    groups: tuple[str, ...] = ()
    uid: str = ""
    extra: Mapping[str, tuple[str, ...]] = field(default_factory=dict, hash=False)
    """Extra attributes from the authenticator, such as the pod that a token is bound to."""

    @property
    def node_name(self) -> str:
        """The node name if this user is a kubelet, and "" otherwise."""
        if NODES in self.groups and self.name.startswith(NODE_PREFIX):
            return self.name.removeprefix(NODE_PREFIX)
        return ""


def service_account_username(namespace: str, name: str) -> str:
    return f"{SERVICE_ACCOUNT_PREFIX}{namespace}:{name}"


def service_account_groups(namespace: str) -> tuple[str, str]:
    return SERVICE_ACCOUNTS, f"{SERVICE_ACCOUNTS}:{namespace}"


def split_service_account(username: str) -> tuple[str, str] | None:
    """Namespace and name of the service account that a user name denotes, if any."""
    if not username.startswith(SERVICE_ACCOUNT_PREFIX):
        return None
    namespace, colon, name = username.removeprefix(SERVICE_ACCOUNT_PREFIX).partition(":")
    if not colon or names.dns_label_errors(namespace) or names.dns_subdomain_errors(name):
        return None
    return namespace, name


ANONYMOUS_USER = User(ANONYMOUS, (UNAUTHENTICATED,))


def identify(certificate: Mapping[str, Any] | None) -> User:
    """The user behind a verified certificate in the form of `SSLSocket.getpeercert()`.

    Without a certificate, or with one without a common name, the caller is anonymous.
    """
    return _user_of(certificate.get("subject", ())) if certificate else ANONYMOUS_USER


@lru_cache(maxsize=1024)
def _user_of(subject: Subject) -> User:
    name, organizations = "", []
    for relative_name in subject:
        for attribute, value in relative_name:
            if attribute == "commonName":
                name = value
            elif attribute == "organizationName":
                organizations.append(value)
    if not name:
        return ANONYMOUS_USER
    return User(name, (*organizations, AUTHENTICATED))


class InvalidToken(Exception):
    """A token that does not authenticate its bearer; the text says why."""
