"""The part of the table of settings that concerns the HTTP proxy."""

from dataclasses import dataclass

from podling.cluster.config import allowed_clients
from podling.cluster.config.setting_rows import Restart, Section, setting
from podling.cluster.config.strict_settings import StrictSettings
from podling.kube.objects import names


def _check_secret(key: str) -> None:
    namespace, _, name = key.partition("/")
    if key and (names.dns_label_errors(namespace) or names.dns_subdomain_errors(name)):
        raise ValueError("must name a Secret as NAMESPACE/NAME, such as kube-system/wildcard")


@dataclass(frozen=True, slots=True, kw_only=True)
class ProxySettings(StrictSettings):
    """`cluster.yaml` has only those of these settings that differ from their defaults."""

    trusted_proxy: str = setting(
        "",
        Section.SECURITY,
        "Address range of HTTP proxies in front of Ingresses and Gateways, whose X-Forwarded "
        "headers are believed (default: none).",
        metavar="CIDR",
        repeatable=True,
        check=allowed_clients.parse,
        restarts=Restart.NODES,
        works_in_memory=False,
    )
    ingress_default_certificate: str = setting(
        "",
        Section.NETWORK,
        "TLS Secret for the hosts to which no Ingress gives a certificate (default: none, so their "
        "handshakes fail).",
        metavar="NAMESPACE/NAME",
        check=_check_secret,
        restarts=Restart.REPLICAS_AND_NODES,
    )
    ingress_shared_hosts: bool = setting(
        False,
        Section.NETWORK,
        "Let the Ingresses of every namespace add paths to any host, and so receive its cookies.",
        restarts=Restart.REPLICAS_AND_NODES,
    )
    ingress_external_names: bool = setting(
        False,
        Section.NETWORK,
        "Let Ingresses use Services of type ExternalName, and so expose other namespaces' Services "
        "and servers outside the cluster.",
        restarts=Restart.REPLICAS_AND_NODES,
    )
