"""The record of where a local volume and its copy are, in a cluster of several machines. Pure.

It is an annotation of the PersistentVolume, whose handle names the *owner*: the one node that may
mount it. The controller in `controllers.storage.copies` writes it, and commands add a `Request`.

    NEW -> OPEN -> CLOSED -> COMPLETE -> ARRIVING -> OPEN, at the new owner and in the next epoch
            |  ^______|_________|___________|        a move that fails, or an owner that is back
           UNFIT ---------------------------^        a recovery

Only an open volume is mounted, so a complete copy has all that was ever written.
"""

import enum
from typing import Final, NamedTuple

import msgspec

from podling.aiokit.timing import durations
from podling.kube.objects import meta, own_volumes, volume_retention
from podling.kube.objects.meta import Object

ANNOTATION: Final = "podling.io/placement"
FORMAT: Final = 1
INTERVAL: Final = "podling.io/copy-interval"
"""The annotation of a claim that says how often its volume is copied, or `off`."""
DEFAULT_INTERVAL: Final = 30.0
FINALIZER: Final = "podling.io/volume-move"
"""Keeps a pod that was evicted from a cordoned node, and so the drain, until its volumes moved."""
OUTDATED: Final = "its directory is older than its copy"


class State(enum.StrEnum):
    NEW = "new"
    """The owner has yet to mark the directory. It has no copy, and may be mounted."""
    OPEN = "open"
    UNFIT = "unfit"
    """The owner's directory is missing, emptied or outdated. Nothing is mounted or sent."""
    CLOSED = "closed"
    """No new pod gets it, and its writers are stopping."""
    COMPLETE = "complete"
    """It is closed, and the copy was taken after its last writer had stopped."""
    ARRIVING = "arriving"
    """The target is making the volume from its copy."""


class Request(enum.StrEnum):
    """What a command asks for. The controller clears it when it has succeeded or failed."""

    NONE = ""
    MOVE = "move"
    """Stop its pods, and move it to `destination`."""
    EVACUATE = "evacuate"
    """Move it anywhere, and stop even the pods that nothing replaces: its machine is leaving."""
    REST = "rest"
    """Keep a complete copy until the owner's node runs again."""
    RECOVER = "recover"
    """Start from the copy. It is refused while the owner is a member whose directory fits."""


class Version(NamedTuple):
    """Orders the contents that a volume of one identity has had."""

    epoch: int
    """The number of its owners so far."""
    serial: int
    """The number of the copies that were begun."""


