"""What the two sides of a lease offer to the code that decides on takeovers."""

from typing import NamedTuple, Protocol

from podling.kube.objects.meta import Object
from podling.kube.objects.volume_lease import Lease


class HeldLeases(Protocol):
    """The leases of this machine's volumes, which are renewed in the background.

    While a volume has a lease that has expired, its containers are killed and none can start. That
    state is on disk, so it outlasts a reboot, and renewals by the grantor need no API server.
    """

    def holds(self, folder: str) -> bool:
        """Return whether the pods of a volume's directory are subject to a lease, valid or not."""
        ...

    async def begin(self, volume: Object, lease: Lease) -> Object:
        """Subject a volume's pods to a lease, and then update the PersistentVolume with it.

        `volume` may have other changes. Raises what the update raises, and then still `holds`.
        """
        ...

    async def end(self, volume: Object) -> Object:
        """Update the PersistentVolume without its lease, and only then let its pods run freely.

        `volume` may have other changes. Raises what the update raises, and then still `holds`.
        """
        ...

    async def surrender(self, folder: str) -> None:
        """Let a lease expire now, and return once the volume's containers have ended.

        It is not renewed again, even after a reboot. Only `end` or `forget` lets containers start.
        """
        ...

    async def forget(self, folder: str) -> None:
        """Drop the lease of a directory that no pod uses, and that is no longer the volume."""
        ...


class Silence(NamedTuple):
    seconds: float
    """The time since the last renewal that this machine granted, or else since its agent began."""
    has_granted: bool
    """Whether it has granted one since its agent began."""


class Grants(Protocol):
    """The renewals that this machine grants. It grants any term that it has not refused."""

    def silence(self, term: str) -> Silence: ...

    async def refuse(self, term: str) -> None:
        """Grant no further renewal of a term. That is durable when this returns."""
        ...
