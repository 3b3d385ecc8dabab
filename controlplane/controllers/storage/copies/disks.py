"""The orders that the controller of volumes gives to machines, and their answers, sent as JSON.

An order may arrive late, twice, or from a leader that has been replaced. So each order says what it
expects to find, and changes nothing if it finds something else. Its changes are durable when it
returns.
"""

from collections.abc import Sequence
from typing import Protocol

import msgspec

from podling.controlplane.controllers.storage.copies.needs import Fitness, Needs
from podling.kube.objects.volume_state import Directory, Mark, Version


class Replica(msgspec.Struct, frozen=True):
    """Identifies the copy of a volume that a machine stores. It has at most one for each volume."""

    cluster: int
    identity: str
    version: Version


class Owned(msgspec.Struct, frozen=True):
    """The state of a volume's directory on a machine, and whether a pod uses it."""

    directory: Directory
    is_used: bool = False
    """Whether a pod has mounted the directory, and runs or could restart without the API server."""


class Disk(msgspec.Struct, frozen=True):
    """A machine's report on the volume directories and the copies that it stores."""

    node_runs: bool = True
    """Whether the machine's node process is running."""
    free: int = 0
    """The free bytes that copies may still use."""
    owned: dict[str, Owned] = {}
    """The machine's volume directories, by their paths as `own_volumes.folder` gives them."""
    copies: dict[str, Replica] = {}
    """The copies that the machine stores, by the names of their PersistentVolumes."""
    aside: tuple[str, ...] = ()
    """The absolute paths of the directories that were set aside, and are still there."""
    moments: dict[str, float] = {}
    """For each copy, the Unix time of the last order that changed it."""


class Source(msgspec.Struct, frozen=True):
    """A volume to copy."""

    folder: str
    identity: str
    version: Version
    """The volume's recorded version. Its directory must have this epoch, and no lower serial."""
    closed: int = 0
    """For the last copy before a move or shutdown, the generation to mark as closed;
    otherwise 0.
    """


class Order(msgspec.Struct, frozen=True):
    """The order to copy some volumes at one point in time. All copies are updated, or none."""

    cluster: int
    owner: str
    holder: str
    sources: tuple[Source, ...]
    pause: float
    """The most seconds for which the volumes' pods may be paused."""
    began: float = 0.0
    """The Unix time at which the controller gave the order."""


class Copied(msgspec.Struct, frozen=True):
    """The result of an order to copy volumes."""

    versions: dict[str, Version]
    """The version of each copy, by the volume's directory. An unchanged one keeps its version."""
    sizes: dict[str, int]
    delay: float
    """A lower bound of the seconds between the order and the point in time that was copied.

    Reporting the copy's age instead would make it look newer than it is, by the unknown time that
    the answer takes.
    """


class Arrival(msgspec.Struct, frozen=True):
    """The order to turn a machine's copy of a volume into the volume's directory."""

    folder: str
    """The volume's new directory. Unrelated files that are already there are set aside."""
    identity: str
    version: Version
    """The oldest version that the copy may have. The new directory gets the next epoch."""


class DiskError(OSError):
    """A machine did not answer, or refused. The message is for users, and names the machine."""


class HolderError(DiskError):
    """The machine that was to receive a copy failed, so another machine may succeed."""


class InUse(DiskError):
    """A pod still uses a volume, and the order needs a volume that no pod uses."""


class Disks(Protocol):
    """Gives orders about volumes to the machines, which are named by their nodes.

    The coroutines raise DiskError.
    """

    def members(self) -> Sequence[str]:
        """Return the nodes of the cluster's machines, whether they are up or not."""
        ...

    async def look(self, node: str, folders: Sequence[str] | None = None) -> Disk:
        """Report on a machine's volume directories and copies: the named ones, or all.

        This fails within seconds if the machine does not answer.
        """
        ...

    async def examine(self, node: str, needs: Needs) -> Fitness:
        """Report which of the pods' images and paths a machine lacks. Pulls may take minutes."""
        ...

    async def adopt(self, node: str, folder: str, identity: str) -> None:
        """Mark a directory as holding the volume with this identity, unless it is marked so."""
        ...

    async def copy(self, order: Order) -> Copied:
        """Copy volumes to another machine. This fails within a minute once either
        stops answering.
        """
        ...

    async def arrive(self, node: str, arrival: Arrival) -> Version:
        """Turn a copy into the volume's directory, and return its version. This is idempotent."""
        ...

    async def drop_copy(self, node: str, name: str, replica: Replica, *, sets_aside: bool) -> None:
        """Delete a copy, or set its files aside, unless it has changed since it was `replica`."""
        ...

    async def drop_directory(self, node: str, folder: str, mark: Mark, *, sets_aside: bool) -> None:
        """Delete a volume's directory, or set it aside, unless its mark has changed or a pod uses
        it.
        """
        ...
