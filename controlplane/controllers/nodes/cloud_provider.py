"""What a cluster needs of the place where its nodes run (upstream: the cloud provider interface).

A provider is handed to the controllers by their caller.
`podling.programs.adapters.local_cloud_provider` is the provider of a cluster on one machine.
"""

from collections.abc import Mapping
from typing import Protocol


class CloudProvider(Protocol):
    """Whatever it raises is logged, and the call made again later."""

    @property
    def name(self) -> str:
        """The scheme of `spec.providerID`."""

    async def instances(self) -> Mapping[str, bool]:
        """The names of all instances, each the name of its Node; True: made by the autoscaler."""

    async def create_instance(self) -> str:
        """Start an instance whose node will register itself; returns its name."""

    async def delete_instance(self, name: str) -> None:
        """End an instance with everything on it."""
