"""The authentication flags of `podling apiserver`, and their validation.

The names and meanings are those of kube-apiserver (Kubernetes reference, "kube-apiserver").
"""

from collections.abc import Sequence
from dataclasses import dataclass
from urllib.parse import urlsplit

from podling.cluster.config import flag_values
from podling.cluster.config.flag_values import SettingsError
from podling.cluster.config.user_flags import OidcFlags, check_https

ISSUER = "https://kubernetes.default.svc.cluster.local"
EXPIRATION_MIN, EXPIRATION_MAX = 3600, 1 << 32
"""The allowed range of --service-account-max-token-expiration, in seconds."""


@dataclass(frozen=True, slots=True)
class AuthenticationFlags(OidcFlags):
    """The command-line flags about authentication."""

    anonymous_auth: bool = True
    token_auth_file: str = ""
    enable_bootstrap_token_auth: bool = False
    api_audiences: str = ""
    service_account_issuer: Sequence[str] = (ISSUER,)
    service_account_signing_key_file: str = ""
    service_account_key_file: Sequence[str] = ()
    service_account_jwks_uri: str = ""
    service_account_max_token_expiration: str = "0s"
    service_account_extend_token_expiration: bool = True

    @property
    def max_expiration(self) -> int:
        flag = "service-account-max-token-expiration"
        return round(flag_values.duration(flag, self.service_account_max_token_expiration))

    def check(self) -> None:
        """Validate the flags. Raises SettingsError."""
        if not self.service_account_issuer:
            raise SettingsError("--service-account-issuer: there must be at least one")
        for issuer in self.service_account_issuer:
            if not issuer or (":" in issuer and not urlsplit(issuer).scheme):
                raise SettingsError(f'--service-account-issuer: "{issuer}" is not a URL')
        if self.service_account_jwks_uri:
            check_https("service-account-jwks-uri", self.service_account_jwks_uri)
        if self.max_expiration and not EXPIRATION_MIN <= self.max_expiration <= EXPIRATION_MAX:
            raise SettingsError(
                "--service-account-max-token-expiration: must be between 1 hour and 2^32 seconds"
            )
        self.oidc()
