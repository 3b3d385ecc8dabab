"""The requests below `/podling/v1/projects/NAMESPACE`, with which code is deployed.

    GET  (that path)                              About
    GET  image?name=IMAGE                         KnownImage
    POST images                                   an Offer, answered by a Receipt
    PUT  blobs/DIGEST?size=BYTES&offset=BYTES     a part of a blob that a Receipt has asked for
    DELETE images                                 removes the images that nothing names
    ...  volumes                                  see `operate.uploads.retained_volumes`

A client repeats its offer until nothing is missing. No state lies in a connection, so a cut upload
continues, also at another replica. `kube.objects.project_code` names the rights.
"""

from dataclasses import dataclass, field
from typing import Final

from podling.cluster.platforms import Platform
from podling.kube.objects.project_code import CONTROL
from podling.node.images.descriptors import Descriptor
from podling.node.images.registry_settings import Endpoint

BYTES_MAX: Final = 8 << 30
BLOBS_MAX: Final = 25_000
"""The limits of one image, and of a project's unfinished uploads on one machine."""
MANIFEST_MAX: Final = 4 << 20
SHARE_SECONDS_MAX: Final = 120.0


def path(project: str, *rest: str) -> str:
    return "/".join(("/podling/v1", CONTROL, project, *rest))


@dataclass(frozen=True, slots=True)
class Entrance:
    """The ports of Podling's Ingresses, which are 0 if it serves none."""

    http: int = 0
    """The one at the addresses in an Ingress's status."""
    https: int = 0
    """The one at which a domain answers."""
    is_public: bool = False
    """Whether other hosts can reach them."""
    trusts_proxies: bool = True
    """False if Podling serves the Ingresses, and has no `--trusted-proxy`."""


@dataclass(frozen=True, slots=True)
class About:
    platform: Platform
    time: float
    salt: bytes
    """What viewers of the namespace do not know. It is only the key of an HMAC."""
    machines: dict[str, str]
    """What `Facts.machines` needs."""
    entrance: Entrance
    is_simulated: bool = False
    """Whether the cluster's only nodes are hollow."""
    has_acme: bool = False
    username: str = ""
    replica_machines: int = 0
    """The machines with a replica. A cluster that does not know standbys leaves it out."""


@dataclass(frozen=True, slots=True)
class KnownImage:
    """What a cluster knows about an image without asking a registry."""

    volumes: tuple[str, ...] | None = None
    endpoints: tuple[Endpoint, ...] = ()
    """Where to ask, if the volumes are unknown."""
    is_mapped: bool = False
    stand_in: tuple[str, str] | None = None
    """The directory in which a stand-in keeps its data, and the volume that holds that."""


@dataclass(frozen=True, slots=True)
class Offer:
    name: str
    size: int
    """That of the manifest, whose digest is in the name."""
    seconds: float
    """How long to wait for a copy on another machine."""


@dataclass(frozen=True, slots=True)
class Wanted:
    blob: Descriptor
    offset: int


@dataclass(frozen=True, slots=True)
class Receipt:
    """If it has neither a problem nor missing blobs, the nodes can run the image."""

    missing: list[Wanted] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    problem: str = ""
