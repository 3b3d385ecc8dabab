"""How an Ingress asks for certificates by ACME, and how it is told about them. Pure."""

import hashlib
from typing import Final, NamedTuple, Self

from podling.kube.objects.meta import Object

WANTED: Final = "podling.io/acme"
"""With "true", each entry of `spec.tls` gets a certificate for its hosts in its `secretName`."""
PROBLEM: Final = "podling.io/acme-problem"
"""The annotation with the reason why an Ingress lacks a certificate, or why one is not renewed.

The controller writes it, as sentences that name the host, the cause and the remedy. Each problem
has two lines: its cause, and then its remedy.
"""
ACCOUNT: Final = "podling.io/acme-account"
"""The annotation with the thumbprint by which nodes answer challenges. The controller writes it."""
NAMESPACE: Final = "kube-system"
SETTINGS: Final = "podling-acme"
"""The ConfigMap in NAMESPACE that exists exactly while ACME is turned on."""
SETTINGS_KEY: Final = f"{NAMESPACE}/{SETTINGS}"
LETS_ENCRYPT: Final = "https://acme-v02.api.letsencrypt.org/directory"


class Settings(NamedTuple):
    """The data of the ConfigMap SETTINGS."""

    email: str
    server: str = LETS_ENCRYPT
    authorities: str = ""
    """Further certificates, in PEM, by which the server's own is verified."""
    given_at: str = ""
    """When `podling up` last stored them. Giving the same settings again ends a pause too."""

    @property
    def digest(self) -> str:
        return hashlib.sha256("\n".join(self).encode()).hexdigest()[:32]

    @classmethod
    def of(cls, config_map: Object) -> Self:
        data = config_map.get("data") or {}
        return cls(*(data.get(name, "") for name in cls._fields))
