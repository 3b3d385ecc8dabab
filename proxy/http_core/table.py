"""The routing table of the HTTP proxy: immutable values that are replaced as a whole. Pure.

    Site                     one address and port
      Listener               the hosts below one host name pattern
        host -> Rules        in order of precedence
          Rule               a Match, what to do with the request, and weighted Backends

A table names Service ports and not their endpoints, so it stays the same when pods come and go.
The constructors raise ValueError for text that is not a valid header or regular expression, so no
table can make the proxy send a header that it does not name.
"""

import enum
import string
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Network, IPv6Network
from typing import Any, NamedTuple
from urllib.parse import quote

from podling.proxy.http_core import syntax

Network = IPv4Network | IPv6Network
Pairs = tuple[tuple[str, str], ...]


class PathType(enum.Enum):
    EXACT = enum.auto()
    PREFIX = enum.auto()
    """Matches whole segments, and ignores a trailing slash on either side."""
    REGEX = enum.auto()
    """An RE2 expression that must match the whole path, as `paths.canonical` spells it."""


class Protocol(enum.Enum):
    """The version of HTTP in which the proxy calls an endpoint."""

    HTTP1 = enum.auto()
    HTTP2 = enum.auto()


@dataclass(frozen=True, slots=True)
class ValueMatch:
    """A condition on one header, query parameter or cookie. An expression must match it whole."""

    name: str
    value: str
    regex: bool = False
    compiled: Any = field(default=None, init=False, compare=False, repr=False)
    steps: float = field(default=0, init=False, compare=False, repr=False)

    def __post_init__(self) -> None:
        if self.regex:
            object.__setattr__(self, "compiled", syntax.pattern(self.value.encode()))
            object.__setattr__(self, "steps", syntax.steps(self.compiled))


@dataclass(frozen=True, slots=True)
class Match:
    """The conditions that a request must all meet. Header names are compared without case."""

    path: str = "/"
    path_type: PathType = PathType.PREFIX
    method: str = ""
    headers: tuple[ValueMatch, ...] = ()
    query: tuple[ValueMatch, ...] = ()
    cookies: tuple[ValueMatch, ...] = ()
    compiled: Any = field(default=None, init=False, compare=False, repr=False)
    steps: float = field(default=0, init=False, compare=False, repr=False)

    def __post_init__(self) -> None:
        if self.path_type is PathType.REGEX:
            text = quote(self.path, safe=string.punctuation)
            object.__setattr__(self, "compiled", syntax.pattern(text.encode()))
            object.__setattr__(self, "steps", syntax.steps(self.compiled))


@dataclass(frozen=True, slots=True)
class HeaderEdits:
    """Changes to the headers of a message. Those that frame a message cannot be changed."""

    set: Pairs = ()
    add: Pairs = ()
    remove: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        for name, value in (*self.set, *self.add, *((name, "") for name in self.remove)):
            syntax.check_header(name, value)


@dataclass(frozen=True, slots=True)
class PathChange:
    """A new path for a rewrite or a redirect.

    `kind` says what `value` replaces: EXACT the whole path, PREFIX the prefix that matched, and
    REGEX the whole path too, with `$1` to `$9` standing for the groups of the rule's expression.
    With REGEX, a final `?` drops the request's query.
    """

    kind: PathType
    value: str

    def __post_init__(self) -> None:
        syntax.check_url_text(self.value)


@dataclass(frozen=True, slots=True)
class Rewrite:
    """The host and path that the endpoint sees; empty ones are left as they are."""

    host: str = ""
    path: PathChange | None = None

    def __post_init__(self) -> None:
        syntax.check_url_text(self.host)


@dataclass(frozen=True, slots=True)
class Redirect:
    """A redirect to `url`, or else to the request's own URL with the given parts replaced.

    Without `port`, a new `scheme` gets its default port, and the same scheme keeps `Site.port`.
    """

    status: int = 302
    scheme: str = ""
    host: str = ""
    port: int = 0
    path: PathChange | None = None
    url: str = ""

    def __post_init__(self) -> None:
        syntax.check_url_text(self.scheme + self.host + self.url)


