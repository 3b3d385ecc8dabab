"""The CEL URL library: `url('https://example.com:80/a?b=c').getPort()`.

Only absolute URLs are accepted: those with a scheme, or an absolute path. The parsing rules are
those of Go's `net/url`.
"""

import re
from dataclasses import dataclass
from urllib.parse import quote, unquote, unquote_plus

from podling.kube.cel.functions.function import Function, OpaqueType, method

_SCHEME = re.compile(r"([A-Za-z][A-Za-z0-9+.-]*):(.*)", re.ASCII | re.DOTALL)
_BAD_ESCAPE = re.compile(r"%(?![0-9A-Fa-f]{2}).{0,2}", re.DOTALL)
_CONTROL = re.compile(r"[\x00-\x1f\x7f]")
_NOT_IN_HOST = re.compile(r"[\s\\^`{}|/?#@]")
_PORT = re.compile(r"(:[0-9]*)?", re.ASCII)
_PATH_SAFE = "$&+,/:;=@!'()*"


@dataclass(frozen=True, slots=True)
class Url:
    text: str
    scheme: str
    host: str
    """The host, including the port if there is one."""
    path: str
    """The path exactly as written, not decoded."""
    query: str


def parse(text: str) -> Url:
    """Parse an absolute URL. Raises ValueError."""
    try:
        return _parse(text)
    except ValueError as error:
        raise ValueError(
            f'URL parse error during conversion from string: parse "{text}": {error}'
        ) from None


def errors(text: str) -> list[str]:
    """Return the reasons why a string is not an absolute URL; empty if it is one."""
    try:
        _parse(text)
    except ValueError as error:
        return [f'parse "{text}": {error}']
    return []


def _parse(text: str) -> Url:
    if _CONTROL.search(text):
        raise ValueError("net/url: invalid control character in URL")
    if not text:
        raise ValueError("empty url")
    if text.startswith(":"):
        raise ValueError("missing protocol scheme")
    scheme, rest = match.groups() if (match := _SCHEME.fullmatch(text)) else ("", text)
    rest, _, _fragment = rest.partition("#")
    rest, _, query = rest.partition("?")
    if not rest.startswith("/"):
        if not scheme:
            raise ValueError("invalid URI for request")
        return Url(text, scheme.lower(), "", "", query)
    host = ""
    if scheme and rest.startswith("//"):
        authority, slash, path = rest[2:].partition("/")
        host, rest = _host(authority), slash + path
    _check_escapes(rest)
    return Url(text, scheme.lower(), host, rest, query)


def _host(authority: str) -> str:
    host = authority.rpartition("@")[2]
    if host.startswith("["):
        address, bracket, port = host.rpartition("]")
        if not bracket:
            raise ValueError("missing ']' in host")
        named = address
    else:
        named, colon, digits = host.partition(":")
        port = colon + digits
    if _PORT.fullmatch(port) is None:
        raise ValueError(f'invalid port "{port}" after host')
    if bad := _NOT_IN_HOST.search(named):
        raise ValueError(f'invalid character "{bad[0]}" in host name')
    _check_escapes(named)
    return unquote(host)


def _check_escapes(text: str) -> None:
    if bad := _BAD_ESCAPE.search(text):
        raise ValueError(f'invalid URL escape "{bad[0]}"')


def _split_host(url: Url) -> tuple[str, str]:
    match = re.fullmatch(r"(.*?)(?::([0-9]*))?", url.host, re.DOTALL)
    if url.host.startswith("["):
        match = re.fullmatch(r"\[(.*)\](?::([0-9]*))?", url.host, re.DOTALL)
    return (match[1], match[2] or "") if match else (url.host, "")


def _escaped_path(url: Url) -> str:
    return quote(url.path, safe=_PATH_SAFE + "%")


def _query(url: Url) -> dict[str, list[str]]:
    """Return the query parameters. Malformed pairs are skipped, as in Go."""
    found: dict[str, list[str]] = {}
    for pair in url.query.split("&"):
        if pair and ";" not in pair and not _BAD_ESCAPE.search(pair):
            name, _, value = pair.partition("=")
            found.setdefault(unquote_plus(name), []).append(unquote_plus(value))
    return found


TYPE = OpaqueType("kubernetes.URL", dump=lambda url: url.text, load=parse)
_U = TYPE.name

FUNCTIONS = (
    Function("url", ("string",), _U, parse),
    Function("isURL", ("string",), "bool", lambda text: not errors(text)),
    method(_U, "getScheme", (), "string", lambda url: url.scheme),
    method(_U, "getHost", (), "string", lambda url: url.host),
    method(_U, "getHostname", (), "string", lambda url: _split_host(url)[0]),
    method(_U, "getPort", (), "string", lambda url: _split_host(url)[1]),
    method(_U, "getEscapedPath", (), "string", _escaped_path),
    method(_U, "getQuery", (), "map<string,list<string>>", _query),
)
