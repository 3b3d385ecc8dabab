"""The front-proxy identity: the headers that tell an aggregated server who the caller is. Pure."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from urllib.parse import quote

import orjson

from podling.controlplane.apiserver.users import User
from podling.kube.objects import errors

USER, UID, GROUP, EXTRA = "X-Remote-User", "X-Remote-Uid", "X-Remote-Group", "X-Remote-Extra-"
NOT_FORWARDED = frozenset(
    (
        "authorization",
        "connection",
        "content-length",
        "expect",
        "host",
        "keep-alive",
        "proxy-authenticate",
        "proxy-authorization",
        "proxy-connection",
        "sec-websocket-protocol",
        "te",
        "trailer",
        "transfer-encoding",
        "upgrade",
    )
)
"""The hop-by-hop headers, and those that may hold a client's credentials."""

_CHANGED_IN_TRANSIT = re.compile(r"[\x00-\x1f\x7f]|^\s|\s$")


@dataclass(frozen=True, slots=True)
class FrontProxy:
    """How this server identifies itself to aggregated servers, and what it publishes for them."""

    certificate: str = ""
    """The path of the client certificate (--proxy-client-cert-file); empty: none is presented."""
    key: str = ""
    client_ca: str = ""
    """The PEM bundle that verifies `certificate` (--requestheader-client-ca-file)."""
    allowed_names: tuple[str, ...] = ()
    username_headers: tuple[str, ...] = (USER,)
    uid_headers: tuple[str, ...] = (UID,)
    group_headers: tuple[str, ...] = (GROUP,)
    extra_headers_prefix: tuple[str, ...] = (EXTRA,)

    def published(self) -> dict[str, str]:
        """Return the lists for the ConfigMap `extension-apiserver-authentication`."""
        lists = {
            "allowed-names": self.allowed_names,
            "username-headers": self.username_headers,
            "uid-headers": self.uid_headers,
            "group-headers": self.group_headers,
            "extra-headers-prefix": self.extra_headers_prefix,
        }
        return {f"requestheader-{key}": orjson.dumps(each).decode() for key, each in lists.items()}

    def headers(self, received: Mapping[str, str], user: User) -> list[tuple[str, str]]:
        """Return the headers to send for a request: the client's harmless ones, and its identity.

        Raises errors.BadRequest for an identity that headers cannot carry.
        """
        trusted = (
            *self.username_headers,
            *self.uid_headers,
            *self.group_headers,
            *self.extra_headers_prefix,
        )
        claims = ("x-remote-", "impersonate-", *(name.lower() for name in trusted))
        kept = [
            (name, value)
            for name, value in received.items()
            # Some servers do not tell an underscore from a dash.
            if name not in NOT_FORWARDED
            and not name.startswith(claims)
            and not name.replace("_", "-").startswith(claims)
        ]
        identity = list(_identity(user))
        # A group " system:masters" would arrive without its space.
        if any(_CHANGED_IN_TRANSIT.search(value) for _, value in identity):
            raise errors.BadRequest(
                "the user cannot be passed to an aggregated API server: its name, groups or extra "
                "fields have control characters, or spaces at one end"
            )
        return kept + identity


def _identity(user: User) -> Iterator[tuple[str, str]]:
    yield USER, user.name
    if user.uid:
        yield UID, user.uid
    for group in user.groups:
        yield GROUP, group
    for key, values in user.extra.items():
        for value in values:
            yield EXTRA + quote(key, safe=""), value
