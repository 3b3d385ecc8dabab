"""Computes the headers, paths and redirects that a rule asks for. Pure."""

import itertools
import re

from podling.proxy.http_core import limits, paths
from podling.proxy.http_core.messages import Headers, Peer, Request
from podling.proxy.http_core.routing import Refused, split_authority
from podling.proxy.http_core.table import (
    HeaderEdits,
    Match,
    PathChange,
    PathType,
    Redirect,
    Rule,
    Site,
)

_GROUP = re.compile(rb"\$([1-9])")
_DEFAULT_PORTS = {"http": 80, "https": 443}
_HOP = (b"cdn-loop", b"podling")
"""The header by which the proxy recognizes a request that it has forwarded before (RFC 8586)."""
_CLAIMS = ("x-forwarded-for", "x-forwarded-host", "x-forwarded-port", "x-forwarded-proto")
# CGI and WSGI servers read an underscore as a dash, and turn `Proxy` into the variable HTTP_PROXY.
_UNTRUSTED = frozenset(
    "".join(letters).encode()
    for name in (*_CLAIMS, "x-forwarded-scheme", "x-scheme", "x-real-ip", "forwarded", "proxy")
    for letters in itertools.product(*("-_" if letter == "-" else letter for letter in name))
)


def forwarded(request: Request, peer: Peer, rule: Rule, site: Site, number: int = 0) -> Request:
    """Return the request for the endpoint. Raises Refused.

    At the edge, the random `number` becomes the `X-Request-ID` of a request that has none.
    """
    headers = request.headers if site.transparent else _at_edge(request, peer, site.port, number)
    result = _with(request, headers)
    if rule.rewrite is not None:
        result.authority = rule.rewrite.host.encode() or request.authority
        result.target = _target(request.target, rule.match, rule.rewrite.path)
    return result if rule.request_headers is None else edited_request(result, rule.request_headers)


def _at_edge(request: Request, peer: Peer, port: int, number: int) -> Headers:
    headers = [header for header in request.headers if header[0] not in _UNTRUSTED]
    if _HOP in headers and headers.count(_HOP) >= limits.HOPS:
        raise Refused(508, "the request has come back to the proxy too often")
    for name, _ in headers:
        if name == b"x-request-id":
            break
    else:
        headers.append((b"x-request-id", b"%032x" % number))
    client = peer.address.encode()
    headers += (
        (b"x-forwarded-for", client),
        (b"x-forwarded-host", peer.outer_host or request.authority),
        (b"x-forwarded-port", b"%d" % (peer.outer_port or port or peer.port)),
        (b"x-forwarded-proto", b"https" if peer.tls else b"http"),
        (b"x-real-ip", client),
        _HOP,
    )
    return headers


def edited_request(request: Request, edits: HeaderEdits) -> Request:
    """Return a copy of the request with its headers changed, which may include `Host`."""
    result = _with(request, [])
    for name, value in edited(request.headers, edits):
        if name == b"host":
            result.authority = value
        else:
            result.headers.append((name, value))
    return result


def edited(headers: Headers, edits: HeaderEdits) -> Headers:
    """Return the headers with `edits` applied."""
    gone = {name.lower().encode() for name in (*edits.remove, *(name for name, _ in edits.set))}
    new = ((name.lower().encode(), value.strip().encode()) for name, value in edits.set + edits.add)
    return [*(header for header in headers if header[0] not in gone), *new]


def location(redirect: Redirect, match: Match, request: Request, peer: Peer, port: int) -> bytes:
    """Return the URL that a redirect leads to. `port` is the site's, or 0. Raises Refused."""
    if redirect.url:
        return redirect.url.encode()
    host, called_port = split_authority(peer.outer_host or request.authority)
    if called_port == peer.port:  # Without root, the site's port 80 is really 10080.
        port = called_port
    scheme = redirect.scheme or ("https" if peer.tls else "http")
    port = redirect.port or (0 if redirect.scheme else peer.outer_port or port or called_port)
    suffix = "" if port in (0, _DEFAULT_PORTS.get(scheme)) else f":{port}"
    origin = f"{scheme}://{redirect.host or host}{suffix}"
    return origin.encode() + _target(request.target, match, redirect.path)


def _with(request: Request, headers: Headers) -> Request:
    return Request(
        request.method,
        request.target,
        request.authority,
        headers,
        request.length,
        request.upgrade,
        request.version,
        request.grpc,
    )


def _target(target: bytes, match: Match, change: PathChange | None) -> bytes:
    if change is None:
        return target
    path, _, query = target.partition(b"?")
    new, _, new_query = _path(path, match, change).partition(b"?")
    new = new if new.startswith(b"/") else b"/" + new
    try:  # With /files(.*) -> /static/$1, the path /files../key would leave /static.
        paths.lenient(new)
    except ValueError as error:
        raise Refused(400, str(error)) from None
    if change.kind is PathType.REGEX and change.value.endswith("?"):
        new_query, query = new_query.removesuffix(b"?"), b""
    query = b"&".join(filter(None, (new_query, query)))
    return new + b"?" + query if query else new


def _path(path: bytes, match: Match, change: PathChange) -> bytes:
    value = change.value.encode()
    if change.kind is PathType.PREFIX:
        rest = path.split(b"/")[match.path.rstrip("/").count("/") + 1 :]
        return b"/".join([value.rstrip(b"/"), *rest])
    if change.kind is PathType.EXACT:
        return value
    found = match.compiled and match.compiled.fullmatch(paths.canonical(path))
    groups = dict(enumerate(found.groups() if found else (), 1))
    return _GROUP.sub(lambda number: paths.encoded(groups.get(int(number[1])) or b""), value)
