"""Plans a key rotation so that every replica can read every Secret after every step. No I/O.

Two rules hold throughout: a replica writes with a provider only once all replicas have it, and a
provider is removed only after all Secrets were rewritten. A rotation that was interrupted is
therefore harmless, and the next one starts from whatever the replicas have.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from podling.cluster.errors import LauncherError
from podling.controlplane.apiserver.encryption import configuration
from podling.controlplane.apiserver.encryption.configuration import PLAIN, Provider

Providers = tuple[Provider, ...]


@dataclass(frozen=True, slots=True)
class Rotation:
    """The providers of Secrets in each of the three steps. The first one of a list writes."""

    reading: Mapping[str, Providers]
    """For each machine: it writes as before, and reads with all providers."""
    writing: Providers
    final: Providers
    """For after the rewrite. The former writers stay for a write that was still on its way."""


def rotation(current: Mapping[str, Providers], new: Provider) -> Rotation:
    known = [provider for providers in current.values() for provider in providers]
    return Rotation(
        reading={name: _unique(own[0], *known, new) for name, own in current.items()},
        writing=_unique(new, *known),
        final=_unique(new, *(own[0] for own in current.values())),
    )


def providers_of(text: str, where: str) -> Providers:
    """Return the providers in a file, or in its absence. Raises LauncherError."""
    try:
        entries = configuration.parse(text).resources if text else ()
    except ValueError as error:
        raise LauncherError(f"pki/encryption.yaml on {where}: {error}") from None
    if any(entry.resources != ("secrets",) for entry in entries):
        raise LauncherError(
            f"pki/encryption.yaml on {where} covers more than Secrets, which this command does "
            "not rewrite: edit the file on each replica's machine, where it takes effect at once"
        )
    return tuple(provider for entry in entries for provider in entry.providers) or (PLAIN,)


def _unique(*providers: Provider) -> Providers:
    return tuple(dict.fromkeys(providers))
