"""The cloud provider interface, through which controllers list, create and delete machines.

A provider is handed to the controllers by their caller.
`podling.programs.adapters.local_cloud_provider` is the provider of a cluster on one machine.
"""

from collections.abc import Mapping
from typing import Protocol


class CloudProvider(Protocol):
    """Manages the instances that nodes run on. Any exception is logged, and the call is retried."""

    @property
    def name(self) -> str:
        """The scheme of `spec.providerID`."""

    async def instances(self) -> Mapping[str, bool]:
        """Return all instance names, which equal their Node names, with whether the autoscaler made
        each.
        """

    async def create_instance(self) -> str:
        """Start an instance whose node will register itself; returns its name."""

    async def delete_instance(self, name: str) -> None:
        """Delete an instance and everything on it."""
