"""The part of the table of settings that concerns the HTTP proxy."""

from dataclasses import dataclass

from podling.cluster.config import allowed_clients
from podling.cluster.config.setting_rows import Restart, Section, setting
from podling.cluster.config.strict_settings import StrictSettings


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
