"""Parses a project's domains, and makes the Ingresses that serve them. Pure.

Each domain has its own Ingress, because a host belongs to the oldest Ingress that names it. Adding
a domain to an old Ingress could take it away from another namespace.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final

import idna

from podling.deploy import model
from podling.deploy.model import Domain, ProjectError, Tls
from podling.deploy.own_objects import own
from podling.kube import kinds
from podling.kube.objects import acme, meta
from podling.kube.objects.meta import Object

DOMAINS_MAX: Final = 20
REDIRECT: Final = "nginx.ingress.kubernetes.io/force-ssl-redirect"
ANNOTATIONS: Final = REDIRECT, acme.WANTED
NO_TRUSTED_PROXY: Final = (
    "the cluster trusts no proxy, so the site takes each request for plain HTTP from the proxy's "
    "address. On each machine, run: podling up --trusted-proxy ADDRESS"
)
_PREFIX: Final = "domain."
"""The prefix of the name of each domain's Ingress.

It contains a dot, which no service's name does, so these names cannot collide with those of
services.
"""
_NAME: Final = re.compile(
    r"(?=.{1,240}\Z)([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?\.)+[a-z][-a-z0-9]{0,61}[a-z0-9]"
)

Certificates = Callable[[str], Tls | None]
"""A function that returns the TLS settings for a domain, or None if it can get no certificate."""


def by_acme(name: str) -> Tls:
    return Tls(f"tls-{name}", is_acme=True)


def parsed(entries: Iterable[str], servers: Sequence[str]) -> dict[str, str]:
    """Parse `[SERVICE=]NAME` entries, and return the service of each domain.

    `servers` are the services that publish an HTTP port. Raises ValueError.
    """
    found: dict[str, str] = {}
    for entry in entries:
        service, _, text = entry.rpartition("=")
        name = _name(text)
        default = servers[0] if len(servers) == 1 else "web"
        service = model.service_name(service) or default
        if not servers:
            raise ValueError(f"{name} needs a service that publishes a port for HTTP")
        if service not in servers:
            raise ValueError(
                f"say which service answers at this domain: write SERVICE={name}, with one of: "
                f"{', '.join(servers)}"
            )
        if found.setdefault(name, service) != service:
            raise ValueError(f"{name} cannot lead to both {found[name]} and {service}")
    if len(found) > DOMAINS_MAX:
        raise ValueError(f"a project can have {DOMAINS_MAX} domains at most")
    return found


def _name(text: str) -> str:
    try:
        # Browsers map a name by UTS 46, and let labels in ASCII pass, such as `r3--cache`.
        labels = idna.uts46_remap(text, std3_rules=False).removesuffix(".").split(".")
        name = ".".join(
            it if it.isascii() else f"xn--{it.encode('punycode').decode()}" for it in labels
        )
    except UnicodeError:
        name = ""
    if not _NAME.fullmatch(name) or name.endswith(".localhost"):
        raise ValueError(
            f"{text!r} is not a public name such as shop.example.com, without a scheme, a port "
            "or a wildcard"
        )
    return name


def secured(project: str, names: Mapping[str, str], certificates: Certificates) -> list[Domain]:
    """Return the domains with their TLS settings. Raises ProjectError if no certificate is
    available for one of them.
    """
    found = [Domain(name, service, certificates(name)) for name, service in names.items()]
    if bare := [each.name for each in found if not each.tls]:
        raise ProjectError(
            f"there is no certificate for {', '.join(bare)}. Have the cluster get certificates "
            "with `podling up --acme-email ADDRESS`, or store your own with `podling kubectl -n "
            f"{project} create secret tls NAME --cert FILE --key FILE`. If another proxy does the "
            "TLS, add --behind-proxy"
        )
    return found


def ingress(project: str, domain: Domain, rule: Object) -> Object:
    made = own(kinds.INGRESS, project, _PREFIX + domain.name, spec={"rules": [rule]})
    if domain.tls:
        made["spec"]["tls"] = [{"hosts": [domain.name], "secretName": domain.tls.secret}]
        made["metadata"]["annotations"] = {REDIRECT: "true"}
        if domain.tls.is_acme:
            made["metadata"]["annotations"][acme.WANTED] = "true"
    return made


def among(objects: Iterable[Object]) -> dict[str, Object]:
    """Return the Ingresses among `objects` that serve a project's domains, by domain."""
    ingresses = (each for each in objects if each["kind"] == "Ingress")
    named = {meta.name(each): each for each in ingresses}
    return {at.removeprefix(_PREFIX): it for at, it in named.items() if at.startswith(_PREFIX)}


def taken(project: str, names: Iterable[str], ingresses: Iterable[Object]) -> Iterator[str]:
    """Yield an error message for each of these domains that another namespace's Ingress already
    has.
    """
    owners = {
        rule.get("host"): meta.namespace(each)
        for each in ingresses
        if meta.namespace(each) != project
        for rule in each["spec"].get("rules") or ()
    }
    for name in filter(owners.__contains__, names):
        yield (
            f"{name} belongs to {owners[name]}, whose Ingress has that host; remove it there "
            "first, or choose another --domain"
        )
