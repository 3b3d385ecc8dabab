"""Translates the annotations of ingress-nginx into the parts of a rule. Pure.

An annotation that is invalid or unknown is left out and reported. If it was meant to keep clients
out, the Ingress responds with status 503 instead of being open to everyone.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import partial
from urllib.parse import urlsplit

from podling.proxy.http_core import syntax
from podling.proxy.http_core.table import (
    Affinity,
    Backend,
    BackendTls,
    Cors,
    HeaderEdits,
    Match,
    Network,
    PathChange,
    PathType,
    Protocol,
    Redirect,
    Rewrite,
    Rule,
    Timeouts,
    ValueMatch,
)
from podling.proxy.ingress import annotation_values as parse
from podling.proxy.ingress.annotation_values import PREFIX, Problem, Values

IDLE_SECONDS = 60
_UNVERIFIED = BackendTls(verify=False)
_BACKENDS = {
    "http": Backend(None, protocol=Protocol.HTTP1),
    "https": Backend(None, protocol=Protocol.HTTP1, tls=_UNVERIFIED),
    "grpc": Backend(None, protocol=Protocol.HTTP2),
    "grpcs": Backend(None, protocol=Protocol.HTTP2, tls=_UNVERIFIED),
}
_GUARDS = frozenset(
    {"allowlist-source-range", "whitelist-source-range", "denylist-source-range"}
    | {"auth-type", "auth-secret", "auth-secret-type", "auth-realm", "auth-url", "auth-tls-secret"}
)
_CORS_METHODS = "GET", "PUT", "POST", "DELETE", "PATCH", "OPTIONS"
_CORS_HEADERS = parse.listed(
    "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,"
    "Range,Authorization"
)
_SAME_SITE = {"strict": "Strict", "lax": "Lax", "none": "None"}
_SECRET_NAME = re.compile(r"[a-z0-9][-.a-z0-9]{0,252}")


@dataclass(frozen=True, slots=True)
class Canary:
    """The requests that a canary Ingress takes from the Ingress with the same host and path."""

    conditions: tuple[tuple[Match, bool], ...]
    """Headers and cookies in order of precedence, each with whether it selects the canary."""
    weight: int
    total: int


@dataclass(frozen=True, slots=True)
class Authentication:
    """The Secret with the users of basic authentication."""

    secret: str
    """The Secret's key."""
    by_key: bool
    """Whether each key of the Secret is a user. Otherwise its key `auth` is an htpasswd file."""
    realm: str


@dataclass(frozen=True, slots=True)
class Options:
    """What the annotations of one Ingress ask for."""

    rule: Rule
    """The template of its rules, without their name, match and backend."""
    backend: Backend
    regex: bool
    app_root: Redirect | None
    authentication: Authentication | None
    canary: Canary | None
    problems: tuple[Problem, ...]

    @property
    def is_guarded(self) -> bool:
        """Whether the Ingress is meant to keep some clients out."""
        rule = self.rule
        return any((self.authentication, rule.allowed_sources, rule.denied_sources, rule.status))


def read(annotations: Mapping[str, str], namespace: str) -> Options:
    values = Values(annotations)
    rule, authentication, canary = (
        _rule(values),
        _authentication(values, namespace),
        _canary(values),
    )
    backend = values.get("backend-protocol", parse.one_of(_BACKENDS), Backend(None))
    regex = values.flag("use-regex")
    app_root = values.get("app-root", _app_root, None)
    problems = values.problems
    if values.unread:
        names = ", ".join(PREFIX + name for name in sorted(values.unread))
        problems.append(Problem("UnsupportedAnnotation", f"Podling ignores {names}"[:1024]))
    if guards := sorted(_GUARDS & (values.unread | values.invalid)):
        message = f"requests get status 503, because {PREFIX}{guards[0]} cannot be enforced"
        problems.append(Problem("NotServed", message))
        rule = replace(rule, status=503)
    return Options(rule, backend, regex, app_root, authentication, canary, tuple(problems))


def _rule(values: Values) -> Rule:
    allowed: tuple[Network, ...] = values.get("whitelist-source-range", parse.networks, ())
    forced = values.flag("force-ssl-redirect")
    idle = [values.get(f"proxy-{way}-timeout", parse.seconds, 0) for way in ("read", "send")]
    connect = values.get("proxy-connect-timeout", parse.seconds, Timeouts().connect)
    path = values.get("rewrite-target", _rewrite_target, None)
    host = values.get("upstream-vhost", lambda text: Rewrite(_literal(text)).host, "")
    return Rule(
        name="",
        allowed_sources=values.get("allowlist-source-range", parse.networks, allowed),
        denied_sources=values.get("denylist-source-range", parse.networks, ()),
        requires_tls=values.flag("ssl-redirect") or forced,
        cors=_cors(values),
        redirect=next(
            filter(None, [_redirect(values, "temporal", 302), _redirect(values, "permanent", 301)]),
            None,
        ),
        body_limit=values.get("proxy-body-size", parse.size, 0),
        rewrite=Rewrite(host, path) if host or path else None,
        request_headers=values.get(
            "x-forwarded-prefix",
            lambda text: HeaderEdits((("x-forwarded-prefix", _literal(text)),)),
            None,
        ),
        affinity=_affinity(values),
        timeouts=Timeouts(connect=connect, idle=max(idle) or IDLE_SECONDS),
    )


