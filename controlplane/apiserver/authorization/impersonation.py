"""Impersonation: what `kubectl --as` requests, and the permissions it takes.

There are two ways. Since Kubernetes 1.36 a role can allow to impersonate some kind of user for some
requests only: the verbs `impersonate:MODE` on the user and `impersonate-on:MODE:VERB` on what the
request is about. The old verb `impersonate` allows it for every request. The first that suffices
counts; if none does, the refusal is that of the first that applies.

Source: the section "User impersonation" of the Kubernetes document "Authenticating" and KEP-5284.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import NoReturn
from urllib.parse import unquote

from msgspec import structs

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.authorization import authz
from podling.controlplane.apiserver.authorization.authz import Attributes, Authorizer
from podling.controlplane.apiserver.users import User
from podling.kube.objects import errors, names

HEADERS = "impersonate-"
"""What the names of all headers begin with that `wanted_user` reads, in lower case."""
_EXTRA = "impersonate-extra-"
_NODE_NAME = "authentication.kubernetes.io/node-name"
"""What the token of a service account says of the node that its pod runs on."""
_MANY = 4
"""From this many groups or extra values on, permission for all of them is checked first."""
_PATH = re.compile(r"[A-Za-z0-9/\-._~%!$&'()*+,;=:]+")


def wanted_user(headers: Iterable[tuple[str, str]]) -> User | None:
    """The user to impersonate, exactly as the headers say; None without impersonation.

    `headers` are all lines, since groups come in several. Raises errors.BadRequest.
    """
    name, uid = "", ""
    groups: list[str] = []
    extra: dict[str, tuple[str, ...]] = {}
    for header, value in headers:
        match header.lower():
            case "impersonate-user":
                name = name or value
            case "impersonate-uid":
                uid = uid or value
            case "impersonate-group":
                groups.append(value)
            case other if other.startswith(_EXTRA):
                key = unquote(other.removeprefix(_EXTRA))
                extra[key] = (*extra.get(key, ()), value)
    if name:
        return User(name, tuple(groups), uid, extra)
    if uid or groups or extra:
        given = {"uid": uid, "groups": groups, "extra": list(extra)}
        listed = ", ".join(part for part, value in given.items() if value)
        raise errors.BadRequest(f"requested {listed} without impersonating a user name")
    return None


def impersonate(wanted: User, request: Attributes, authorizer: Authorizer) -> User:
    """The user to impersonate in `request`, if its own user may.

    Raises errors.Forbidden.
    """
    refusals: list[errors.Forbidden] = []
    for mode in _modes(wanted, request.user):
        try:
            return _Impersonation(mode, request, authorizer).allow(wanted)
        except errors.Forbidden as refusal:
            refusals.append(refusal)
    raise refusals[0]


def _modes(wanted: User, requestor: User) -> Iterator[str]:
    """The constrained modes that fit, then the old one, whose name is empty."""
    only_name = not (wanted.groups or wanted.uid or wanted.extra)
    if node := _node_name(wanted.name):
        if only_name:
            own = requestor.extra.get(_NODE_NAME) == (node,)
            if own and users.split_service_account(requestor.name):
                yield "associated-node"
            yield "arbitrary-node"
    elif users.split_service_account(wanted.name):
        if only_name:
            yield "serviceaccount"
    else:
        yield "user-info"
    yield ""


def _node_name(username: str) -> str:
    name = username.removeprefix(users.NODE_PREFIX)
    return "" if name == username or names.dns_subdomain_errors(name) else name


@dataclass(frozen=True, slots=True)
class _Impersonation:
    """One attempt in one mode."""

    mode: str
    request: Attributes
    authorizer: Authorizer

    def allow(self, wanted: User) -> User:
        """Raises errors.Forbidden."""
        if self.mode:
            verb = f"impersonate-on:{self.mode}:{self.request.verb}"
            self._require(structs.replace(self.request, verb=verb))
        user = self._allow_name(wanted)
        if wanted.uid:
            self._require(self._attributes("uids", wanted.uid))
        self._allow_groups(wanted.groups)
        self._allow_extra(wanted.extra)
        return replace(user, groups=_with_authentication(user))

    def _allow_name(self, wanted: User) -> User:
        """With the groups that nodes and service accounts always have."""
        account = users.split_service_account(wanted.name)
        if account is not None:
            namespace, name = account
            attributes = self._attributes("serviceaccounts", name)
            self._require(structs.replace(attributes, namespace=namespace))
            groups = wanted.groups or users.service_account_groups(namespace)
            return replace(wanted, groups=groups)
        if self.mode in ("associated-node", "arbitrary-node"):
            name = "*" if self.mode == "associated-node" else _node_name(wanted.name)
            self._require(self._attributes("nodes", name))
            return replace(wanted, groups=(users.NODES,))
        self._require(self._attributes("users", wanted.name))
        return wanted

    def _allow_groups(self, groups: tuple[str, ...]) -> None:
        if self.mode:
            if "" in groups:
                self._refuse(
                    self._attributes("groups", ""),
                    "impersonating the empty string group is not allowed",
                )
            if users.MASTERS in groups:
                self._refuse(
                    self._attributes("groups", users.MASTERS),
                    "impersonating the system:masters group is not allowed",
                )
            if len(groups) >= _MANY and self._may(self._attributes("groups", "*")):
                return
        for group in groups:
            self._require(self._attributes("groups", group))

    def _allow_extra(self, extra: Mapping[str, tuple[str, ...]]) -> None:
        if self.mode:
            if problem := next(filter(None, map(_extra_error, extra.items())), ""):
                self._refuse(self._attributes("userextras", ""), problem)
            everything = structs.replace(self._attributes("userextras", "*"), subresource="*")
            if sum(map(len, extra.values())) >= _MANY and self._may(everything):
                return
        for key, values in extra.items():
            for value in values:
                self._require(
                    structs.replace(self._attributes("userextras", value), subresource=key)
                )

    def _attributes(self, resource: str, name: str) -> Attributes:
        """The old verb finds users and groups in the core group, which does not serve them."""
        is_old = not self.mode and resource in ("users", "groups", "serviceaccounts")
        return Attributes(
            self.request.user,
            f"impersonate:{self.mode}" if self.mode else "impersonate",
            is_resource=True,
            group="" if is_old else "authentication.k8s.io",
            resource=resource,
            name=name,
        )

    def _may(self, attributes: Attributes) -> bool:
        return self.authorizer.authorize(attributes).allowed

    def _require(self, attributes: Attributes) -> None:
        decision = self.authorizer.authorize(attributes)
        if not decision.allowed:
            self._refuse(attributes, decision.reason)

    @staticmethod
    def _refuse(attributes: Attributes, reason: str) -> NoReturn:
        raise authz.forbidden(attributes, reason)


def _with_authentication(user: User) -> tuple[str, ...]:
    """Adds `system:authenticated` or `system:unauthenticated`, one of which every user has."""
    if user.name == users.ANONYMOUS:
        missing = users.UNAUTHENTICATED
    elif users.UNAUTHENTICATED in user.groups:
        return user.groups
    else:
        missing = users.AUTHENTICATED
    return user.groups if missing in user.groups else (*user.groups, missing)


def _extra_error(extra: tuple[str, tuple[str, ...]]) -> str:
    key, values = extra
    domain, _, path = key.partition("/")
    if not key:
        return "impersonating the empty string key in extra is not allowed"
    if names.dns_subdomain_errors(domain) or _PATH.fullmatch(path) is None:
        return (
            "impersonating an invalid key in extra is not allowed: extra.key: Invalid value: "
            f'"{key}": must be a domain-prefixed path (such as "acme.io/foo")'
        )
    return "impersonating the empty string value in extra is not allowed" if "" in values else ""
