"""The kinds of steps in copying or moving volumes, and functions that update the volumes' records.
Pure.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from msgspec.structs import replace

from podling.controlplane.controllers.storage.copies.disks import (
    Arrival,
    Copied,
    DiskError,
    HolderError,
    Order,
    Source,
)
from podling.controlplane.controllers.storage.copies.groups import Group, Volume
from podling.kube.objects import own_volumes
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_state import Request, State, Version, VolumeRecord

POLL: Final = 1.0
"""The seconds between two checks of a group of volumes while pods are waiting to use them."""
RETRY: Final = 5.0
NO_REQUEST: Final[Mapping[str, Any]] = {"request": Request.NONE, "destination": "", "target": ""}


@dataclass(frozen=True, slots=True)
class Write:
    """A step that updates volumes' records, deletes the pods in `stop`, removes the finalizer from
    those in `release`, and then waits for `wait` seconds.
    """

    records: Mapping[str, VolumeRecord | None] = field(default_factory=dict)
    owner: str = ""
    """The node to which the volumes in `records` have moved, or ""."""
    stop: Iterable[Object] = ()
    release: Iterable[Object] = ()
    failure: str = ""
    wait: float = 0.0
    is_forced: bool = False
    """Whether the pods in `stop` are known to have ended, so that nothing waits for their node."""


@dataclass(frozen=True, slots=True)
class Attempt:
    """When an attempt to copy volumes began, how long it took, and its result."""

    began: float
    took: float
    outcome: Copied | DiskError


@dataclass(frozen=True, slots=True)
class Adopt:
    volumes: tuple[Volume, ...]
    then: Callable[[DiskError | None], Write]


@dataclass(frozen=True, slots=True)
class Send:
    order: Order
    then: Callable[[Attempt], Write]


@dataclass(frozen=True, slots=True)
class StopFollowing:
    """The step that has the owner stop sending the changes of the volume in `folder`."""

    folder: str


@dataclass(frozen=True, slots=True)
class Arrive:
    node: str
    arrivals: Mapping[str, Arrival]
    then: Callable[[Mapping[str, Version] | DiskError], Write]


@dataclass(frozen=True, slots=True)
class Examine:
    """The step that asks a node whether it has the images and paths that the pods need."""

    node: str


type Step = Write | Adopt | Send | StopFollowing | Arrive | Examine


def changed(volumes: Iterable[Volume], **fields: Any) -> dict[str, VolumeRecord]:
    return {each.name: replace(each.record, **fields) for each in volumes}


def reopened(record: VolumeRecord) -> VolumeRecord:
    """Return a volume's record, changed so that pods may mount the volume again after a move or
    shutdown.

    A record in any other state is returned unchanged.
    """
    if record.state is State.ARRIVING:  # The target may have used up the copy.
        record = replace(record, holder="", moment=0.0)
    if record.state in (State.CLOSED, State.COMPLETE, State.ARRIVING):
        # The copy no longer follows the volume, so the next one is due at once.
        generation = record.generation + 1
        return replace(record, state=State.OPEN, generation=generation, since=0.0, tried=0.0)
    return record


def failed(group: Group, why: str) -> Write:
    """Return the step that cancels a move, recovery or final copy, and leaves the volumes on their
    node.

    Pods may then mount them again. A volume whose copy has all of its writes stays blocked until
    its node is seen to run.
    """
    records = {
        name: record if record.state is State.COMPLETE else reopened(record)
        for name, record in changed(group.volumes, **NO_REQUEST, failure=why).items()
    }
    return Write(records, release=group.blocked_pods, failure=why)


def order(group: Group, volumes: Iterable[Volume], holder: str) -> Order:
    """Return the request to copy volumes to the node `holder`.

    For a volume that pods may no longer mount, it asks for a final copy with all of its writes.
    """
    sources = tuple(
        Source(
            each.folder,
            each.record.identity,
            each.record.version,
            0 if each.record.is_mountable else each.record.generation,
        )
        for each in volumes
    )
    pause = own_volumes.common_pause([each.pause for each in group.volumes])
    return Order(group.volumes[0].record.cluster, group.owner, holder, sources, pause)


def noted(volumes: Iterable[Volume], holder: str, attempt: Attempt) -> dict[str, VolumeRecord]:
    """Return the volumes' records, updated with the result of an attempt to copy them."""
    outcome, times = attempt.outcome, {"tried": attempt.began, "took": attempt.took}
    if isinstance(outcome, DiskError):
        refused = holder if isinstance(outcome, HolderError) else ""
        return changed(volumes, **times, refused=refused, problem=str(outcome))
    return {
        each.name: replace(
            each.record,
            **times,
            state=each.record.state if each.record.is_mountable else State.COMPLETE,
            version=outcome.versions[each.folder],
            size=outcome.sizes[each.folder],
            holder=holder,
            moment=attempt.began + outcome.delay,
            refused="",
            problem=each.annotation_error,
        )
        for each in volumes
    }
