"""Combines all Ingresses into the hosts and certificates that the proxy serves. Pure.

The oldest Ingress wins a conflict. A host belongs to the namespace of the oldest Ingress that names
it, because a longer path from another namespace would receive that host's requests and cookies.
"""

import base64
import contextlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from operator import attrgetter

from podling.kube.objects.meta import Object
from podling.proxy.http_core import certificates, htpasswd
from podling.proxy.http_core.routing import by_host
from podling.proxy.http_core.table import BasicAuth, Certificate, HeaderEdits, PathType, Rule
from podling.proxy.ingress.annotation_values import Problem
from podling.proxy.ingress.annotations import Authentication, Canary
from podling.proxy.ingress.reading import (
    ACME_CHALLENGES,
    SHARE_ANNOTATION,
    Ingress,
    Path,
    Precedence,
    rank,
)
from podling.proxy.routes import tls_secrets

Secrets = Callable[[str], Object | None]
"""Returns the Secret with a key, if it exists."""


@dataclass(frozen=True, slots=True)
class HostSettings:
    """What the cluster's administrator has decided for all hosts."""

    default_certificate: str = ""
    """The key of a TLS Secret."""
    shared: bool = False
    """Whether every namespace may add paths to any host."""


DEFAULTS = HostSettings()


@dataclass(slots=True)
class Merged:
    """The table of all Ingresses."""

    hosts: dict[str, Sequence[Rule]] = field(default_factory=dict)
    certificates: dict[str, Certificate] = field(default_factory=dict)
    spare_certificates: dict[str, list[Certificate]] = field(default_factory=dict)
    default_certificate: Certificate | None = None
    secrets: set[str] = field(default_factory=set)
    """The keys of the Secrets that it depends on, whether they exist or not."""
    problems: list[tuple[str, Problem]] = field(default_factory=list)
    """The problems that arise between objects, each with the key of its Ingress."""


def merge(
    ingresses: Iterable[Ingress], secrets: Secrets, settings: HostSettings = DEFAULTS
) -> Merged:
    return _Merger(secrets, settings).merge(sorted(ingresses, key=attrgetter("age")))


def owners(ingresses: Iterable[Ingress]) -> dict[str, Ingress]:
    """Return for each host the Ingress to whose namespace it belongs."""
    found: dict[str, Ingress] = {}
    for ingress in sorted(ingresses, key=attrgetter("age")):
        for name in _claimed(ingress) if ingress.options.canary is None else ():
            found.setdefault(name, ingress)
    return found


def _claimed(ingress: Ingress) -> tuple[str, ...]:
    return (*ingress.hosts, *(name for name, _ in ingress.tls)) if ingress.tls else ingress.hosts


@dataclass(slots=True)
class _Served:
    """One path of a host, or its default backend."""

    ingress: Ingress
    written: str
    rules: Sequence[Rule]
    canary: Ingress | None = None


@dataclass(slots=True)
class _Host:
    """The paths of one host."""

    owner: Ingress
    guests: frozenset[str] = frozenset()
    paths: dict[Precedence, _Served] = field(default_factory=dict)
    default: _Served | None = None

    def in_order(self) -> list[_Served]:
        paths = [self.paths[key] for key in sorted(self.paths)]
        return paths if self.default is None else [*paths, self.default]