def _literal(text: str) -> str:
    if "$" in text:
        raise ValueError(f"{text!r} has a variable of nginx that is not supported")
    return text


def _rewrite_target(text: str) -> PathChange:
    _literal(re.sub(r"\$[1-9]", "", text))
    if "://" in text.partition("?")[0]:
        raise ValueError(f"{text!r} is not a path")
    return PathChange(PathType.REGEX, text)


def _app_root(text: str) -> Redirect:
    if not text.startswith("/") or text == "/":
        raise ValueError(f"{text!r} is not a path below /")
    return Redirect(path=PathChange(PathType.EXACT, text))


def _redirect(values: Values, kind: str, default_status: int) -> Redirect | None:
    status = values.get(f"{kind}-redirect-code", parse.between(300, 308), default_status)

    def redirect(text: str) -> Redirect:
        syntax.check_url_text(text)
        url = urlsplit(base := _literal(text.removesuffix("$request_uri")))
        if url.scheme not in ("http", "https") or not url.hostname:
            raise ValueError(f"{text!r} is not an http or https URL")
        if base == text:
            return Redirect(status, url=text)
        if url.path.strip("/") or url.query:
            raise ValueError("$request_uri can only follow the host")
        return Redirect(status, url.scheme, url.hostname, url.port or 0)

    return values.get(f"{kind}-redirect", redirect, None)


def _cors(values: Values) -> Cors | None:
    enabled = values.flag("enable-cors")
    origins: tuple[str, ...] = values.get("cors-allow-origin", parse.listed, ("*",))
    methods: tuple[str, ...] = values.get("cors-allow-methods", parse.listed, _CORS_METHODS)
    headers = values.get("cors-allow-headers", parse.listed, _CORS_HEADERS)
    expose: tuple[str, ...] = values.get("cors-expose-headers", parse.listed, ())
    # With `*`, ingress-nginx allows credentials in a way that browsers refuse, so they stay off.
    credentials = values.flag("cors-allow-credentials", default=True) and "*" not in origins
    max_age = values.get("cors-max-age", parse.seconds, 1728000)
    policy = partial(Cors, origins, methods, headers, expose, credentials, max_age)
    return values.build("enable-cors", policy, None) if enabled else None


def _affinity(values: Values) -> Affinity | None:
    enabled = values.get("affinity", parse.one_of({"cookie": True}), False)
    name = values.text("session-cookie-name", "INGRESSCOOKIE")
    expires = values.get("session-cookie-expires", parse.seconds, 0)
    age = values.get("session-cookie-max-age", parse.seconds, expires)
    same_site = values.get("session-cookie-samesite", parse.one_of(_SAME_SITE), "")
    attributes = (
        "Path=" + values.get("session-cookie-path", _cookie_path, "/"),
        f"Max-Age={age}" if age else "",
        same_site and f"SameSite={same_site}",
        "Secure" if values.flag("session-cookie-secure") else "",
        "HttpOnly",
    )
    affinity = partial(Affinity, name, "; ".join(filter(None, attributes)))
    return values.build("session-cookie-name", affinity, None) if enabled else None


def _cookie_path(text: str) -> str:
    syntax.check_url_text(text)
    if ";" in text:
        raise ValueError(f"{text!r} contains a semicolon")
    return text


def _authentication(values: Values, namespace: str) -> Authentication | None:
    def secret_key(text: str) -> str:
        name = text.removeprefix(f"{namespace}/")
        if not _SECRET_NAME.fullmatch(name):
            raise ValueError(f"{text!r} is not the name of a Secret in the Ingress's namespace")
        return f"{namespace}/{name}"

    def realm(text: str) -> str:
        syntax.check_header("www-authenticate", text)
        return text

    enabled = values.get("auth-type", parse.one_of({"basic": True}), False)
    by_key = values.get(
        "auth-secret-type", parse.one_of({"auth-file": False, "auth-map": True}), False
    )
    found = Authentication(
        values.get("auth-secret", secret_key, ""), by_key, values.get("auth-realm", realm, "")
    )
    if enabled and "auth-secret" not in values:
        values.reject("auth-type", f"it needs {PREFIX}auth-secret")
    if found.secret and "auth-type" not in values:
        values.reject("auth-secret", f"it needs {PREFIX}auth-type")
    return found if enabled and found.secret else None


def _canary(values: Values) -> Canary | None:
    header, cookie = values.text("canary-by-header"), values.text("canary-by-cookie")
    value = values.get("canary-by-header-value", lambda text: ValueMatch(header, text), None)
    pattern = values.get(
        "canary-by-header-pattern", lambda text: ValueMatch(header, f".*(?:{text}).*", True), None
    )
    words = ("always", True), ("never", False)
    conditions = []
    if header and (wanted := value or pattern):
        conditions.append((Match(headers=(wanted,)), True))
    elif header:
        conditions += [(Match(headers=(ValueMatch(header, word),)), to) for word, to in words]
    if cookie:
        conditions += [(Match(cookies=(ValueMatch(cookie, word),)), to) for word, to in words]
    total = values.get("canary-weight-total", parse.between(1, 10**6), 100)
    weight = values.get("canary-weight", parse.between(0, total), 0)
    # With a misspelled value it is still a canary, which must not take all requests.
    enabled = values.flag("canary", default="canary" in values)
    return Canary(tuple(conditions), weight, total) if enabled else None
