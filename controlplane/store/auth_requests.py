"""The decoded requests and responses of etcd's Auth service (etcd: authpb/auth.proto, rpc.proto).

A password never gets this far: what is replicated and kept is its bcrypt hash.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import IntEnum
from typing import NamedTuple


class Identity(NamedTuple):
    """The user behind a request, as a member determined it from a token or a certificate."""

    user: str
    auth_revision: int
    """The auth revision when the user was identified. After a later change it must be identified
    again.
    """


class PermissionType(IntEnum):
    READ = 0
    WRITE = 1
    READWRITE = 2


class Permission(NamedTuple):
    """A range of keys, written as in `requests`, and whether it may be read, written or both."""

    type: PermissionType
    key: bytes
    range_end: bytes = b""


class AuthEnableRequest(NamedTuple):
    pass


class AuthDisableRequest(NamedTuple):
    pass


class AuthenticateRequest(NamedTuple):
    """A request to register a login token. The receiving member has already checked the
    password.
    """

    name: str
    token_hash: bytes
    """SHA-256 of the secret part of the token that is given out."""


class UserAddRequest(NamedTuple):
    name: str
    password_hash: bytes
    no_password: bool = False
    """Whether the user cannot log in with a password, and can only present a certificate."""


class UserDeleteRequest(NamedTuple):
    name: str


class UserChangePasswordRequest(NamedTuple):
    name: str
    password_hash: bytes


class UserGrantRoleRequest(NamedTuple):
    name: str
    role: str


class UserRevokeRoleRequest(NamedTuple):
    name: str
    role: str


class RoleAddRequest(NamedTuple):
    name: str


class RoleDeleteRequest(NamedTuple):
    name: str


class RoleGrantPermissionRequest(NamedTuple):
    name: str
    type: PermissionType
    key: bytes
    range_end: bytes = b""


class RoleRevokePermissionRequest(NamedTuple):
    name: str
    key: bytes
    range_end: bytes = b""


#: The replicated requests that change users, roles, or whether auth is enabled.
AuthChange = (
    AuthEnableRequest
    | AuthDisableRequest
    | UserAddRequest
    | UserDeleteRequest
    | UserChangePasswordRequest
    | UserGrantRoleRequest
    | UserRevokeRoleRequest
    | RoleAddRequest
    | RoleDeleteRequest
    | RoleGrantPermissionRequest
    | RoleRevokePermissionRequest
)


class AuthResponse(NamedTuple):
    """The response to every change of users, roles or the auth setting."""

    revision: int


@dataclass(frozen=True, slots=True)
class AuthenticateResponse:
    revision: int
    token: str = field(repr=False)


class AuthStatusResponse(NamedTuple):
    revision: int
    enabled: bool
    auth_revision: int


class UserGetResponse(NamedTuple):
    revision: int
    roles: Sequence[str]


class RoleGetResponse(NamedTuple):
    revision: int
    permissions: Sequence[Permission]


class NamesResponse(NamedTuple):
    """The sorted names of all users, or of all roles."""

    revision: int
    names: Sequence[str]
