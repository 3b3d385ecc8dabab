"""The mirrors and insecure registries from which images are pulled. Pure.

    --registry-mirror mirror.example.com                  mirrors docker.io, as in Docker
    --registry-mirror ghcr.io=http://cache:5000/ghcr      mirrors another registry
    --registry-mirror '*=cache:5000'                      mirrors every registry
    --insecure-registry registry.lan:5000                 accepts any certificate, or plain HTTP

Mirrors are tried in order, and then the registry itself.
"""

import ipaddress
import re
from dataclasses import dataclass
from typing import Final, Self
from urllib.parse import urlsplit

from podling.node.images.image_policy import OPEN, ImagePolicy
from podling.node.images.references import DEFAULT_REGISTRY, DOMAIN, Reference

HOSTS: Final = {DEFAULT_REGISTRY: "registry-1.docker.io"}
"""Registries whose API is at a different address than their name."""
ALL: Final = "*"

_MIRROR = re.compile(rf"(?:({DOMAIN}|\*)=)?(?:(https?)://)?({DOMAIN})((?:/[\w.-]+)*)/?")


@dataclass(frozen=True, slots=True)
class Mirror:
    """A registry mirror, which serves the images of another registry."""

    registry: str
    scheme: str
    """The URL scheme; empty picks the default for that host."""
    host: str
    path: str
    """The path prefix of repository names on the mirror."""


@dataclass(frozen=True, slots=True)
class Endpoint:
    """The URL of a repository on one mirror or registry."""

    url: str
    """The base URL, ending with a slash, below which are `manifests` and `blobs`."""
    insecure: bool
    is_mirror: bool


@dataclass(frozen=True, slots=True)
class RegistrySettings:
    """The registry mirrors, the insecure registries and the image policy of a node."""

    mirrors: tuple[Mirror, ...] = ()
    insecure: frozenset[str] = frozenset()
    """The hosts of insecure registries, with their ports if image names have them."""
    policy: ImagePolicy = OPEN

    @classmethod
    def parse(cls, mirrors: str, insecure: str, policy: ImagePolicy = OPEN) -> Self:
        """Parse the comma-separated --registry-mirror and --insecure-registry. Raises
        ValueError.
        """
        hosts = frozenset(filter(None, insecure.split(",")))
        for host in hosts:
            if not re.fullmatch(DOMAIN, host):
                raise ValueError(f'--insecure-registry: "{host}" is not HOST[:PORT]')
        return cls(tuple(map(_mirror, filter(None, mirrors.split(",")))), hosts, policy)

    @property
    def mirrors_all(self) -> bool:
        return any(mirror.registry == ALL for mirror in self.mirrors)

    def endpoints(self, image: Reference) -> list[Endpoint]:
        """Return the endpoints to try for an image: its mirrors in order, then its registry."""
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
