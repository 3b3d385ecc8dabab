"""Parses one Ingress into rules, without looking at any other object. Pure."""

import itertools
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from podling.kube.objects import acme, meta
from podling.kube.objects.meta import Object
from podling.proxy.http_core.table import (
    Match,
    PathChange,
    PathType,
    Redirect,
    Rewrite,
    Rule,
    ServicePort,
)
from podling.proxy.ingress import annotation_values, annotations
from podling.proxy.ingress.annotation_values import Problem
from podling.proxy.ingress.annotations import Options

CLASS_ANNOTATION = "kubernetes.io/ingress.class"
SHARE_ANNOTATION = "podling.io/share-hosts-with"
"""Lists the namespaces whose Ingresses may add paths to this one's hosts, or is `*`."""
ACME_CHALLENGES = "/.well-known/acme-challenge"
"""Paths that begin with this need neither TLS nor a password: they serve to get a certificate."""
_THUMBPRINT = re.compile(r"[\w-]{43}", re.ASCII)
_REGEX_SIGNS = frozenset("()[]{}*+?|^$\\")

Precedence = tuple[int, int, str]
"""Orders the paths of a host: the longest first, and Exact before Prefix. Equal paths collide."""


class Path(NamedTuple):
    """One path of one host, which is empty for every host."""

    host: str
    precedence: Precedence
    rule: Rule
    written: str = ""
    """The path's text, by which a canary finds it. It is empty if the rule has no backend."""


@dataclass(frozen=True, slots=True)
class Ingress:
    """What one Ingress asks for."""

    key: str
    namespace: str
    age: tuple[str, str]
    """Sorts the oldest Ingress first, in the same way on every node."""
    class_name: str
    paths: tuple[Path, ...]
    hosts: tuple[str, ...]
    """The hosts of its rules, also of those without paths."""
    default: Rule | None
    tls: tuple[tuple[str, str], ...]
    """Each host of `spec.tls`, with the key of its Secret."""
    tls_without_secret: tuple[str, ...]
    """The hosts of the entries of `spec.tls` that name no Secret."""
    shared_with: frozenset[str]
    options: Options
    problems: tuple[Problem, ...]
    addresses: tuple[str, ...]
    """The addresses in its status."""
    wants_acme: bool = False
    has_acme_notes: bool = False
    """Whether it has an annotation that the ACME controller writes."""

    def hosts_covered_by(self, name: str) -> list[str]:
        """Return the hosts of its rules that a name of `spec.tls` stands for."""
        return [host for host in self.hosts if name in (host, f"*.{host.partition('.')[2]}")]


