"""The part of the table of settings that concerns the key of ServiceAccount tokens."""

from dataclasses import dataclass

from podling.cluster.config.proxy_settings import ProxySettings
from podling.cluster.config.setting_rows import Section, one_of, setting

ALGORITHMS = "ES256", "RS256"


@dataclass(frozen=True, slots=True, kw_only=True)
class TokenSettings(ProxySettings):
    """`cluster.yaml` has only those of these settings that differ from their defaults."""

    service_account_algorithm: str = setting(
        "ES256",
        Section.USERS,
        "Algorithm with which a new cluster signs ServiceAccount tokens. Some services outside the "
        "cluster accept only RS256.",
        choices=ALGORITHMS,
        check=one_of(ALGORITHMS),
    )
