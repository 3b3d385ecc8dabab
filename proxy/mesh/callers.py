"""The identities of callers, and the rules for who may call a Service. Pure."""

import re
from typing import NamedTuple

from podling.proxy.ingress.annotation_values import listed

OUTSIDE = "podling:outside"
"""The identity of every caller that is not a pod with an address and a ServiceAccount."""
INGRESS = "podling:ingress"
"""The identity of the built-in Ingress and Gateway proxy."""
EVERYONE = "*"
TRUST_DOMAIN = "spiffe://cluster.local"

_NAME = r"[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?"
_ENTRY = re.compile(rf"(?:({_NAME})/)?({_NAME}|\*)|\*/\*")
_SPIFFE = re.compile(rf"{re.escape(TRUST_DOMAIN)}/ns/({_NAME})/sa/({_NAME})")


def identity(namespace: str, service_account: str) -> str:
    return f"{namespace}/{service_account}" if service_account else OUTSIDE


def spiffe_name(caller: str, node: str) -> str:
    """Return the name in a caller's certificate. A node speaks for outside callers as itself."""
    if caller == OUTSIDE:
        return f"{TRUST_DOMAIN}/node/{node}"
    namespace, _, account = caller.partition("/")
    return f"{TRUST_DOMAIN}/ns/{namespace}/sa/{account}"


def from_spiffe(name: str, node: str) -> str | None:
    """Return the identity for which `node` speaks with this name; None if it is malformed."""
    if found := _SPIFFE.fullmatch(name):
        return identity(found[1], found[2])
    return OUTSIDE if name == spiffe_name(OUTSIDE, node) else None


class AllowedCallers(NamedTuple):
    """The callers of a Service. Without entries, it allows nobody."""

    entries: frozenset[str] = frozenset()

    def allows(self, caller: str) -> bool:
        namespace, slash, _ = caller.partition("/")
        entries = self.entries
        return caller in entries or (
            bool(slash) and (f"{namespace}/*" in entries or "*/*" in entries)
        )


def parse(text: str, namespace: str) -> AllowedCallers | None:
    """Read the callers of a Service in `namespace`; None allows everyone. Raises ValueError."""
    if text == EVERYONE:
        return None
    entries = set()
    for entry in listed(text):
        if entry not in (OUTSIDE, INGRESS) and (entry == EVERYONE or not _ENTRY.fullmatch(entry)):
            forms = f"NAME, NAMESPACE/NAME, NAMESPACE/*, */*, {INGRESS} or {OUTSIDE}"
            raise ValueError(f"{entry!r} is not {forms}")
        entries.add(entry if "/" in entry or ":" in entry else identity(namespace, entry))
    return AllowedCallers(frozenset(entries))
