"""Where a registry's images are asked for, and how. Pure.

    --registry-mirror mirror.example.com                  of docker.io, as in Docker
    --registry-mirror ghcr.io=http://cache:5000/ghcr      of another registry; with scheme and path
    --registry-mirror '*=cache:5000'                      of every registry
    --insecure-registry registry.lan:5000                 any certificate will do, or plain HTTP

Mirrors are asked in their order, and then the registry itself.
"""

import ipaddress
import re
from dataclasses import dataclass
from typing import Final, Self
from urllib.parse import urlsplit

from podling.node.images.references import DEFAULT_REGISTRY, DOMAIN, Reference

HOSTS: Final = {DEFAULT_REGISTRY: "registry-1.docker.io"}
"""Registries that live at another address than their name."""
ALL: Final = "*"

_MIRROR = re.compile(rf"(?:({DOMAIN}|\*)=)?(?:(https?)://)?({DOMAIN})((?:/[\w.-]+)*)/?")


@dataclass(frozen=True, slots=True)
class Mirror:
    """A registry that has the images of another."""

    registry: str
    scheme: str
    """Empty: as for any registry at that host."""
    host: str
    path: str
    """Comes before the names of repositories."""


@dataclass(frozen=True, slots=True)
class Endpoint:
    """One place that may have a repository."""

    url: str
    """Ends with a slash, after which come `manifests` and `blobs`."""
    insecure: bool
    is_mirror: bool


@dataclass(frozen=True, slots=True)
class RegistrySettings:
    """Those of a node."""

    mirrors: tuple[Mirror, ...] = ()
    insecure: frozenset[str] = frozenset()
    """Hosts, with their ports if image names have them."""

    @classmethod
    def parse(cls, mirrors: str, insecure: str) -> Self:
        """From the values of the two flags, each with commas between them. Raises ValueError."""
        hosts = frozenset(filter(None, insecure.split(",")))
        for host in hosts:
            if not re.fullmatch(DOMAIN, host):
                raise ValueError(f'--insecure-registry: "{host}" is not HOST[:PORT]')
        return cls(tuple(map(_mirror, filter(None, mirrors.split(",")))), hosts)

    @property
    def mirrors_all(self) -> bool:
        return any(mirror.registry == ALL for mirror in self.mirrors)

    def endpoints(self, image: Reference) -> list[Endpoint]:
        """Where to ask, in this order."""
        own = Mirror(image.registry, "", HOSTS.get(image.registry, image.registry), "")
        return [
            Endpoint(
                f"{each.scheme or ('http' if is_local(each.host) else 'https')}://{each.host}"
                f"/v2{each.path}/{image.repository}/",
                insecure=each.host in self.insecure,
                is_mirror=each is not own,
            )
            for each in (*self.mirrors, own)
            if each.registry in (ALL, image.registry)
        ]


def is_local(host: str) -> bool:
    """Whether `host`, with or without port, is this machine: there, engines speak plain HTTP."""
    try:
        name = urlsplit(f"//{host}").hostname or ""
        return name == "localhost" or ipaddress.ip_address(name).is_loopback
    except ValueError:
        return False


def _mirror(text: str) -> Mirror:
    match = _MIRROR.fullmatch(text)
    if match is None:
        raise ValueError(f'--registry-mirror: "{text}" is not [REGISTRY=][SCHEME://]HOST[/PATH]')
    return Mirror(match[1] or DEFAULT_REGISTRY, match[2] or "", match[3], match[4])
