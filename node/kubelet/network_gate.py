"""The interface through which a kubelet holds containers back until their traffic is filtered."""

from typing import Protocol

from podling.kube.objects.meta import Object


class NetworkGate(Protocol):
    @property
    def active(self) -> bool:
        """Whether `admit` waits for a pod's address to appear in its status."""

    async def admit(self, pod: Object, address: str) -> None:
        """Wait until a container of the pod may start. Raises TimeoutError, with the reason."""


class OpenGate:
    """The `NetworkGate` of a kubelet whose network needs no waiting."""

    active = False

    async def admit(self, pod: Object, address: str) -> None:
        """Return at once."""
