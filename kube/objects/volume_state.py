"""The record of where a local volume and its copy are, in a cluster of several machines. Pure.

It is an annotation of the PersistentVolume. That object's `volumeHandle` names the only node that
may mount the volume, which is called its *owner*. The controller in `controllers.storage.copies`
writes the record, and commands add a `Request` to it. A volume goes through these states:

    NEW -> OPEN -> CLOSED -> COMPLETE -> ARRIVING -> OPEN, at the new owner and in the next epoch
            |  ^______|_________|___________|        a move that fails, or an owner that is back
           UNFIT ---------------------------^        a recovery

Pods can mount a volume only while it is NEW or OPEN, so the copy of a COMPLETE volume has all that
was ever written. The stored names of the annotation and of some fields differ from those in the
code, and must not change.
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
DEFAULT_INTERVAL: Final = 4.0
INTERVAL_MIN: Final = 1.0
FINALIZER: Final = "podling.io/volume-move"
"""The finalizer that keeps an evicted pod, and so makes a drain wait, until its volumes move."""
OUTDATED: Final = "its directory is older than its copy"


class State(enum.StrEnum):
    NEW = "new"
    """The controller has just begun to track the volume, and its node has not stored a `Mark` for
    the directory yet.

    Pods may already mount the volume.
    """
    OPEN = "open"
    UNFIT = "unfit"
    """The volume's directory is missing, emptied or outdated, so it is neither
    mounted nor copied.
    """
    CLOSED = "closed"
    """No new pod may mount the volume, and the pods that have it are stopping."""
    COMPLETE = "complete"
    """No pod may mount the volume, and its copy has all writes, because it was made after the last
    pod had stopped.
    """
    ARRIVING = "arriving"
    """The target of a move or recovery is turning its copy into the volume's directory."""


class Request(enum.StrEnum):
    """An operation that a command asks the controller to perform on a volume.

    It stays in the volume's record until it has succeeded or failed.
    """

    NONE = ""
    MOVE = "move"
    """Stop the volume's pods, and move the volume to the node in `destination`."""
    EVACUATE = "evacuate"
    """Move the volume off a machine that is being removed, even if its pods have no controller."""
    FINAL_SYNC = "rest"
    """Copy the volume's last writes as its machine shuts down, and let no pod mount it until that
    machine runs again.
    """
    RECOVER = "recover"
    """Start the volume from its copy, because its machine was removed or has lost the data."""


class Version(NamedTuple):
    """The version of a volume's content. Of two versions of one volume, the greater is newer."""

    epoch: int
    """The major part of a volume's version, which rises each time that the volume is moved to or
    recovered on another node.
    """
    serial: int
    """The minor part of a volume's version, which rises each time that a transfer to its copy
    begins.
    """