class _Merger:
    def __init__(self, secrets: Secrets, settings: HostSettings) -> None:
        self._settings = settings
        self._secrets = secrets
        self._result = Merged()
        self._hosts: dict[str, _Host] = {}
        self._users: dict[Authentication, tuple[BasicAuth, str]] = {}
        self._covered: dict[str, dict[str, list[str]]] = {}
        self._certificates: dict[tuple[str, str], Certificate | None] = {}

    def merge(self, oldest_first: Sequence[Ingress]) -> Merged:
        main = [one for one in oldest_first if one.options.canary is None]
        for ingress in main:
            self._claim_hosts(ingress)
        for ingress in main:
            self._add(ingress)
        defaults = [one for one in main if one.default is not None]
        if general := min(defaults, key=lambda one: bool(one.hosts), default=None):
            self._add_default(general, [self._hosts.setdefault("", _Host(general))])
        for ingress in oldest_first:
            if ingress.options.canary is not None:
                self._add_canary(ingress, ingress.options.canary)
        if main and self._settings.default_certificate:
            self._add_default_certificate()
        for ingress in main:
            if ingress.options.closes_hosts:
                self._close_hosts(ingress)
            self._fill_missing_certificates(ingress)
        for name, host in self._hosts.items():
            self._result.hosts[name] = [rule for one in host.in_order() for rule in one.rules]
        return self._result

    def _claim_hosts(self, ingress: Ingress) -> None:
        for name in _claimed(ingress):
            host = self._hosts.get(name) or self._hosts.setdefault(name, _Host(ingress))
            if ingress.shared_with and host.owner.namespace == ingress.namespace:
                host.guests |= ingress.shared_with

    def _host_for(self, ingress: Ingress, name: str) -> _Host | None:
        host = self._hosts[name]
        if (
            host.owner.namespace == ingress.namespace
            or not name
            or self._settings.shared
            or {"*", ingress.namespace} & host.guests
        ):
            return host
        text = (
            f"host {name} is not served, because it belongs to the older Ingress {host.owner.key}"
        )
        text += f", which can share it by {SHARE_ANNOTATION}"
        text += "; `podling up --ingress-shared-hosts` shares all hosts"
        self._report(ingress, "HostConflict", text)
        return None

    def _add(self, ingress: Ingress) -> None:
        for name, precedence, rule, written in ingress.paths:
            host = self._host_for(ingress, name)
            if host is not None and precedence in host.paths:
                older = host.paths[precedence].ingress
                text = f"{name}{precedence[2] or '/'} is served by {older.key}"
                if not rule.acme_thumbprint:
                    self._report(ingress, "PathConflict", text)
            elif host is not None:
                guarded = (
                    rule if written.startswith(ACME_CHALLENGES) else self._guarded(ingress, rule)
                )
                host.paths[precedence] = _Served(ingress, written, (guarded,))
        if ingress.default is not None:
            hosts = (self._host_for(ingress, name) for name in ingress.hosts if name)
            self._add_default(ingress, filter(None, hosts))
        for name, key in ingress.tls:
            self._add_certificate(ingress, name, key)

    def _add_certificate(self, ingress: Ingress, name: str, key: str) -> None:
        """If the wildcard is another namespace's, the Secret is a spare one for its own hosts."""
        hosts = [name]
        if not (is_permitted := bool(self._host_for(ingress, name))):
            below = (each for each in self._covered_by(ingress, name) if _wildcard(each) == name)
            hosts = [each for each in below if self._host_for(ingress, each)]
        if hosts and (certificate := self._certificate(ingress, key)):
            if is_permitted:
                self._result.certificates.setdefault(name, certificate)
            for host in hosts:
                self._result.spare_certificates.setdefault(host, []).append(certificate)

    def _add_default(self, ingress: Ingress, hosts: Iterable[_Host]) -> None:
        for host in hosts:
            if host.default is None and ingress.default is not None:
                host.default = _Served(ingress, "", (self._guarded(ingress, ingress.default),))

    def _add_canary(self, ingress: Ingress, canary: Canary) -> None:
        for path in ingress.paths:
            if path.written:
                self._pair(
                    ingress, canary, path.rule, self._main_of(path), path.host + path.written
                )
        if ingress.default is not None:
            for name in ingress.hosts or ("",):
                main = self._hosts[name].default if name in self._hosts else None
                label = f"the default backend of {name or 'all hosts'}"
                self._pair(ingress, canary, ingress.default, main, label)

    def _main_of(self, path: Path) -> _Served | None:
        """Find a canary's path by its text, since only the main Ingress says how that is read."""
        paths = self._hosts[path.host].paths if path.host in self._hosts else {}
        exact = path.rule.match.path_type is PathType.EXACT
        kinds = (PathType.EXACT,) if exact else (PathType.REGEX, PathType.PREFIX)
        return next(filter(None, (paths.get(rank(path.written, kind)) for kind in kinds)), None)

    def _pair(
        self, ingress: Ingress, canary: Canary, rule: Rule, main: _Served | None, label: str
    ) -> None:
        if main is None or main.ingress.namespace != ingress.namespace:
            self._report(ingress, "NoMainIngress", f"no Ingress of this namespace serves {label}")
        elif main.canary is not None:
            text = f"{label} already has the canary {main.canary.key}"
            self._report(ingress, "PathConflict", text)
        elif not rule.status and main.rules[0].backends:
            main.canary = ingress
            main.rules = tuple(_with_canary(main.rules[0], rule, canary))

    def _close_hosts(self, ingress: Ingress) -> None:
        """Close the other paths that a restriction of the whole host was meant to cover."""
        for name in ingress.hosts:
            host = self._hosts[name]
            for one in host.in_order():
                # A namespace that merely names a host must not close the paths of another.
                owns = name and host.owner.namespace == ingress.namespace
                if one.ingress is not ingress and (
                    owns or one.ingress.namespace == ingress.namespace
                ):
                    one.rules = [replace(rule, status=503) for rule in one.rules]
                    text = f"a restriction that {ingress.key} puts on {name or 'all hosts'}"
                    text = f"requests get status 503, because {text} cannot be enforced"
                    self._report(one.ingress, "NotServed", text)

    def _guarded(self, ingress: Ingress, rule: Rule) -> Rule:
        wanted = ingress.options.authentication
        if wanted is None:
            return rule
        try:
            if wanted not in self._users:
                self._users[wanted] = _users(self._secret(wanted.secret), wanted)
        except ValueError as error:
            text = f"requests get status 503, because Secret {wanted.secret} is unusable: {error}"
            self._report(ingress, "InvalidSecret", text)
            return replace(rule, status=503)
        users, problem = self._users[wanted]
        if problem:
            text = f"a user of Secret {wanted.secret} cannot log in: {problem}"
            self._report(ingress, "InvalidSecret", text)
        edits = replace(rule.request_headers or HeaderEdits(), remove=("authorization",))
        return replace(rule, basic_auth=users, request_headers=edits)

    def _covered_by(self, ingress: Ingress, name: str) -> list[str]:
        """Do what `Ingress.hosts_covered_by` does, with an index."""
        if ingress.key not in self._covered:
            index = self._covered[ingress.key] = {}
            for host in ingress.hosts:
                for each in {host, _wildcard(host)}:
                    index.setdefault(each, []).append(host)
        return self._covered[ingress.key].get(name, [])

    def _certificate(self, ingress: Ingress, key: str) -> Certificate | None:
        """Read a Secret once for all hosts of an Ingress."""
        if (ingress.key, key) not in self._certificates:
            self._certificates[ingress.key, key] = self._read_certificate(ingress, key)
        return self._certificates[ingress.key, key]

    def _read_certificate(self, ingress: Ingress, key: str) -> Certificate | None:
        try:
            secret = self._secret(key)
            certificate = tls_secrets.certificate(secret)
        except ValueError as error:
            text = f"Secret {key} cannot serve TLS: {error}"
            if key == self._settings.default_certificate:
                text += "; `podling up --ingress-default-certificate` names it"
            self._report(ingress, "InvalidSecret", text)
            return None
        if certificates.is_incomplete(certificate, base64.b64decode(secret["data"]["tls.crt"])):
            text = f"Secret {key} is served without a damaged certificate of its chain"
            self._report(ingress, "InvalidSecret", text)
        return certificate

    def _add_default_certificate(self) -> None:
        """It outranks that of an Ingress without hosts, which any namespace can create."""
        # An unusable Secret is reported to the Ingresses that rely on it.
        with contextlib.suppress(ValueError):
            default = tls_secrets.certificate(self._secret(self._settings.default_certificate))
            self._result.default_certificate = default
            if "" in self._result.certificates:
                self._result.certificates[""] = default

    def _fill_missing_certificates(self, ingress: Ingress) -> None:
        """Give the default to the hosts that ask for TLS, so that `ssl-redirect` covers them."""
        key = self._settings.default_certificate
        for name in ingress.tls_without_secret:
            if any(by_host(self._result.certificates, name, one_label=True)):
                continue
            if not key:
                text = f"spec.tls needs a secretName for {name or 'its hosts'}; there is no default"
                text += " certificate, which `podling up --ingress-default-certificate` sets"
                self._report(ingress, "InvalidSecret", text)
            elif certificate := self._certificate(ingress, key):
                for host in filter(None, self._covered_by(ingress, name)):
                    if self._host_for(ingress, host):
                        self._result.certificates.setdefault(host, certificate)

    def _secret(self, key: str) -> Object:
        self._result.secrets.add(key)
        secret = self._secrets(key)
        if secret is None:
            raise ValueError("it does not exist")
        return secret

    def _report(self, ingress: Ingress, reason: str, message: str) -> None:
        self._result.problems.append((ingress.key, Problem(reason, message)))


