"""How an Ingress asks for certificates by ACME, and how it is told about them. Pure."""

from typing import Final

WANTED: Final = "podling.io/acme"
"""With "true", each entry of `spec.tls` gets a certificate for its hosts in its `secretName`."""
PROBLEM: Final = "podling.io/acme-problem"
"""The annotation with the reason why an Ingress lacks a certificate, or why one is not renewed.

The controller writes it, as sentences that name the host, the cause and the remedy.
"""
NAMESPACE: Final = "kube-system"
SETTINGS: Final = "podling-acme"
"""The ConfigMap in NAMESPACE that exists exactly while ACME is turned on."""