class VolumeRecord(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    """Where a local volume and its copy are, and how far a requested move has come."""

    format: int
    cluster: int
    """The ID of the cluster that wrote the record. A restored cluster has a new ID."""
    identity: str
    """A random ID that tells this volume's data from other data under the same name.

    A directory or copy with another ID is unrelated to the volume, and is never deleted on its
    behalf.
    """
    version: Version = Version(1, 0)
    """The volume's current epoch, and a serial number that its copy has reached or passed."""
    state: State = State.NEW
    generation: int = msgspec.field(default=1, name="turn")
    """A counter that rises each time that pods may mount the volume again after a move or shutdown.

    A kubelet mounts the volume only if this is greater than `Mark.closed` on its own disk. So a
    kubelet with an outdated record cannot mount a volume that has begun to move.
    """
    since: float = 0.0
    """The Unix time from which new pods were barred from mounting the volume, for a move or
    shutdown.
    """
    together: tuple[str, ...] = ()
    """The other volumes that the same pods use, or last used. They are copied and moved with it."""
    is_copied: bool = True
    """Whether copying is turned on for the volume."""
    holder: str = ""
    """The node that stores the volume's copy, or "" if there is no copy."""
    moment: float = 0.0
    """A Unix time before which all writes are in the copy.

    It is not updated while the volume is idle, so only the holder knows the copy's true age.
    """
    size: int = 0
    """The bytes that the volume took on its node's disk when it was last read for a copy."""
    tried: float = 0.0
    """The Unix time at which the last recorded attempt to copy the volume began."""
    took: float = 0.0
    """The seconds that the last attempt to copy the volume took."""
    refused: str = ""
    """The node that is the last choice for the next copy, or "".

    It has made the last attempt fail, or the volume has just left it because it is being removed.
    """
    problem: str = ""
    """Why the volume has no recent copy, or why its directory cannot be used."""
    request: Request = Request.NONE
    destination: str = ""
    """The node to which the user has asked to move the volume."""
    target: str = ""
    """The node to which the volume is being moved now."""
    failure: str = ""
    """Why the last move, recovery or final copy of the volume failed, or ""."""
    arrived: float = 0.0
    """The Unix time at which the volume last moved to another node."""
    handed_over: Version | None = None
    """The version that the volume had on its former node, if it was moved without losing writes.

    That node may delete its old directory if the directory still has this version.
    """

    @property
    def is_mountable(self) -> bool:
        return self.state in (State.NEW, State.OPEN)


class Mark(msgspec.Struct, frozen=True):
    """The metadata that a machine keeps about a volume's directory: which data it holds, in which
    version.

    It is stored in a file outside that directory.
    """

    identity: str
    """The ID of the data in the directory, as in `VolumeRecord.identity`.

    It is "" for files that were restored from a backup, until the controller gives them a new ID.
    """
    version: Version = Version(1, 0)
    """The version of the data in the directory.

    It is raised before each transfer, so a copy can have a higher version only if this disk has
    gone back to an older state.
    """
    closed: int = 0
    """The last `VolumeRecord.generation` in which new pods were barred from the volume for a move
    or shutdown.

    The kubelet mounts the volume only if its record has a greater generation.
    """
    expects_data: bool = msgspec.field(default=False, name="is_resting")
    """Whether the directory should have files, so that finding it empty means that data was lost.

    That is so if it had files while no pod used it, or if it was once found to be missing.
    """


class Directory(msgspec.Struct, frozen=True):
    """The state of a volume's directory on a machine."""

    mark: Mark | None
    exists: bool = True
    is_empty: bool = False


def mismatch(record: VolumeRecord, found: Directory) -> str:
    """Return why a directory does not hold the data that the volume's record describes, or "" if it
    does.
    """
    mark = found.mark
    if not found.exists:
        return "its directory is missing"
    if record.state is State.NEW or (mark and not mark.identity):
        return ""
    if mark is None or mark.identity != record.identity:
        return "its directory is not the one that holds the volume's data"
    if mark.version.epoch != record.version.epoch or mark.version < record.version:
        return OUTDATED
    return "its directory was emptied" if mark.expects_data and found.is_empty else ""


def why_not_mountable(record: VolumeRecord, found: Directory) -> str:
    """Return why a node may not mount a volume's directory into a pod, or "" if it may."""
    if why := mismatch(record, found):
        return why
    mark = found.mark
    is_closed = mark and mark.identity == record.identity and mark.closed >= record.generation
    return why_closed(record) or ("it has just been closed to new pods" if is_closed else "")


def why_closed(record: VolumeRecord) -> str:
    """Return why no new pod may mount a volume, such as that it is moving, or "" if pods may mount
    it.
    """
    if record.is_mountable:
        return ""
    if record.state is State.UNFIT:
        return f"{record.problem}; see `podling status`"
    if record.target:
        return f"it is moving to {record.target}"
    return "it cannot be mounted until its node runs again after a shutdown"


def owner(volume: Object) -> str:
    """Return the node that stores a local PersistentVolume, or "" for any other kind of volume."""
    try:
        return own_volumes.node_of(own_volumes.folder(volume["spec"]["csi"]))
    except KeyError, TypeError, ValueError:
        return ""


def is_managed(volume: Object) -> bool:
    """Return whether a PersistentVolume is copied and moved: it is local, and not due for deletion.

    Its directory must also have the PersistentVolume's name. Copies are named after the directory,
    and that name makes them unique.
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
    """Return whether an update of a PersistentVolume is the last step of a move, in which its node
    may change.
    """
    record = of(old)
    if record is None or record.state is not State.ARRIVING or owner(new) != record.target:
        return False
    moved = own_volumes.relocated(old, record.target, "")
    return bool(new["spec"]["csi"] == moved["spec"]["csi"])


def of(volume: Object) -> VolumeRecord | None:
    """Return the `VolumeRecord` in a PersistentVolume's annotation, or None if that is missing or
    malformed.
    """
    if (text := meta.annotations(volume).get(ANNOTATION)) is None or not owner(volume):
        return None
    try:
        return msgspec.json.decode(text, type=VolumeRecord)
    except msgspec.DecodeError:
        return None


def recorded(volume: Object, record: VolumeRecord | None) -> Object:
    """Return the PersistentVolume with `record` stored in its annotation, or without that
    annotation if `record` is None.
    """
    annotations = {k: v for k, v in meta.annotations(volume).items() if k != ANNOTATION}
    if record is not None:
        annotations[ANNOTATION] = msgspec.json.encode(record).decode()
    return {**volume, "metadata": {**meta.metadata(volume), "annotations": annotations}}


def requested(volume: Object, request: Request, destination: str = "") -> Object:
    """Return the PersistentVolume with a request for the controller, such as a move, added to its
    annotation.

    The request also applies to the other volumes that its pods use. Raises ValueError if the
    controller has not annotated the volume yet.
    """
    if (record := of(volume)) is None:
        raise ValueError(f"the controller has not registered the volume {meta.name(volume)} yet")
    asked = msgspec.structs.replace(record, request=request, destination=destination, failure="")
    return recorded(volume, asked)


def interval(claim: Object, *, default: float | None = DEFAULT_INTERVAL) -> float | None:
    """Return the seconds between the copies of a claim's volume, or None if it gets none.

    Raises ValueError for an annotation that is neither a duration nor `off`.
    """
    text = meta.annotations(claim).get(INTERVAL)
    if text is None:
        return default
    return None if text == "off" else max(durations.parse(text), INTERVAL_MIN)
