"""Combines all Ingresses into the hosts and certificates that the proxy serves. Pure.

The oldest Ingress wins a conflict. A host belongs to the namespace of the oldest Ingress that names
it, because a longer path from another namespace would receive that host's requests and cookies.
"""

import base64
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from operator import attrgetter

from podling.kube.objects.meta import Object
from podling.proxy.http_core import htpasswd
from podling.proxy.http_core.table import BasicAuth, Certificate, Rule
from podling.proxy.ingress.annotation_values import Problem
from podling.proxy.ingress.annotations import Authentication, Canary
from podling.proxy.ingress.reading import SHARE_ANNOTATION, Ingress, Precedence
from podling.proxy.routes import tls_secrets

Secrets = Callable[[str], Object | None]
"""Returns the Secret with a key, if it exists."""


@dataclass(slots=True)
class Merged:
    """The table of all Ingresses."""

    hosts: dict[str, Sequence[Rule]] = field(default_factory=dict)
    certificates: dict[str, Certificate] = field(default_factory=dict)
    secrets: set[str] = field(default_factory=set)
    """The keys of the Secrets that it depends on, whether they exist or not."""
    problems: list[tuple[str, Problem]] = field(default_factory=list)
    """The problems that arise between objects, each with the key of its Ingress."""


def merge(ingresses: Iterable[Ingress], secrets: Secrets) -> Merged:
    return _Merger(secrets).merge(sorted(ingresses, key=attrgetter("age")))


@dataclass(slots=True)
class _Host:
    """The paths of one host, each with its Ingress and its rules."""

    owner: Ingress
    guests: frozenset[str] = frozenset()
    paths: dict[Precedence, tuple[Ingress, Sequence[Rule]]] = field(default_factory=dict)
    default: Rule | None = None


class _Merger:
    def __init__(self, secrets: Secrets) -> None:
        self._secrets = secrets
        self._result = Merged()
        self._hosts: dict[str, _Host] = {}
        self._users: dict[Authentication, BasicAuth] = {}

    def merge(self, oldest_first: Sequence[Ingress]) -> Merged:
        main = [one for one in oldest_first if one.options.canary is None]
        for ingress in main:
            self._claim_hosts(ingress)
        for ingress in main:
            self._add(ingress)
        for ingress in oldest_first:
            if ingress.options.canary is not None:
                self._add_canary(ingress, ingress.options.canary)
        defaults = [one for one in main if one.default is not None]
        if general := min(defaults, key=lambda one: bool(one.hosts), default=None):
            self._add_default(general, [self._hosts.setdefault("", _Host(general))])
        for name, host in self._hosts.items():
            rules = [rule for key in sorted(host.paths) for rule in host.paths[key][1]]
            self._result.hosts[name] = rules if host.default is None else [*rules, host.default]
        return self._result

    def _claim_hosts(self, ingress: Ingress) -> None:
        for name in (
            (*ingress.hosts, *(name for name, _ in ingress.tls)) if ingress.tls else ingress.hosts
        ):
            host = self._hosts.get(name) or self._hosts.setdefault(name, _Host(ingress))
            if ingress.shared_with and host.owner.namespace == ingress.namespace:
                host.guests |= ingress.shared_with

    def _host_for(self, ingress: Ingress, name: str) -> _Host | None:
        host = self._hosts[name]
        if (
            host.owner.namespace == ingress.namespace
            or not name
            or {"*", ingress.namespace} & host.guests
        ):
            return host
        text = (
            f"host {name} is not served, because it belongs to the older Ingress {host.owner.key}"
        )
        self._report(ingress, "HostConflict", f"{text}, which can share it by {SHARE_ANNOTATION}")
        return None

    def _add(self, ingress: Ingress) -> None:
        for name, precedence, rule in ingress.paths:
            host = self._host_for(ingress, name)
            if host is not None and precedence in host.paths:
                text = f"{name}{precedence[2] or '/'} is served by {host.paths[precedence][0].key}"
                self._report(ingress, "PathConflict", text)
            elif host is not None:
                host.paths[precedence] = ingress, (self._guarded(ingress, rule),)
        if ingress.default is not None:
            hosts = (self._host_for(ingress, name) for name in ingress.hosts if name)
            self._add_default(ingress, filter(None, hosts))
        for name, key in ingress.tls:
            if self._host_for(ingress, name) and (certificate := self._certificate(ingress, key)):
                self._result.certificates.setdefault(name, certificate)

    def _add_default(self, ingress: Ingress, hosts: Iterable[_Host]) -> None:
        for host in hosts:
            if host.default is None and ingress.default is not None:
                host.default = self._guarded(ingress, ingress.default)

    def _add_canary(self, ingress: Ingress, canary: Canary) -> None:
        for name, precedence, rule in ingress.paths:
            paths = self._hosts[name].paths if name in self._hosts else {}
            main, rules = paths.get(precedence, (None, ()))
            path = f"{name}{precedence[2] or '/'}"
            if main is None or main.namespace != ingress.namespace:
                self._report(
                    ingress, "NoMainIngress", f"no Ingress of this namespace serves {path}"
                )
            elif main.options.canary is not None:
                self._report(ingress, "PathConflict", f"{path} already has the canary {main.key}")
            elif not rule.status:
                paths[precedence] = ingress, tuple(_with_canary(rules[0], rule, canary))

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
        return replace(rule, basic_auth=self._users[wanted])

    def _certificate(self, ingress: Ingress, key: str) -> Certificate | None:
        try:
            return tls_secrets.certificate(self._secret(key))
        except ValueError as error:
            self._report(ingress, "InvalidSecret", f"Secret {key} cannot serve TLS: {error}")
            return None

    def _secret(self, key: str) -> Object:
        self._result.secrets.add(key)
        secret = self._secrets(key)
        if secret is None:
            raise ValueError("it does not exist")
        return secret

    def _report(self, ingress: Ingress, reason: str, message: str) -> None:
        self._result.problems.append((ingress.key, Problem(reason, message)))


def _users(secret: Object, wanted: Authentication) -> BasicAuth:
    encoded = secret.get("data") or {}
    data = {key: base64.b64decode(value).decode(errors="replace") for key, value in encoded.items()}
    if wanted.by_key:
        text = "\n".join(f"{name}:{hashed}" for name, hashed in data.items())
    elif (text := data.get("auth", "")) == "":
        raise ValueError("it has no key auth")
    return BasicAuth(wanted.realm, htpasswd.read(text))


def _with_canary(main: Rule, other: Rule, canary: Canary) -> Iterator[Rule]:
    """Yield the rules of a path with a canary. All but the backend comes from `main`."""
    for condition, selects in canary.conditions:
        match = replace(main.match, headers=condition.headers, cookies=condition.cookies)
        chosen = other if selects else main
        yield replace(main, name=chosen.name, match=match, backends=chosen.backends)
    shares = (main, canary.total - canary.weight), (other, canary.weight)
    weighted = (replace(one, weight=weight) for rule, weight in shares for one in rule.backends)
    yield replace(main, backends=tuple(weighted))
