"""What the controller asks of the machines' disks, and their answers. These also travel as JSON.

Any order may arrive late, twice, or from a leader that has been replaced. So each says what it
expects to find, and changes nothing if it finds something else. What it did is on disk on return.
"""

from collections.abc import Sequence
from typing import Protocol

import msgspec

from podling.controlplane.controllers.storage.copies.needs import Fitness, Needs
from podling.kube.objects.volume_placement import Directory, Mark, Version


class Held(msgspec.Struct, frozen=True):
    """A whole copy of a volume. A machine has at most one for each PersistentVolume."""

    cluster: int
    identity: str
    version: Version


class Owned(msgspec.Struct, frozen=True):
    """A volume's directory, which has a mark or was asked about."""

    directory: Directory
    is_used: bool = False
    """Whether a pod has it, and runs or could start a container without asking the API."""


class Disk(msgspec.Struct, frozen=True):
    """What a machine has of the cluster's local volumes."""

    node_runs: bool = True
    """Whether its node process runs."""
    free: int = 0
    """The bytes that it can still take."""
    owned: dict[str, Owned] = {}
    """By directory, as `own_volumes.folder` names it."""
    copies: dict[str, Held] = {}
    """By the last part of the volume's directory, which a move does not change."""
    aside: tuple[str, ...] = ()
    """The absolute paths of the directories that were set aside, and are still there."""
    moments: dict[str, float] = {}
    """For each copy, `Order.began` of the last order that has changed it."""


class Source(msgspec.Struct, frozen=True):
    """A volume to copy."""

    folder: str
    identity: str
    version: Version
    """That of the record. The mark must have this epoch, and at least this serial number."""
    closed: int = 0
    """For a complete copy, the turn to write into the mark before checking that no pod has it."""


class Order(msgspec.Struct, frozen=True):
    """One moment of some volumes, which replaces the copies of all of them or of none."""

    cluster: int
    owner: str
    holder: str
    sources: tuple[Source, ...]
    pause: float
    """The longest pause of their pods, in seconds."""
    began: float = 0.0
    """When it was given, in Unix time."""


class Copied(msgspec.Struct, frozen=True):
    versions: dict[str, Version]
    """By directory. A volume that the holder has unchanged keeps its version."""
    sizes: dict[str, int]
    delay: float
    """The least seconds from the order to the copy's moment.

    An age would make the copy look newer than it is, by the unknown time that the answer takes.
    """


class Arrival(msgspec.Struct, frozen=True):
    """The order to make a volume's directory from the copy, which is then no longer one."""

    folder: str
    """The new directory. Anything that is there, and is not this order's result, is set aside."""
    identity: str
    version: Version
    """The copy must have this epoch and at least this serial number. The mark gets the copy's
    serial number and the next epoch.
    """


class DiskError(OSError):
    """A machine did not answer, or refused. The message is for users, and names the machine."""


class HolderError(DiskError):
    """The fault is the holder's, so another machine may do better."""


class InUse(DiskError):
    """A pod still has a volume of which a complete copy was ordered."""


class Disks(Protocol):
    """The machines, by the names of their nodes. The coroutines raise DiskError."""

    def members(self) -> Sequence[str]:
        """Return the nodes of the cluster's machines, whether they are up or not."""
        ...

    async def look(self, node: str, folders: Sequence[str] | None = None) -> Disk:
        """Report on these directories and their copies, or on all. This fails within seconds."""
        ...

    async def examine(self, node: str, needs: Needs) -> Fitness:
        """Report on what pods need. This pulls their images, so it may take minutes."""
        ...

    async def adopt(self, node: str, folder: str, identity: str) -> None:
        """Give a directory the first mark of an identity, unless its mark has that identity."""
        ...

    async def copy(self, order: Order) -> Copied:
        """This takes any time, but fails within a minute once a machine is silent."""
        ...

    async def arrive(self, node: str, arrival: Arrival) -> Version:
        """Carry out the order, unless that was done before, and return the new mark's version."""
        ...

    async def drop_copy(self, node: str, name: str, held: Held, *, keeps: bool) -> None:
        """Remove a copy if it is still `held`. With `keeps`, its files are set aside."""
        ...

    async def drop_directory(self, node: str, folder: str, mark: Mark, *, keeps: bool) -> None:
        """Remove a directory and then its mark, if that is still `mark` and no pod has it.

        With `keeps`, the directory is set aside.
        """
        ...