class ServicePort(NamedTuple):
    """A port of a Service, by its number or its name."""

    service: str
    """The Service's key, NAMESPACE/NAME."""
    port: int | str


class Certificate(NamedTuple):
    """A certificate chain and its private key, in PEM. `certificates.read` validates one."""

    chain: bytes
    key: bytes


class BackendTls(NamedTuple):
    """TLS from the proxy to an endpoint."""

    server_name: str = ""
    """The name for SNI, which the certificate must have unless `names` are given."""
    verify: bool = True
    authorities: bytes = b""
    """The CA bundle in PEM (default: the system's trust store)."""
    names: tuple[str, ...] = ()
    """DNS names and URIs, of which the certificate must have one."""
    client_certificate: Certificate | None = None


@dataclass(frozen=True, slots=True)
class Backend:
    """One destination of a rule, which receives its `weight`'s share of the requests."""

    target: ServicePort | None
    """None for a reference that is invalid; its share of the requests gets status 500."""
    weight: int = 1
    protocol: Protocol | None = None
    """None takes it from the port's `appProtocol`; without one, only gRPC uses HTTP/2."""
    tls: BackendTls | None = None
    request_headers: HeaderEdits | None = None
    response_headers: HeaderEdits | None = None
    fallback: Backend | None = None
    """The backend that takes this one's requests while it has no endpoints."""


class Mirror(NamedTuple):
    """A backend that receives a copy of some requests. Its responses are discarded."""

    backend: Backend
    fraction: float = 1.0


@dataclass(frozen=True, slots=True)
class Cors:
    """A CORS policy. `*` stands for anything in the lists, and for any labels in an origin."""

    origins: tuple[str, ...]
    methods: tuple[str, ...] = ()
    headers: tuple[str, ...] = ()
    expose: tuple[str, ...] = ()
    credentials: bool = False
    max_age: int = 5
    one_label: bool = False
    """Whether `*` within an origin stands for exactly one label."""

    def __post_init__(self) -> None:
        for text in (*self.origins, *self.methods, *self.headers, *self.expose):
            syntax.check_header("access-control", text)


class Timeouts(NamedTuple):
    """Timeouts in seconds, after which the client gets status 504; 0 means none."""

    request: float = 0.0
    """For the whole request and response, with all retries."""
    attempt: float = 0.0
    """For one request to an endpoint and its whole response."""
    connect: float = 5.0
    idle: float = 300.0
    """For which nothing is sent in either direction. It applies only without the first two, and not
    to gRPC calls or upgraded connections.
    """


class Retry(NamedTuple):
    """Repeats requests that are safe to repeat, within the budget of their Service port.

    A request that no endpoint has received needs only failover to be tried on another one.
    """

    attempts: int = 2
    """The number of further attempts."""
    statuses: frozenset[int] = frozenset({502, 503, 504})
    backoff: float = 0.0
    """Seconds to wait before each further attempt."""
    budget: float = 0.2
    """The retries allowed for each request, in addition to ten a second."""


class Ejection(NamedTuple):
    """A circuit breaker for each endpoint. A failure is a 5xx response, or no response."""

    failures: int = 5
    """The number of consecutive failures that eject an endpoint."""
    seconds: float = 1.0
    """The time until one request tries it again. It doubles with each failed trial."""
    seconds_max: float = 60.0


class Fault(NamedTuple):
    """Delays and errors that are injected into a fraction of the requests."""

    delay: float = 0.0
    delay_fraction: float = 0.0
    status: int = 503
    status_fraction: float = 0.0


