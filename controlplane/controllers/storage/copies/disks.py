"""The JSON requests that the volume controller sends to machines, and their responses.

A request may arrive late, twice, or from a leader that has been replaced. So each request says what
it expects to find on the disk, and changes nothing if it finds something else. Its changes are
durable by the time that it is answered.
"""

from collections.abc import Sequence
from typing import Protocol

import msgspec

from podling.controlplane.controllers.storage.copies.needs import Fitness, Needs
from podling.kube.objects.volume_state import Directory, Mark, Version


class Replica(msgspec.Struct, frozen=True):
    """Identifies a stored copy of a volume by its cluster, the ID of its data, and its version.

    A machine stores at most one copy of each volume.
    """

    cluster: int
    identity: str
    version: Version


class Owned(msgspec.Struct, frozen=True):
    """The state of a volume's directory on a machine, and whether a pod uses it."""

    directory: Directory
    is_used: bool = False
    """Whether a pod has mounted the directory, and either is running or could be restarted by its
    kubelet without the API server.
    """


class Source(msgspec.Struct, frozen=True):
    """One of the volumes in a request to copy: its directory, and the data that it is expected to
    hold.
    """

    folder: str
    identity: str
    version: Version
    """The version that the PersistentVolume's annotation gives for the volume.

    The copy is refused if the directory has another epoch or a lower serial number.
    """
    closed: int = 0
    """The volume's `VolumeRecord.generation` if this is the last copy before a move or shutdown, or
    else 0.

    The machine stores it as `Mark.closed`, which keeps new pods from mounting the volume.
    """


class Order(msgspec.Struct, frozen=True):
    """A request to copy some volumes to another machine, all as of one point in time.

    Either all of their copies are updated, or none is.
    """

    cluster: int
    owner: str
    holder: str
    sources: tuple[Source, ...]
    pause: float
    """The longest time, in seconds, for which the volumes' pods may be paused to get a consistent
    copy.
    """
    began: float = 0.0
    """The Unix time at which the controller requested the copy."""
    interval: float = 0.0
    """If this is not 0, the copies *follow* the volumes: after the answer, the owner sends further
    changes at this interval in seconds, without being asked.

    That ends at any failure, and at any other request that changes one of the volumes' directories
    or copies.
    """
    is_optional: bool = False
    """Whether the copy only shortens a move's outage. It then never pauses pods, and fails soon if
    the volumes do not stop changing. What it has sent is not sent again.
    """


class Disk(msgspec.Struct, frozen=True):
    """A machine's report on the volume directories and the copies that it stores."""

    node_runs: bool = True
    """Whether the machine's node process is running."""
    free: int = 0
    """The bytes of free disk space that are available for copies of volumes."""
    owned: dict[str, Owned] = {}
    """The state of each volume directory on the machine, by its relative path DRIVER/NODE/NAME."""
    copies: dict[str, Replica] = {}
    """The copies that the machine stores, by the names of their PersistentVolumes."""
    aside: tuple[str, ...] = ()
    """The absolute paths of obsolete volume data that was moved to the `set-aside` directory
    instead of being deleted, and that the user has not removed yet.
    """
    moments: dict[str, float] = {}
    """For each stored copy, the Unix time at which its latest update was requested."""
    ages: dict[str, float] = {}
    """For each stored copy, the seconds since it was last known to equal its volume.

    A machine of the previous release does not report this.
    """
    sizes: dict[str, int] = {}
    """The bytes in each volume directory that the machine has read for a copy since its agent
    started, even if that copy failed.
    """
    following: dict[str, Order] = {}
    """For each volume directory whose changes the machine keeps sending, the request for that."""


class Copied(msgspec.Struct, frozen=True):
    """A machine's response after it has copied volumes: their versions, sizes and point in time."""

    versions: dict[str, Version]
    """The version of each copy after the transfer, by the path of the volume's directory.

    If a volume had no changes, its copy keeps its version.
    """
    sizes: dict[str, int]
    delay: float
    """At least this many seconds passed between the request and the moment at which the volumes
    were read.

    The controller adds this to the time of its request. If the machine reported the copy's age
    instead, the unknown travel time of its response would make the copy look newer than it is.
    """
    is_following: bool = False
    """Whether the copies now follow the volumes, which machines of the previous release cannot."""


class Arrival(msgspec.Struct, frozen=True):
    """A request that a machine turn its copy of a volume into the volume itself, to end a move or
    recovery.
    """

    folder: str
    """The path of the volume's new directory.

    Unrelated files at that path are not deleted, but moved to the `set-aside` directory.
    """
    identity: str
    version: Version
    """The oldest version of the copy that may be used.

    The new directory's version is one epoch higher, since the volume has changed its node.
    """


class DiskError(OSError):
    """A machine did not answer a request about its volumes, or refused it.

    The message is meant for users, and names the machine.
    """


class HolderError(DiskError):
    """A copy has failed because of the receiving machine, so copying to another one may succeed."""


class InUse(DiskError):
    """A request about a volume was refused because a pod is still using that volume."""


class Disks(Protocol):
    """The interface through which the controller inspects, copies and removes volumes on the
    machines.

    Each machine is identified by the name of its node.

    The coroutines raise DiskError.
    """

    def members(self) -> Sequence[str]:
        """Return the nodes of the cluster's machines, whether they are up or not."""
        ...

    async def look(self, node: str, folders: Sequence[str] | None = None) -> Disk:
        """Report on a machine's volume directories and stored copies: those of the volumes in
        `folders`, or all of them for None.

        This fails within seconds if the machine does not answer.
        """
        ...

    async def examine(self, node: str, needs: Needs) -> Fitness:
        """Report which of the images and host paths in `needs` a machine cannot provide.

        This may take minutes, because the machine pulls missing images.
        """
        ...

    async def adopt(self, node: str, folder: str, identity: str) -> None:
        """Have a machine note that a directory holds the volume with this ID, unless it has noted
        that already.
        """
        ...

    async def copy(self, order: Order) -> Copied:
        """Copy volumes from one machine to another.

        This fails within a minute if either machine stops answering.
        """
        ...

    async def stop_following(self, node: str, folder: str) -> None:
        """Have a machine stop sending the changes of a volume, and of those that go with it."""
        ...

    async def arrive(self, node: str, arrival: Arrival) -> Version:
        """Turn a copy into the volume's directory, and return its version. This is idempotent."""
        ...

    async def drop_copy(self, node: str, name: str, replica: Replica, *, sets_aside: bool) -> None:
        """Remove a machine's copy of a volume, but only if its data ID and version still equal
        `replica`.

        With `sets_aside`, the files are kept in the `set-aside` directory instead of being deleted.
        """
        ...

    async def drop_directory(self, node: str, folder: str, mark: Mark, *, sets_aside: bool) -> None:
        """Remove a volume's directory, but only if no pod uses it and its metadata still equals
        `mark`.

        With `sets_aside`, the files are kept in the `set-aside` directory instead of being deleted.
        """
        ...