def read(ingress: Object) -> Ingress:
    spec, key, namespace = ingress.get("spec") or {}, meta.key(ingress), meta.namespace(ingress)
    notes, rules = meta.annotations(ingress), spec.get("rules") or ()
    reader = _Reader(key, annotations.read(notes, namespace))
    paths = [
        path
        for rule in rules
        for listed in (rule.get("http") or {}).get("paths") or ()
        for path in reader.paths(rule.get("host") or "", listed)
    ]
    default = spec.get("defaultBackend") and reader.rule("default", Match(), spec["defaultBackend"])
    if default and rules:  # In ingress-nginx, it is then the path / of the hosts.
        default = reader.rewritten(default, "/")
    hosts = tuple(dict.fromkeys(rule.get("host") or "" for rule in rules))
    tls = tuple(_tls(spec.get("tls") or (), hosts, namespace))
    wants_acme = notes.get(acme.WANTED) == "true"
    if wants_acme and reader.options.canary is None:
        paths += _challenges(notes.get(acme.ACCOUNT, ""), tls)
    points = ((ingress.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
    return Ingress(
        key=key,
        namespace=namespace,
        age=(meta.metadata(ingress).get("creationTimestamp") or "", key),
        class_name=notes.get(CLASS_ANNOTATION) or spec.get("ingressClassName") or "",
        paths=tuple(dict.fromkeys(paths)),
        hosts=hosts,
        default=default or None,
        tls=tls,
        tls_without_secret=tuple(_without_secret(spec.get("tls") or (), hosts)),
        shared_with=frozenset(annotation_values.listed(notes.get(SHARE_ANNOTATION, ""))),
        options=reader.options,
        problems=tuple(reader.problems),
        addresses=tuple(point.get("ip") or point.get("hostname") or "" for point in points),
        wants_acme=wants_acme,
        has_acme_notes=acme.ACCOUNT in notes or acme.PROBLEM in notes,
    )


def _challenges(thumbprint: str, tls: Sequence[tuple[str, str]]) -> list[Path]:
    """Return the paths at which the proxy itself answers the challenges of ACME."""
    if not _THUMBPRINT.fullmatch(thumbprint):
        return []
    rule = Rule(name="acme", match=Match(ACME_CHALLENGES), acme_thumbprint=thumbprint)
    # They outrank ordinary expressions, but not cert-manager's paths, which have a whole token.
    precedence = -len(ACME_CHALLENGES) - len(thumbprint), PathType.PREFIX.value, ACME_CHALLENGES
    return [Path(host, precedence, rule) for host, _ in tls if host and "*" not in host]


def _tls(
    entries: Sequence[Object], hosts: Sequence[str], namespace: str
) -> Iterator[tuple[str, str]]:
    """Yield each host with its Secret. The first entry without hosts covers those of the rules."""
    implied = hosts or ("",)
    for entry in (one for one in entries if one.get("secretName")):
        key = meta.join_key(namespace, entry["secretName"])
        yield from ((host, key) for host in entry.get("hosts") or implied)
        implied = implied if entry.get("hosts") else ()


def _without_secret(entries: Sequence[Object], hosts: Sequence[str]) -> dict[str, None]:
    lists = dict.fromkeys(
        tuple(one.get("hosts") or ()) for one in entries if not one.get("secretName")
    )
    return dict.fromkeys(host for listed in lists for host in listed or hosts or ("",))


class _Reader:
    """Builds the rules of one Ingress, and collects its problems."""

    def __init__(self, key: str, options: Options) -> None:
        self.options = options
        self.problems = list(options.problems)
        self._key = key

    def paths(self, host: str, listed: Object) -> list[Path]:
        text = listed.get("path") or "/"
        try:
            match = self._match(text, listed.get("pathType"))
        except ValueError as error:
            self.problems.append(
                Problem("InvalidPath", f"path {text} is not served: {error}"[:512])
            )
            return self._closed(host, text) if self.options.is_guarded else []
        rule = self.rewritten(self.rule(host + text, match, listed["backend"]), text)
        if text.startswith(ACME_CHALLENGES):
            rule = replace(rule, requires_tls=False, prefers_tls=False)
        found = [Path(host, rank(text, match.path_type), rule, text)]
        if self.options.app_root is not None:
            root = Match("/", PathType.EXACT)
            name = f"ingress/{self._key}:{host}/"
            rule = replace(self.options.rule, name=name, match=root, redirect=self.options.app_root)
            found.append(Path(host, rank("/", root.path_type), rule))
        return found

    def rule(self, label: str, match: Match, backend: Object) -> Rule:
        rule = replace(self.options.rule, name=f"ingress/{self._key}:{label}", match=match)
        service = backend.get("service")
        if service is None:
            message = f"{label} gets status 503, because only a Service can be a backend"
            self.problems.append(Problem("UnsupportedBackend", message))
            return replace(rule, status=503)
        port = service["port"].get("name") or service["port"]["number"]
        target = ServicePort(meta.join_key(meta.split_key(self._key)[0], service["name"]), port)
        return replace(rule, backends=(replace(self.options.backend, target=target),))

    def rewritten(self, rule: Rule, path: str) -> Rule:
        """Return the rule of a path with `rewrite-target` applied."""
        target = self._target(path)
        if target is None:
            return rule
        if isinstance(target, Redirect):
            return replace(rule, redirect=rule.redirect or target)
        rewrite = replace(rule.rewrite or Rewrite(), path=target)
        return replace(rule, rewrite=rewrite, request_headers=self.options.forwarded_prefix)

    def _target(self, path: str) -> PathChange | Redirect | None:
        """Return what a path is rewritten to. A target that equals the path means no rewrite."""
        target = self.options.rewrite_target
        return None if isinstance(target, PathChange) and target.value == path else target

    def _closed(self, host: str, text: str) -> list[Path]:
        """Refuse all that an invalid expression might match, which an open path would get."""
        start = "".join(itertools.takewhile(lambda sign: sign not in _REGEX_SIGNS, text[:256]))
        if text[len(start) : len(start) + 1] in ("?", "*", "{"):
            start = start[:-1]
        match = Match(f"(?i){re.escape(start)}.*", PathType.REGEX)
        rule = Rule(name=f"ingress/{self._key}:{host}{start}", match=match, status=503)
        return [Path(host, rank(text, match.path_type), rule)]

    def _match(self, text: str, path_type: str | None) -> Match:
        if path_type == "Exact":
            return Match(text, PathType.EXACT)
        # In ingress-nginx, a rewrite also turns the paths into expressions that ignore case.
        implied = self._target(text) and not _REGEX_SIGNS.isdisjoint(text)
        if self.options.regex or implied:
            return Match(f"(?i)(?:{text}).*", PathType.REGEX)
        return Match(text)


def rank(text: str, path_type: PathType) -> Precedence:
    if path_type is PathType.PREFIX:
        text = text.rstrip("/")
    return -len(text), path_type.value, text
