"""Recognizes the annotations that keep clients out in ways that Podling lacks. Pure."""

import re
from collections.abc import Iterator, Mapping

from podling.proxy.ingress.annotation_values import PREFIX

HOST_WIDE = frozenset({PREFIX + "server-snippet", PREFIX + "auth-tls-secret"})
"""The annotations that ingress-nginx applies to all Ingresses of a host."""

_OF_NGINX = frozenset(
    {"auth-url", "auth-tls-secret", "proxy-ssl-verify"}
    | {"enable-modsecurity", "enable-owasp-core-rules", "modsecurity-snippet"}
)
_CONTROLLER = re.compile(r"ingress|haproxy|nginx|traefik|konghq|apisix|zalando|higress")
_OF_OTHERS = re.compile(
    r"(allow|white|deny|black|block)-?list|auth-(type|url|secret|tls-secret)|oauth$|jwt-key"
    r"|middlewares|tls\.options|plugins$|plugin-config|skipper-filter|^polic(y|ies)$|^allowed_"
    r"|inbound-cidrs|security-groups$|client-ca$|mutual-authentication|waf|app-protect"
)
_SNIPPET = re.compile(r"(configuration|server|location)-snippets?")
_OFF = frozenset({"false", "f", "0", "off", "none"})
_TOKEN = re.compile(r"""#.*|"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[;{}]|[^\s;{}]+""")
_RESTRICTING = re.compile(
    r"(deny|internal|include|limit_except|valid_referers|secure_link\w*|ssl_verify_client"
    r"|auth_(basic|digest|jwt|request)|modsecurity\w*|(access|rewrite|content)_by_lua\w*)"
    r"( (?!off$)|$)|return [45]"
    # Without such a header, the client could tell the application who it is.
    r"|proxy_set_header .*\$\{?(remote_user|ssl_client)"
)
_LOGIN_REDIRECT = re.compile(r"return (30[237]|http)")


def unenforced(annotations: Mapping[str, str]) -> list[str]:
    """Return the annotations without which an Ingress would be open to more clients."""
    return sorted(name for name, value in annotations.items() if _restricts(name, value.strip()))


def _restricts(name: str, value: str) -> bool:
    domain, _, option = name.rpartition("/")
    if value.lower() in _OFF or not _CONTROLLER.search(domain):
        return False
    if _SNIPPET.fullmatch(option):
        return _snippet_restricts(value)
    if name.startswith(PREFIX):
        return option in _OF_NGINX
    return bool(value and _OF_OTHERS.search(option))


def _snippet_restricts(snippet: str) -> bool:
    """Whether a directive refuses requests, or sends some elsewhere as if to log in."""
    directives = list(_directives(snippet))
    conditional = any(re.match(r"if\b", one) for one in directives)
    return any(
        _RESTRICTING.match(one) or (conditional and _LOGIN_REDIRECT.match(one))
        for one in directives
    )


def _directives(snippet: str) -> Iterator[str]:
    """Yield each directive of an nginx configuration, with single spaces and without quotes."""
    words: list[str] = []
    for token in (*_TOKEN.findall(snippet), ";"):
        if token in (";", "{", "}"):
            yield " ".join(words)
            words = []
        elif not token.startswith("#"):
            words.append(token.strip("\"'"))
