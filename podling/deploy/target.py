"""The one interface through which a project's commands reach a cluster."""

from collections.abc import Collection, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from typing import Protocol

from podling.deploy.model import Project
from podling.deploy.packing.packing import Destination
from podling.diagnosis.findings import Diagnosis
from podling.kube.client.client import Client


class Target(Protocol):
    """A cluster to deploy to, with everything that a deploy needs to ask it or send it.

    Methods raise ProjectError, LauncherError and OSError.
    """

    @property
    def description(self) -> str:
        """The cluster's name in messages, such as `the cluster in /home/me/.podling`."""

    def command(self, group: str, verb: str, *words: str) -> str:
        """Return a command such as `podling project run`, so that it reaches this cluster."""

    @property
    def namespace(self) -> str:
        """The default namespace of the kubeconfig's context."""

    @property
    def private_paths(self) -> Sequence[str]:
        """The local paths that must never be packed, such as the kubeconfig."""

    def connect(self) -> AbstractAsyncContextManager[Client]:
        """Yield an API client. ApiError and TransportError in the block are raised as
        LauncherError.
        """

    def volumes_of(self, image: str) -> Collection[str] | None:
        """Return the paths that an image declares as volumes, or None if they cannot be known."""

    def destination(self) -> AbstractContextManager[Destination]:
        """Yield the local image store to pack into. Its blobs are not removed until
        the block ends.
        """

    def upload(self, to: Destination, images: Sequence[str], seconds: float) -> None:
        """Upload images from the local store `to`, and wait up to `seconds` for the cluster's other
        machines to get them.
        """

    def username(self) -> str:
        """Return the name by which the cluster knows this client."""

    def has_acme(self) -> bool:
        """Return whether the cluster orders certificates."""

    def replica_machines(self) -> int:
        """Return the number of machines with a replica, or 0 if their release has no standbys."""

    def trusts_proxies(self) -> bool:
        """Return whether the cluster's Ingress accepts `X-Forwarded-*` headers from a proxy in
        front of it.
        """

    def salt(self) -> bytes:
        """Return the project's secret HMAC key, with which its Secrets are named after their
        content.
        """

    def now(self) -> float:
        """Return the cluster's time."""

    def machines(self) -> Mapping[str, str]:
        """Return the machine of each node, by the node's name, for the diagnosis."""

    def aimed(self, diagnosis: Diagnosis) -> Diagnosis:
        """Return the diagnosis with its suggested commands changed so that they act on this
        cluster.
        """

    def is_stand_in(self, image: str, image_id: str) -> bool:
        """Return whether a container runs a program of the node that Podling has substituted for
        its image by default, without a `podling image map` entry from the user.
        """

    async def addresses(self, client: Client, project: Project) -> list[str]:
        """Return lines for the user that list the URLs of the deployed project's services."""
