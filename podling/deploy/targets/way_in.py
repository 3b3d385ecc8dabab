"""What a project's commands know about a cluster before they have asked its API."""

from collections.abc import Sequence
from contextlib import AbstractContextManager
from typing import NamedTuple, Protocol

from podling.cluster.platforms import Platform
from podling.deploy.packing.packing import Destination
from podling.diagnosis.findings import Diagnosis
from podling.kube.client.client import Client
from podling.kube.client.kubeconfig import Kubeconfig
from podling.kube.client.transport import TransportError
from podling.kube.objects.errors import ApiError


class LocalSite(NamedTuple):
    """A service that has a name below `localhost`, and its port for HTTP."""

    host: str
    project: str
    service: str
    port: int


class WayIn(Protocol):
    """Methods raise LauncherError and OSError."""

    @property
    def description(self) -> str:
        """Such as `the cluster in /home/me/.podling`."""

    @property
    def config(self) -> Kubeconfig: ...

    @property
    def credential_files(self) -> Sequence[str]:
        """These are never packed, even if they lie in the project."""

    async def check(self, client: Client) -> None:
        """Raise unless Podling is on the other side."""

    def explain(self, error: ApiError | TransportError, project: str) -> str: ...

    def destination(self, project: str, platform: Platform) -> AbstractContextManager[Destination]:
        """Yield a store whose blobs stay until the block is left."""

    def uploaded(self, to: Destination, images: Sequence[str]) -> None:
        """Free what the next deploy of these images will not need."""

    def aimed(self, diagnosis: Diagnosis) -> Diagnosis: ...

    def from_shell(self, address: str, port: int, protocol: str) -> tuple[str, int] | None:
        """Return where this process reaches a port of a Service, or None from another machine."""

    def site(self, site: LocalSite) -> str:
        """Say how the user of this machine reaches a service at its name below `localhost`."""

    @property
    def where(self) -> str:
        """What to add to an address at localhost, if that is not this machine's."""