def _wildcard(host: str) -> str:
    return f"*.{host.partition('.')[2]}"


def _users(secret: Object, wanted: Authentication) -> tuple[BasicAuth, str]:
    """Return the users, and why one of them is left out. Raises ValueError if all are."""
    encoded = secret.get("data") or {}
    data = {
        key: base64.b64decode(value).decode("utf-8-sig", errors="replace")
        for key, value in encoded.items()
    }
    if wanted.by_key:
        text = "\n".join(f"{name}:{hashed}" for name, hashed in data.items())
    elif (text := data.get("auth", "")) == "":
        raise ValueError("it has no key auth")
    return BasicAuth(wanted.realm, htpasswd.read(text)), htpasswd.problem(text)


def _with_canary(main: Rule, other: Rule, canary: Canary) -> Iterator[Rule]:
    """Yield the rules of a path with a canary. All but the Service comes from `main`."""
    stable = main.backends[0]
    trial = replace(stable, target=other.backends[0].target, fallback=stable)
    other = replace(other, backends=(trial,))
    for condition, selects in canary.conditions:
        match = replace(main.match, headers=condition.headers, cookies=condition.cookies)
        chosen = other if selects else main
        yield replace(main, name=chosen.name, match=match, backends=chosen.backends)
    shares = (main, canary.total - canary.weight), (other, canary.weight)
    weighted = (replace(one, weight=weight) for rule, weight in shares for one in rule.backends)
    yield replace(main, backends=tuple(weighted))
