"""The JSON of the orders to a machine's disk, which are requests `POST /v1/disk/ORDER`.

    adopt            Adoption
    receive          Order          -> Ticket, and then the versions that were committed
    send             Dispatch       -> Copied
    arrive           Arrival        -> Version
    drop-copy        CopyDrop
    drop-directory   DirectoryDrop

Each answer is a line with a `Reply`, and empty lines show that the machine is still working.

For a copy, the administrator opens `receive` on the holder, and gives its ticket to the owner with
`send`. The owner streams `changes` to the holder, which takes them once, only from that machine,
and only while `receive` is open. Closing either request ends the work.
"""

import re
from typing import Final

import msgspec

from podling.aiokit.system import os_errors
from podling.controlplane.controllers.storage.copies.disks import (
    DiskError,
    Held,
    HolderError,
    InUse,
    Order,
)
from podling.kube.objects import own_volumes
from podling.kube.objects.volume_placement import Mark

SILENCE_SECONDS: Final = 30.0
"""The time after which a machine that says or takes nothing counts as gone."""
_NAME: Final = re.compile(r"[^./\0][^/\0]{0,252}")
_KINDS: Final[dict[str, type[DiskError]]] = {"holder": HolderError, "in-use": InUse}


class Adoption(msgspec.Struct, frozen=True):
    folder: str
    identity: str


class CopyDrop(msgspec.Struct, frozen=True):
    name: str
    held: Held
    keeps: bool


class DirectoryDrop(msgspec.Struct, frozen=True):
    folder: str
    mark: Mark
    keeps: bool


class Base(msgspec.Struct, frozen=True):
    """The copy that the holder has."""

    held: Held
    token: str
    """Names the owner's index of it, or is empty if it can only be replaced as a whole."""


class Ticket(msgspec.Struct, frozen=True):
    token: str
    """Admits the changes, and becomes the token of each copy that they change."""
    bases: dict[str, Base]
    """By the owner's directory."""


class Dispatch(msgspec.Struct, frozen=True):
    order: Order
    ticket: Ticket


class Reply[T](msgspec.Struct, frozen=True, omit_defaults=True):
    result: T | None = None
    message: str = ""
    """What has gone wrong, if anything has."""
    kind: str = ""

    def error(self, prefix: str = "") -> DiskError:
        return _KINDS.get(self.kind, DiskError)(prefix + self.message)


def refusal(error: Exception) -> Reply[None]:
    kind = next((name for name, each in _KINDS.items() if isinstance(error, each)), "")
    return Reply(message=os_errors.describe(error) or repr(error), kind=kind)


def checked_name(name: str) -> str:
    """Return a name that is safe as that of a file. Raises ValueError."""
    if not _NAME.fullmatch(name):
        raise ValueError(f"{name!r} is not a valid name")
    return name


def name_of(folder: str) -> str:
    """Return the last part of a local volume's directory. Raises ValueError for any other path."""
    if own_volumes.source_of(folder)["driver"] != own_volumes.LOCAL:
        raise ValueError(f"{folder} is not a local volume")
    return [checked_name(part) for part in folder.split("/")][-1]


def names_in(order: Order) -> list[str]:
    """Return the names of an order's volumes. Raises ValueError unless they are the owner's."""
    names = [name_of(each.folder) for each in order.sources]
    nodes = {each.folder.split("/")[1] for each in order.sources}
    if nodes != {order.owner} or order.owner == order.holder or len(set(names)) < len(names):
        raise ValueError("an order must name distinct volumes of one node, and another node")
    return names