@dataclass(frozen=True, slots=True)
class BasicAuth:
    """HTTP basic authentication. `users` has each name with its hash from an htpasswd file."""

    realm: str
    users: Pairs

    def __post_init__(self) -> None:
        syntax.check_header("www-authenticate", self.realm)


@dataclass(frozen=True, slots=True)
class Affinity:
    """Keeps a client with one endpoint, by a cookie. `attributes` follow its value."""

    cookie: str
    attributes: str = "Path=/; HttpOnly"

    def __post_init__(self) -> None:
        syntax.check_header(self.cookie, self.attributes)


@dataclass(frozen=True, slots=True, kw_only=True)
class Rule:
    """What happens to the requests that meet `match`, roughly in the order of the fields."""

    name: str
    """The route's name in metrics and the access log, such as `ingress/shop/web`."""
    match: Match = Match()
    allowed_sources: tuple[Network, ...] = ()
    """The networks that clients must be in, or they get status 403; empty allows all."""
    denied_sources: tuple[Network, ...] = ()
    acme_thumbprint: str = ""
    """If set, the proxy answers a challenge of ACME for the account that has this thumbprint."""
    requires_tls: bool = False
    """Whether a request without TLS is redirected to `Site.https_port`."""
    prefers_tls: bool = False
    """The same, but only if the site has a certificate for the request's host."""
    cors: Cors | None = None
    redirect: Redirect | None = None
    basic_auth: BasicAuth | None = None
    body_limit: int = 0
    """The largest request body in bytes, beyond which the status is 413; 0 means no limit."""
    streams_uploads: bool = False
    """Whether a body without a length is passed on at once, and not collected first."""
    fault: Fault | None = None
    status: int = 0
    """If set, the proxy responds with this status, as for a route that is invalid."""
    rewrite: Rewrite | None = None
    request_headers: HeaderEdits | None = None
    response_headers: HeaderEdits | None = None
    mirrors: tuple[Mirror, ...] = ()
    backends: tuple[Backend, ...] = ()
    """Without any weight, the status is 500. A backend without endpoints gives 503."""
    affinity: Affinity | None = None
    timeouts: Timeouts = field(default_factory=Timeouts)
    retry: Retry | None = None
    ejection: Ejection | None = None


@dataclass(frozen=True, slots=True)
class Listener:
    """The rules for the hosts below one pattern. A request goes to the most specific listener only.

    A pattern is a lowercase host name, `*.` and a suffix, or empty for every host. Within the
    listener, the patterns of `hosts` are tried from the most specific, and the first rule wins.
    """

    hosts: Mapping[str, Sequence[Rule]]
    hostname: str = ""


class ClientVerification(NamedTuple):
    """Requires clients to present a certificate from one of the `authorities` (PEM)."""

    authorities: bytes
    optional: bool = False
    """Whether clients without a valid certificate are accepted too. None is then asked for one,
    because Python's `ssl` module cannot ask for a certificate and accept an invalid one.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class Site:
    """Everything that is served at one address and port. A request without a rule gets 404."""

    listeners: tuple[Listener, ...]
    port: int = 0
    """The port that clients call, for redirects (default: the port in their `Host` header)."""
    https_port: int = 443
    """The port at which the same rules are served with TLS."""
    tls: bool = False
    certificates: Mapping[str, Certificate] = field(default_factory=dict)
    """The certificate for each host name pattern."""
    default_certificate: Certificate | None = None
    """The certificate for all other names. Without it, their handshakes fail."""
    spare_certificates: Mapping[str, Sequence[Certificate]] = field(default_factory=dict)
    """For each pattern, those that may take the place of an expired one."""
    client_verification: ClientVerification | None = None
    one_label_wildcards: bool = False
    """Whether `*` stands for exactly one label, as in an Ingress, and not for one or more."""
    transparent: bool = False
    """Whether only the rules change a message, as between services. At the cluster's edge the proxy
    also normalizes paths, replaces `X-Forwarded-*`, and adds `Date` and `Server`.
    """
