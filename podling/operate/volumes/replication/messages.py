"""The JSON messages with which the controller has a machine copy, move or remove volumes.

Each is the body of a `POST /v1/disk/ORDER`, where ORDER is one of these:

    adopt            Adoption
    receive          Order          -> Ticket, and then the versions that were committed
    send             Dispatch       -> Copied
    arrive           Arrival        -> Version
    drop-copy        CopyDrop
    drop-directory   DirectoryDrop

Each answer is a line with a `Reply`, and empty lines show that the machine is still working.

To make a copy, the controller sends `receive` to the machine that will store it, and gets a ticket.
It passes that ticket in `send` to the machine that has the volumes, which then streams their
`changes` to the first machine. That one accepts them once, only from the expected machine, and only
while `receive` is still open. Closing either request ends the work.
"""

import re
from typing import Final

import msgspec

from podling.aiokit.system import os_errors
from podling.controlplane.controllers.storage.copies.disks import (
    DiskError,
    HolderError,
    InUse,
    Order,
    Replica,
)
from podling.kube.objects import own_volumes
from podling.kube.objects.volume_state import Mark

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
    """The ID of the sender's index of block hashes for this copy, or "" if the whole volume must be
    sent again.
    """


class Ticket(msgspec.Struct, frozen=True):
    """The permission that a receiving machine gives for one transfer of volumes' changes to it."""

    token: str
    """The secret that authorizes the transfer.

    Each copy that the transfer changes also stores it, as the ID of the sender's matching index of
    block hashes.
    """
    bases: dict[str, Base]
    """The copies that the receiving machine already has, by the volume's directory."""


class Dispatch(msgspec.Struct, frozen=True):
    order: Order
    ticket: Ticket


class Reply[T](msgspec.Struct, frozen=True, omit_defaults=True):
    result: T | None = None
    message: str = ""
    """The error message if the request has failed, or else ""."""
    kind: str = ""

    def error(self, prefix: str = "") -> DiskError:
        return _KINDS.get(self.kind, DiskError)(prefix + self.message)


def error_reply(error: Exception) -> Reply[None]:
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
