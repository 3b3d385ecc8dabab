"""The responses that the proxy gives itself, and its changes to those of endpoints. Pure."""

import re
from collections.abc import Sequence
from http import HTTPStatus
from ipaddress import ip_address
from typing import NamedTuple

from podling.proxy.http_core import cors, rewriting
from podling.proxy.http_core.messages import Header, Headers, Peer, Request
from podling.proxy.http_core.routing import by_host, split_authority
from podling.proxy.http_core.table import BasicAuth, Redirect, Rule, Site

_GRPC_CODES = {400: 13, 401: 16, 403: 7, 404: 12, 408: 4, 413: 8, 429: 8, 504: 4}
_GRPC_UNAVAILABLE = 14
_GRPC_FAILURES = frozenset({b"2", b"4", b"13", b"14", b"15"})
"""The gRPC codes that blame the server: unknown, deadline, internal, unavailable and data loss."""
_ACME_TOKEN = re.compile(rb"[\w-]{1,256}")


class Reply(NamedTuple):
    """A response from the proxy. `reason` is its body, and appears in the access log."""

    status: int
    reason: str = ""
    headers: tuple[Header, ...] = ()
    cause: str = ""
    """What only the access log and Events tell, because it may have addresses or raw errors."""

    @property
    def problem(self) -> str:
        return f"{self.reason}: {self.cause}" if self.cause else self.reason

    def message(self, *, grpc: bool) -> tuple[int, Headers, bytes]:
        """Return the status, the headers and the body, in the form that the client understands."""
        if grpc and self.status >= HTTPStatus.BAD_REQUEST:
            code = b"%d" % _GRPC_CODES.get(self.status, _GRPC_UNAVAILABLE)
            headers = [(b"content-type", b"application/grpc"), (b"grpc-status", code)]
            return 200, [*headers, (b"grpc-message", self.reason.encode())], b""
        if not self.reason:
            return self.status, list(self.headers), b""
        headers = [(b"content-type", b"text/plain; charset=utf-8"), *self.headers]
        return self.status, headers, f"{self.reason}\n".encode()


TOO_LARGE = Reply(413, "the request body is too large")


def before_authentication(rule: Rule, request: Request, peer: Peer, site: Site) -> Reply | None:
    """Return the reply that a rule gives without asking who calls. Raises Refused."""
    if rule.allowed_sources or rule.denied_sources:
        client = ip_address(peer.address)
        allowed = not rule.allowed_sources or any(client in one for one in rule.allowed_sources)
        if not allowed or any(client in one for one in rule.denied_sources):
            return Reply(403, "this address may not use this route")
    if rule.acme_thumbprint:
        return _key_authorization(request, rule.acme_thumbprint)
    redirect = rule.redirect
    if not peer.tls and (rule.requires_tls or (rule.prefers_tls and _has_tls(request, site))):
        redirect = Redirect(308, "https", port=0 if peer.outer_port else site.https_port)
    elif rule.cors is not None and cors.is_preflight(request):
        return Reply(204)
    if redirect is not None:
        url = rewriting.location(redirect, rule.match, request, peer, site.port)
        return Reply(redirect.status, headers=((b"location", url),))
    return TOO_LARGE if 0 < rule.body_limit < request.length else None


def _key_authorization(request: Request, thumbprint: str) -> Reply:
    token = request.target.rpartition(b"/")[2]
    if not _ACME_TOKEN.fullmatch(token):
        return Reply(404, "this is no token of a challenge")
    return Reply(200, f"{token.decode()}.{thumbprint}")


def _has_tls(request: Request, site: Site) -> bool:
    host, _ = split_authority(request.authority)
    return any(by_host(site.certificates, host, site.one_label_wildcards))


def unauthenticated(status: int, auth: BasicAuth) -> Reply:
    if status != HTTPStatus.UNAUTHORIZED:
        return Reply(status, "too many passwords are being checked")
    realm = auth.realm.replace("\\", "\\\\").replace('"', '\\"')
    challenge = (b"www-authenticate", f'Basic realm="{realm}"'.encode())
    return Reply(status, "a user name and a password are required", (challenge,))


def completed(headers: Headers, rule: Rule, request: Request, date: bytes | None) -> Headers:
    """Return a response's headers with the rule's changes, and with defaults if `date` is given."""
    if date is not None:
        present = dict(headers)
        if b"date" not in present:
            headers.append((b"date", date))
        if b"server" not in present:
            headers.append((b"server", b"podling"))
    if rule.cors is not None:
        headers = cors.with_headers(headers, rule.cors, request)
    return (
        headers
        if rule.response_headers is None
        else rewriting.edited(headers, rule.response_headers)
    )


def is_grpc_failure(fields: Sequence[Header]) -> bool:
    return any(name == b"grpc-status" and value in _GRPC_FAILURES for name, value in fields)
