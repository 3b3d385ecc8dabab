"""The public names of a project's services, and the Ingresses that serve them. Pure.

Each name has an Ingress of its own, because a host belongs to the oldest Ingress that names it. So
a name that is added later takes nothing from another namespace.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final

import idna

from podling.deploy import model
from podling.deploy.model import Domain, ProjectError, Tls
from podling.deploy.own_objects import own, present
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
"""No service's name has a dot."""
_NAME: Final = re.compile(
    r"(?=.{1,240}\Z)([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?\.)+[a-z][-a-z0-9]{0,61}[a-z0-9]"
)

Certificates = Callable[[str], Tls | None]
"""Returns how a name gets its certificate, if it can have one."""


def by_acme(name: str) -> Tls:
    return Tls(f"tls-{name}", is_acme=True)


def parsed(entries: Iterable[str], servers: Sequence[str]) -> dict[str, str]:
    """Return the service of each `[SERVICE=]NAME`. `servers` speak HTTP. Raises ValueError."""
    found: dict[str, str] = {}
    for entry in entries:
        service, _, text = entry.rpartition("=")
        name = _name(text)
        service = model.service_name(service) or (
            "web" if "web" in servers or len(servers) != 1 else servers[0]
        )
        if not servers:
            raise ValueError(f"{name} needs a service that publishes a port for HTTP")
        if service not in servers:
            raise ValueError(f"write SERVICE={name}, with one of: {', '.join(servers)}")
        if found.setdefault(name, service) != service:
            raise ValueError(f"{name} cannot lead to both {found[name]} and {service}")
    if len(found) > DOMAINS_MAX:
        raise ValueError(f"a project can have {DOMAINS_MAX} domains")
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
    """Raises ProjectError for names that would be served without TLS."""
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
        notes = {REDIRECT: "true", acme.WANTED: "true" * domain.tls.is_acme}
        made["metadata"]["annotations"] = present(**notes)
    return made


def among(objects: Iterable[Object]) -> dict[str, Object]:
    """Return the Ingresses of domains, by their hosts."""
    ingresses = (each for each in objects if each["kind"] == "Ingress")
    named = {meta.name(each): each for each in ingresses}
    return {at.removeprefix(_PREFIX): it for at, it in named.items() if at.startswith(_PREFIX)}


def taken(project: str, names: Iterable[str], ingresses: Iterable[Object]) -> Iterator[str]:
    """Yield a sentence for each name that an Ingress of another namespace has."""
    owners = {
        rule.get("host"): meta.namespace(each)
        for each in ingresses
        if meta.namespace(each) != project
        for rule in each["spec"].get("rules") or ()
    }
    for name in filter(owners.__contains__, names):
        yield f"{name} belongs to {owners[name]}; remove it there first, or choose another --domain"
