"""Builds the claims of service account tokens, and maps claims back to a user. Pure.

A token is valid only while its account exists, and the Pod, Secret or Node that it is bound to.
Sources: the Kubernetes documents "Managing Service Accounts" and "TokenRequest". The claims and
error texts are those of kube-apiserver 1.37.
"""

import base64
import hmac
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.authorization.authz import Objects
from podling.controlplane.apiserver.users import InvalidToken, User
from podling.kube.objects import meta, timestamps
from podling.kube.objects.meta import Object

PRIVATE = "kubernetes.io"
"""The private claim that names the account and the bound objects."""
BOUND_KINDS = {"Pod": "pods", "Secret": "secrets", "Node": "nodes"}
"""The kinds that a token can be bound to, with their plurals."""
SECRET_ISSUER = "kubernetes/serviceaccount"
"""The issuer of legacy tokens in Secrets, and the prefix of the claims that all releases write."""
DELETION_LEEWAY = 60
"""Seconds that a token stays valid after the `deletionTimestamp` of its object."""
_EXTRA = "authentication.kubernetes.io/"


def claims(
    account: Object, bound: Object | None, node: Object | None, *, audiences: Sequence[str]
) -> Object:
    """Return the claims of a new token, except for its issuer, times and ID.

    `bound` is the Pod, Secret or Node that the token is bound to; `node` is that Pod's node.
    """
    private: Object = {"namespace": meta.namespace(account), "serviceaccount": _reference(account)}
    if bound is not None:
        private[bound["kind"].lower()] = _reference(bound)
    if node is not None:
        private["node"] = _reference(node)
    subject = users.service_account_username(meta.namespace(account), meta.name(account))
    return {"sub": subject, "aud": list(audiences), PRIVATE: private}


def user_of(token: Mapping[str, Any], objects: Objects, now: float) -> User:
    """The user that a token with a valid signature authenticates. Raises InvalidToken."""
    private = token.get(PRIVATE)
    if not isinstance(private, dict) or not isinstance(private.get("serviceaccount"), dict):
        raise InvalidToken("service account token claims are missing")
    namespace, named = str(private.get("namespace")), private["serviceaccount"]
    name = str(named.get("name"))
    if token.get("sub") != users.service_account_username(namespace, name):
        raise InvalidToken("service account token claims do not match its subject")
    _check_account(objects.get("serviceaccounts", namespace, name), name, named.get("uid"), now)
    for kind, plural in BOUND_KINDS.items():
        reference = private.get(kind.lower())
        # The node is only reported in the user's extra values; the pod alone decides.
        if isinstance(reference, dict) and not (kind == "Node" and "pod" in private):
            where = "" if kind == "Node" else namespace
            found = objects.get(plural, where, str(reference.get("name")))
            _check_bound(kind.lower(), reference, found, now)
    return _user(namespace, name, str(named["uid"]), _extra(token, private))


def user_of_secret(
    token: str,
    claims: Mapping[str, Any],
    objects: Objects,
    now: float,
    used: Callable[[Object], None],
) -> User:
    """Return the user of a legacy token, which is valid as long as its Secret holds it.

    `used` is called with the Secret of a valid one. Raises InvalidToken.
    """
    namespace, secret_name, name, uid = (
        str(claims.get(f"{SECRET_ISSUER}/{claim}"))
        for claim in ("namespace", "secret.name", "service-account.name", "service-account.uid")
    )
    secret = objects.get("secrets", namespace, secret_name)
    if secret is None or meta.is_deleting(secret):
        raise InvalidToken("service account token has been invalidated")
    held = (secret.get("data") or {}).get("token") or ""
    if not hmac.compare_digest(held.encode(), base64.b64encode(token.encode())):
        raise InvalidToken("service account token does not match server's copy")
    _check_account(objects.get("serviceaccounts", namespace, name), name, uid, now)
    used(secret)
    return _user(namespace, name, uid, {})


def check_time(token: Mapping[str, Any], now: float) -> None:
    """Raise InvalidToken if the token has expired or is not yet valid."""
    expires, begins = token.get("exp"), token.get("nbf", now)
    if not isinstance(expires, int | float) or expires <= now:
        raise InvalidToken("service account token has expired")
    if not isinstance(begins, int | float) or begins > now + DELETION_LEEWAY:
        raise InvalidToken("service account token is not valid yet")


def _user(namespace: str, name: str, uid: str, extra: Mapping[str, tuple[str, ...]]) -> User:
    groups = (*users.service_account_groups(namespace), users.AUTHENTICATED)
    return User(users.service_account_username(namespace, name), groups, uid, extra)


def _check_account(account: Object | None, name: str, uid: object, now: float) -> None:
    if account is None:
        raise InvalidToken(f'serviceaccount "{name}" not found')
    _check_alive(account, now)
    if meta.uid(account) != uid:
        raise InvalidToken(
            f"service account UID ({meta.uid(account)}) does not match claim ({uid})"
        )


def _check_bound(kind: str, reference: Object, found: Object | None, now: float) -> None:
    if found is None:
        raise InvalidToken("service account token has been invalidated")
    _check_alive(found, now)
    if meta.uid(found) != reference.get("uid"):
        raise InvalidToken(
            f"{kind} UID ({meta.uid(found)}) does not match service account {kind} ref claim "
            f"({reference.get('uid')})"
        )


def _check_alive(found: Object, now: float) -> None:
    """Raise InvalidToken if the object's `deletionTimestamp` is older than `DELETION_LEEWAY`."""
    ends = meta.metadata(found).get("deletionTimestamp")
    if ends and timestamps.parse_time(ends) < now - DELETION_LEEWAY:
        raise InvalidToken("service account token has been invalidated")


def _extra(token: Mapping[str, Any], private: Object) -> dict[str, tuple[str, ...]]:
    extra: dict[str, tuple[str, ...]] = {}
    if identity := token.get("jti"):
        extra[f"{_EXTRA}credential-id"] = (f"JTI={identity}",)
    for kind in ("node", "pod"):
        if reference := private.get(kind):
            extra[f"{_EXTRA}{kind}-name"] = (str(reference.get("name")),)
            extra[f"{_EXTRA}{kind}-uid"] = (str(reference.get("uid")),)
    return extra


def _reference(obj: Object) -> Object:
    return {"name": meta.name(obj), "uid": meta.uid(obj)}
