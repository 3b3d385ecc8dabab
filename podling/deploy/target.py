"""The one interface through which a project's commands reach a cluster."""

from collections.abc import Collection, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from typing import Protocol

from podling.deploy.model import Project
from podling.deploy.packing.packing import Destination
from podling.diagnosis.findings import Diagnosis
from podling.kube.client.client import Client


class Target(Protocol):
    """Methods raise ProjectError, LauncherError and OSError."""

    @property
    def description(self) -> str:
        """Such as `the cluster in /home/me/.podling`."""

    @property
    def namespace(self) -> str:
        """That of the kubeconfig's context."""

    @property
    def private_paths(self) -> Sequence[str]:
        """These must not be packed."""

    def connect(self) -> AbstractAsyncContextManager[Client]:
        """Yield a client. The errors of its requests leave the block as LauncherError."""

    def volumes_of(self, image: str) -> Collection[str] | None:
        """Return the paths that an image declares as volumes, or None if they cannot be known."""

    def destination(self) -> AbstractContextManager[Destination]:
        """Yield a store whose blobs stay until the block is left."""

    def upload(self, to: Destination, images: Sequence[str], seconds: float) -> None:
        """Make images available to all nodes. `seconds` is that of an `Offer`."""

    def username(self) -> str:
        """Return the name by which the cluster knows this client."""

    def has_acme(self) -> bool:
        """Return whether the cluster orders certificates."""

    def trusts_proxies(self) -> bool:
        """Return False if the cluster's Ingress believes no proxy in front of it."""

    def salt(self) -> bytes:
        """Return what viewers of the namespace do not know. It is only the key of an HMAC."""

    def now(self) -> float:
        """Return the cluster's time."""

    def machines(self) -> Mapping[str, str]:
        """Return what `Facts.machines` needs."""

    def aimed(self, diagnosis: Diagnosis) -> Diagnosis:
        """Return the diagnosis with remedies whose commands reach this cluster."""

    def is_stand_in(self, image: str, image_id: str) -> bool:
        """Return whether a container with this status runs a program that nobody has mapped."""

    async def addresses(self, client: Client, project: Project) -> list[str]:
        """Return lines that say where the deployed project is reached."""