class Placement(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    format: int
    cluster: int
    """The cluster's ID, which a restore changes."""
    identity: str
    """Random. Files and copies with another one are not comparable, and are never replaced."""
    version: Version = Version(1, 0)
    """The current epoch, and the serial number of the recorded copy."""
    state: State = State.NEW
    turn: int = 1
    """Rises whenever the volume opens. See `Mark.closed`."""
    since: float = 0.0
    """When it was closed, in Unix time."""
    together: tuple[str, ...] = ()
    """The other volumes that its pods have, or had when it last had pods."""
    is_copied: bool = True
    """Whether it is meant to have a copy."""
    holder: str = ""
    """The node that has the copy, if there is one."""
    moment: float = 0.0
    """When the volume was equal to that copy, in Unix time."""
    size: int = 0
    """The bytes on the owner's disk at that moment."""
    tried: float = 0.0
    """When the last attempt to copy it began, in Unix time."""
    took: float = 0.0
    """The seconds that this attempt took."""
    refused: str = ""
    """The node that failed to take that attempt's copy."""
    problem: str = ""
    """Why it has no current copy, or is unfit."""
    request: Request = Request.NONE
    destination: str = ""
    """The node that the request names."""
    target: str = ""
    """The node to which it is moving."""
    failure: str = ""
    """Why the last move or request failed."""
    arrived: float = 0.0
    """When it came to its present owner from another, in Unix time."""
    handed_over: Version | None = None
    """What a running owner gave to the present one, and so need not keep."""

    @property
    def is_mountable(self) -> bool:
        return self.state in (State.NEW, State.OPEN)


class Mark(msgspec.Struct, frozen=True):
    """What a machine notes about a volume's directory, where no pod sees it."""

    identity: str
    """That of the record, or "" for files that the user has restored, which get a new one."""
    version: Version = Version(1, 0)
    """It is raised before a copy is sent, so it is never behind a copy unless the disk is."""
    closed: int = 0
    """The last turn in which it was closed. This stops a kubelet with an earlier record."""
    is_resting: bool = False
    """Whether it had files when no pod had it, or was missing. Then it must not be empty."""


class Directory(msgspec.Struct, frozen=True):
    """The state of a volume's directory on a machine."""

    mark: Mark | None
    exists: bool = True
    is_empty: bool = False


def misfit(placement: Placement, found: Directory) -> str:
    """Return why a directory is not the volume, or "" if it is."""
    mark = found.mark
    if not found.exists:
        return "its directory is missing"
    if placement.state is State.NEW or (mark and not mark.identity):
        return ""
    if mark is None or mark.identity != placement.identity:
        return "its directory is not the one that the cluster has recorded"
    if mark.version.epoch != placement.version.epoch or mark.version < placement.version:
        return OUTDATED
    return "its directory was emptied" if mark.is_resting and found.is_empty else ""


def refusal(placement: Placement, found: Directory) -> str:
    """Return why a node may not give a directory to a pod, or "" if it may."""
    if why := misfit(placement, found):
        return why
    mark = found.mark
    is_closed = mark and mark.identity == placement.identity and mark.closed >= placement.turn
    return why_closed(placement) or ("it has just been closed" if is_closed else "")


def why_closed(placement: Placement) -> str:
    """Return why no new pod gets a volume, or "" if it is open."""
    if placement.is_mountable:
        return ""
    if placement.state is State.UNFIT:
        return f"{placement.problem}; see `podling status`"
    if placement.target:
        return f"it is moving to {placement.target}"
    return "it is closed until its node runs again"


def owner(volume: Object) -> str:
    """Return the node of a local volume, or "" for any other kind."""
    try:
        driver, node, *_ = own_volumes.folder(volume["spec"]["csi"]).split("/")
    except KeyError, TypeError, ValueError:
        return ""
    return node if driver == own_volumes.LOCAL else ""


def is_managed(volume: Object) -> bool:
    """Return whether a PersistentVolume gets a record: it is local, and is to keep its data.

    Copies go by the directory's own name, which is unique only if it is that of the object.
    """
    if not owner(volume) or not volume["spec"]["csi"]["volumeHandle"].endswith(
        f"/{meta.name(volume)}"
    ):
        return False
    return not volume_retention.is_due(volume)


def is_ephemeral(claim: Object) -> bool:
    """Return whether a claim ends with its pod, so that its volume needs no copy or move."""
    return (meta.controller_of(claim) or {}).get("kind") == "Pod"


def arrives(new: Object, old: Object) -> bool:
    """Return whether an update of a PersistentVolume ends its move, and so may name a new node."""
    record = of(old)
    if record is None or record.state is not State.ARRIVING or owner(new) != record.target:
        return False
    moved = own_volumes.relocated(old, record.target, "")
    return bool(new["spec"]["csi"] == moved["spec"]["csi"])


def of(volume: Object) -> Placement | None:
    """Return a PersistentVolume's record, or None if it has no readable one."""
    if (text := meta.annotations(volume).get(ANNOTATION)) is None or not owner(volume):
        return None
    try:
        return msgspec.json.decode(text, type=Placement)
    except msgspec.DecodeError:
        return None


def recorded(volume: Object, placement: Placement | None) -> Object:
    """Return the PersistentVolume with this record, or without any."""
    annotations = {k: v for k, v in meta.annotations(volume).items() if k != ANNOTATION}
    if placement is not None:
        annotations[ANNOTATION] = msgspec.json.encode(placement).decode()
    return {**volume, "metadata": {**meta.metadata(volume), "annotations": annotations}}


def requested(volume: Object, request: Request, destination: str = "") -> Object:
    """Return a PersistentVolume with a request, which covers the volumes that are used with it.

    Raises ValueError if it has no record.
    """
    if (placement := of(volume)) is None:
        raise ValueError(f"the cluster has not recorded the volume {meta.name(volume)} yet")
    asked = msgspec.structs.replace(placement, request=request, destination=destination, failure="")
    return recorded(volume, asked)


def interval(claim: Object, *, default: float | None = DEFAULT_INTERVAL) -> float | None:
    """Return the seconds between the copies of a claim's volume, or None if it gets none.

    Raises ValueError for an annotation that is neither a duration nor `off`.
    """
    text = meta.annotations(claim).get(INTERVAL)
    if text is None:
        return default
    return None if text == "off" else max(durations.parse(text), 1.0)
