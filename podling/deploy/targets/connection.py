"""The interface that hides whether a deploy goes to a local cluster or to a remote one."""

from collections.abc import Sequence
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, NamedTuple, Protocol

from podling.cluster.platforms import Platform
from podling.diagnosis.findings import Diagnosis
from podling.kube.client.client import Client
from podling.kube.client.kubeconfig import Kubeconfig
from podling.kube.client.transport import TransportError
from podling.kube.objects.errors import ApiError

if TYPE_CHECKING:
    from podling.deploy.packing.packing import Destination


class LocalSite(NamedTuple):
    """An HTTP service that is served at a `*.localhost` host name."""

    host: str
    project: str
    service: str
    port: int


class Connection(Protocol):
    """The credentials for a cluster, and the behavior that depends on whether it is local or
    remote.

    Methods raise LauncherError and OSError.
    """

    @property
    def description(self) -> str:
        """The cluster's name in messages, such as `the cluster in /home/me/.podling`."""

    def command(self, group: str, verb: str, *words: str) -> str:
        """Return a command such as `podling project run`, so that it reaches this cluster."""

    @property
    def config(self) -> Kubeconfig: ...

    @property
    def credential_files(self) -> Sequence[str]:
        """The local files with this connection's credentials, which are never packed."""

    async def check(self, client: Client) -> None:
        """Raise LauncherError if the API server is not Podling's."""

    def explain(self, error: ApiError | TransportError, project: str) -> str: ...

    def destination(self, project: str, platform: Platform) -> AbstractContextManager[Destination]:
        """Yield the local image store to pack into. Its blobs are not removed until
        the block ends.
        """

    def uploaded(self, to: Destination, images: Sequence[str]) -> None:
        """After an upload, remove the local blobs that are not part of these images."""

    def aimed(self, diagnosis: Diagnosis) -> Diagnosis: ...

    def from_shell(self, address: str, port: int, protocol: str) -> tuple[str, int] | None:
        """Return the address and port at which this machine reaches a Service's port, or None if it
        cannot.
        """

    def site(self, site: LocalSite) -> str:
        """Return the URL of a service with a `*.localhost` name, and any command needed to reach
        it.
        """

    @property
    def where(self) -> str:
        """The words to print after a `localhost` URL to say which machine is meant, or "" for this
        one.
        """
