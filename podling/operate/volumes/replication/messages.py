"""The JSON messages with which the controller has a machine copy, move or remove volumes.

Each is the body of a `POST /v1/disk/ORDER`, where ORDER is one of these:

    adopt            Adoption
    receive          Order          -> Ticket, and then the versions that were committed
    send             Dispatch       -> Copied
    stop-following   a directory
    arrive           Arrival        -> Version
    drop-copy        CopyDrop
    drop-directory   DirectoryDrop

Each answer is a line with a `Reply`, and empty lines show that the machine is still working.

To make a copy, the controller sends `receive` to the machine that will store it, and gets a ticket.
It passes that ticket in `send` to the machine that has the volumes, which then streams their
`changes` to the first machine. That one accepts them once, only from the expected machine, and only
while `receive` is still open. Closing either request ends the work. But if the order has an
interval, both are answered at the first commit, and the stream of changes then goes on by itself.
"""

import re
from typing import Final

import msgspec

from podling.aiokit.system import os_errors
from podling.controlplane.controllers.storage.copies.disks import (
    Copied,
    DiskError,
    HolderError,
    InUse,
    Order,
    Replica,
)
from podling.kube.objects import own_volumes
from podling.kube.objects.volume_state import Mark
from podling.operate.volumes.changes import WrittenBy

SILENCE_SECONDS: Final = 30.0
"""The seconds after which a machine that neither sends nor receives counts as gone."""
_NAME: Final = re.compile(r"[^./\0][^/\0]{0,252}")
_KINDS: Final[dict[str, type[DiskError]]] = {"holder": HolderError, "in-use": InUse}


class Adoption(msgspec.Struct, frozen=True):
    folder: str
    identity: str


class CopyDrop(msgspec.Struct, frozen=True):
    name: str
    replica: Replica = msgspec.field(name="held")
    sets_aside: bool = msgspec.field(name="keeps")


class DirectoryDrop(msgspec.Struct, frozen=True):
    folder: str
    mark: Mark
    sets_aside: bool = msgspec.field(name="keeps")


class Base(msgspec.Struct, frozen=True):
    """The copy that the receiving machine already has, against which changes are sent."""

    replica: Replica = msgspec.field(name="held")
    token: str
    """The token of the transfer that wrote this copy, or "" if the whole volume must be sent."""


class Draft(msgspec.Struct, frozen=True):
    """All that the receiving machine has of a volume, with the changes that were not committed."""

    token: str
    """The name of that state, or "" if it has nothing."""
    written_by: WrittenBy | None
    """What the copy's last `Finish` has said, or None if the draft differs from the copy."""


class Ticket(msgspec.Struct, frozen=True):
    """The permission that a receiving machine gives for one transfer of volumes' changes to it."""

    token: str
    """The secret that authorizes the transfer once, and then names the states that it leaves."""
    bases: dict[str, Base]
    """The copies that the receiving machine already has, by the volume's directory."""
    drafts: dict[str, Draft] | None = None
    """None if the machine is of the previous release, which neither describes its copies, nor
    takes more than one commit.
    """


class Dispatch(msgspec.Struct, frozen=True):
    order: Order
    ticket: Ticket


class Job(msgspec.Struct, frozen=True):
    """A line that the agent writes to its sending process."""

    number: int
    dispatch: Dispatch | None
    """None ends the earlier job with this number."""
    asked: float = 0.0
    """When the agent got the request, on the monotonic clock that the machine's processes share."""


class Report(msgspec.Struct, frozen=True):
    """A line that the sending process writes after a job's commit or failure."""

    number: int
    reply: Reply[Copied]
    sizes: dict[str, int]


class Reply[T](msgspec.Struct, frozen=True, omit_defaults=True):
    result: T | None = None
    message: str = ""
    """The error message if the request has failed, or else ""."""
    kind: str = ""

    def error(self, prefix: str = "") -> DiskError:
        return _KINDS.get(self.kind, DiskError)(prefix + self.message)


def state_after(token: str, count: int) -> str:
    """Return the name that both machines give a draft after so many changes of one transfer."""
    return f"{token}:{count}"


def error_reply[T](error: Exception) -> Reply[T]:
    kind = next((name for name, each in _KINDS.items() if isinstance(error, each)), "")
    return Reply(message=os_errors.describe(error) or repr(error), kind=kind)


def checked_name(name: str) -> str:
    """Return the name if it is safe as a file name, and otherwise raise ValueError."""
    if not _NAME.fullmatch(name):
        raise ValueError(f"{name!r} is not a valid name")
    return name


def name_of(folder: str) -> str:
    """Return the volume's name from a directory path of the form DRIVER/NODE/NAME. Raises
    ValueError for any other path.
    """
    if own_volumes.source_of(folder)["driver"] != own_volumes.LOCAL:
        raise ValueError(f"{folder} is not a local volume")
    return [checked_name(part) for part in folder.split("/")][-1]


def names_in(order: Order) -> list[str]:
    """Return the names of the volumes in a request to copy. Raises ValueError unless all are on the
    sending node.
    """
    names = [name_of(each.folder) for each in order.sources]
    nodes = {own_volumes.node_of(each.folder) for each in order.sources}
    if nodes != {order.owner} or order.owner == order.holder or len(set(names)) < len(names):
        raise ValueError(
            "a copy must be of distinct volumes on one node, and must go to another node"
        )
    return names
