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
from podling.proxy.ingress import restrictions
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
    | {"auth-type", "auth-secret", "auth-secret-type", "auth-realm"}
)
_CORS_METHODS = "GET", "PUT", "POST", "DELETE", "PATCH", "OPTIONS"
_CORS_HEADERS = parse.listed(
    "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,"
    "Range,Authorization"
)
_ORIGIN = re.compile(
    r"[a-z][-+.a-z0-9]*://((\*\.)?[-.\w]+|\[[0-9a-f:]+\])(:[0-9]+)?|\*|null", re.ASCII
)
_SWITCH = {"on": True, "off": False}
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
    """The template of its rules, without their name, match, backend and `rewrite_target`."""
    rewrite_target: PathChange | Redirect | None
    forwarded_prefix: HeaderEdits | None
    """The header that a request gets if its path is rewritten."""
    backend: Backend
    regex: bool
    app_root: Redirect | None
    authentication: Authentication | None
    canary: Canary | None
    closes_hosts: bool
    """Whether a restriction that cannot be enforced also covers other Ingresses of its hosts."""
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
    backend = _backend(values)
    regex = values.flag("use-regex")
    app_root = values.get("app-root", _app_root, None)
    target = values.get("rewrite-target", _rewrite_target, None)
    prefix = values.get(
        "x-forwarded-prefix",
        lambda text: HeaderEdits((("x-forwarded-prefix", _literal(text)),)),
        None,
    )
    problems = values.problems
    if values.unread:
        names = ", ".join(PREFIX + name for name in sorted(values.unread))
        problems.append(Problem("UnsupportedAnnotation", f"Podling ignores {names}"[:1024]))
    guards = [PREFIX + name for name in sorted(_GUARDS & values.invalid)]
    guards += restrictions.unenforced(annotations)
    if guards:
        message = f"requests get status 503, because {guards[0]} cannot be enforced"
        problems.append(Problem("NotServed", message))
        rule = replace(rule, status=503)
    return Options(
        rule=rule,
        rewrite_target=target,
        forwarded_prefix=prefix,
        backend=backend,
        regex=regex,
        app_root=app_root,
        authentication=authentication,
        canary=canary,
        closes_hosts=not restrictions.HOST_WIDE.isdisjoint(guards),
        problems=tuple(problems),
    )


def _backend(values: Values) -> Backend:
    backend = values.get("backend-protocol", parse.one_of(_BACKENDS), Backend(None))
    if not values.flag("ssl-passthrough"):
        return backend
    message = (
        f"{PREFIX}ssl-passthrough is not supported: the proxy presents the certificate of "
        "spec.tls, and opens its own TLS connection to the pod"
    )
    values.problems.append(Problem("UnsupportedAnnotation", message))
    return replace(backend, tls=_UNVERIFIED)


def _rule(values: Values) -> Rule:
    idle = [values.get(f"proxy-{way}-timeout", parse.seconds, 0) for way in ("read", "send")]
    connect = values.get("proxy-connect-timeout", parse.seconds, Timeouts().connect)
    host = values.get("upstream-vhost", lambda text: Rewrite(_literal(text)).host, "")
    return Rule(
        name="",
        allowed_sources=_allowed_sources(values),
        denied_sources=values.get("denylist-source-range", parse.networks, ()),
        requires_tls=values.flag("force-ssl-redirect"),
        prefers_tls=values.flag("ssl-redirect"),
        cors=_cors(values),
        redirect=next(
            filter(None, [_redirect(values, "temporal", 302), _redirect(values, "permanent", 301)]),
            None,
        ),
        body_limit=values.get("proxy-body-size", parse.size, 0),
        streams_uploads=not values.get("proxy-request-buffering", parse.one_of(_SWITCH), True),
        rewrite=Rewrite(host) if host else None,
        affinity=_affinity(values),
        timeouts=Timeouts(connect=connect, idle=max(idle) or IDLE_SECONDS),
    )


def _allowed_sources(values: Values) -> tuple[Network, ...]:
    """Read the allowlist. Its former name applies if the new one is absent or empty."""
    new, former = "allowlist-source-range", "whitelist-source-range"
    has_new, has_former = bool(values.text(new)), bool(values.text(former))
    name = new if has_new or (new in values and not has_former) else former
    return values.get(name, parse.networks, ())


def _literal(text: str) -> str:
    if "$" in text:
        raise ValueError(f"{text!r} has a variable of nginx that is not supported")
    return text


def _rewrite_target(text: str) -> PathChange | Redirect | None:
    _literal(re.sub(r"\$[1-9]", "", text))
    if "://" not in text.partition("?")[0]:
        return PathChange(PathType.REGEX, text) if text else None
    syntax.check_url_text(text)
    url = urlsplit(text)
    if url.scheme not in ("http", "https") or not url.hostname or "$" in url.netloc:
        raise ValueError(f"{text!r} is neither a path nor an http or https URL")
    path = PathChange(PathType.REGEX, text.partition(url.netloc)[2])
    return Redirect(302, url.scheme, url.hostname, url.port or 0, path)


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
    origins = _origins(values)
    methods: tuple[str, ...] = values.get("cors-allow-methods", parse.listed, _CORS_METHODS)
    headers = values.get("cors-allow-headers", parse.listed, _CORS_HEADERS)
    expose: tuple[str, ...] = values.get("cors-expose-headers", parse.listed, ())
    # With `*`, ingress-nginx allows credentials in a way that browsers refuse, so they stay off.
    credentials = values.flag("cors-allow-credentials", default=True) and "*" not in origins
    max_age = values.get("cors-max-age", parse.seconds, 1728000)
    policy = partial(Cors, origins, methods, headers, expose, credentials, max_age, one_label=True)
    return values.build("enable-cors", policy, None) if enabled else None


def _origins(values: Values) -> tuple[str, ...]:
    """Return the allowed origins as browsers write them. An invalid one is left out."""
    origins = []
    for text in parse.listed(values.text("cors-allow-origin")) or ("*",):
        origin = text.lower().removesuffix("/")
        origin = origin.removesuffix(":443" if origin.startswith("https:") else ":80")
        if _ORIGIN.fullmatch(origin):
            origins.append(origin)
        else:
            values.reject(
                "cors-allow-origin", f"{text!r} is not an origin such as https://a.example"
            )
    return tuple(origins)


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
