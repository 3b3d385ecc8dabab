"""Assembles the HTTP proxy's table for each port of a Gateway. Pure."""

from collections import defaultdict
from collections.abc import Iterable, Sequence

from cryptography import x509

from podling.proxy.gateway import hostnames, route_rules
from podling.proxy.gateway.gateways import Gateway
from podling.proxy.gateway.listeners import GatewayListener
from podling.proxy.gateway.route_rules import Ranked
from podling.proxy.gateway.translation import Attachment
from podling.proxy.http_core.table import Certificate, Listener, Site

_UNREADABLE = (
    ValueError,
    x509.DuplicateExtension,
    x509.ExtensionNotFound,
    x509.UnsupportedGeneralNameType,
)


def by_port(gateway: Gateway, attachments: Iterable[Attachment]) -> dict[int, Site]:
    """Return the site for each port that has a valid listener."""
    rules: dict[GatewayListener, dict[str, list[Ranked]]] = defaultdict(lambda: defaultdict(list))
    for attachment in attachments:
        for listener, hosts in attachment.listeners.items():
            for host in hosts:
                rules[listener][host] += attachment.routing.rules
    ports: dict[int, list[GatewayListener]] = defaultdict(list)
    for listener in gateway.listeners:
        if listener.is_valid:
            ports[listener.port].append(listener)
    return {
        port: Site(
            listeners=tuple(_listener(one, rules[one]) for one in sharing),
            port=port,
            tls=sharing[0].protocol == "HTTPS",
            certificates=_certificates(sharing),
            client_verification=sharing[0].client_verification,
        )
        for port, sharing in ports.items()
    }


def _listener(listener: GatewayListener, rules: dict[str, list[Ranked]]) -> Listener:
    hosts = {host: route_rules.ordered(ranked) for host, ranked in rules.items()}
    return Listener(hosts, listener.hostname)


def _certificates(sharing: Sequence[GatewayListener]) -> dict[str, Certificate]:
    """Return each listener's first certificate, and its others for the names that they have."""
    found = {one.hostname: one.certificates[0] for one in sharing if one.certificates}
    for listener in (one for one in sharing if len(one.certificates) > 1):
        for certificate in listener.certificates:
            for name in _dns_names(certificate):
                covering = (one for one in sharing if hostnames.covers(one.hostname, name))
                if max(covering, key=_specificity, default=None) is listener:
                    found.setdefault(name, certificate)
    return found


def _specificity(listener: GatewayListener) -> int:
    return len(listener.hostname.removeprefix("*"))


def _dns_names(certificate: Certificate) -> list[str]:
    try:
        extensions = x509.load_pem_x509_certificate(certificate.chain).extensions
        names = extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except _UNREADABLE:
        return []
    return [name.lower() for name in names.get_values_for_type(x509.DNSName)]
