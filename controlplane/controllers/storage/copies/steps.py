"""What the driver can be told to do for a group, and the changes of records that recur. Pure."""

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
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_placement import Placement, Request, State, Version

POLL: Final = 1.0
"""The seconds between two looks at something that pods wait for."""
NO_WISH: Final[Mapping[str, Any]] = {"request": Request.NONE, "destination": "", "target": ""}


@dataclass(frozen=True, slots=True)
class Write:
    """Write records by volume, then stop and release pods, and decide again after `wait`."""

    records: Mapping[str, Placement | None] = field(default_factory=dict)
    owner: str = ""
    """The new owner of those volumes."""
    stop: Iterable[Object] = ()
    release: Iterable[Object] = ()
    failure: str = ""
    wait: float = 0.0


@dataclass(frozen=True, slots=True)
class Attempt:
    """How an order for a copy has ended."""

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
class Arrive:
    node: str
    arrivals: Mapping[str, Arrival]
    then: Callable[[Mapping[str, Version] | DiskError], Write]


@dataclass(frozen=True, slots=True)
class Examine:
    """Find out whether a node has what the pods need, and decide again with that."""

    node: str


type Step = Write | Adopt | Send | Arrive | Examine


def changed(volumes: Iterable[Volume], **fields: Any) -> dict[str, Placement]:
    return {each.name: replace(each.record, **fields) for each in volumes}


def reopened(record: Placement) -> Placement:
    """Return a record that lets pods mount the volume, unless it is unfit or still new."""
    if record.state is State.ARRIVING:  # The target may have used up the copy.
        record = replace(record, holder="", moment=0.0, tried=0.0)
    if record.state in (State.CLOSED, State.COMPLETE, State.ARRIVING):
        return replace(record, state=State.OPEN, turn=record.turn + 1, since=0.0)
    return record


def failed(group: Group, why: str) -> Write:
    """End a request or a drain, and leave the volumes where they are.

    A complete copy stays so until the owner's node is seen to run.
    """
    records = {
        name: record if record.state is State.COMPLETE else reopened(record)
        for name, record in changed(group.volumes, **NO_WISH, failure=why).items()
    }
    return Write(records, release=group.held, failure=why)


def order(group: Group, volumes: Iterable[Volume], holder: str) -> Order:
    """Return the order for a copy, which is a complete one of those volumes that are closed."""
    sources = tuple(
        Source(
            each.folder,
            each.record.identity,
            each.record.version,
            0 if each.record.is_mountable else each.record.turn,
        )
        for each in volumes
    )
    pause = max(each.pause for each in group.volumes)
    return Order(group.volumes[0].record.cluster, group.owner, holder, sources, pause)


def noted(volumes: Iterable[Volume], holder: str, attempt: Attempt) -> dict[str, Placement]:
    """Return the records with what an attempt has achieved, or why it has failed."""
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
            problem=each.mistake,
        )
        for each in volumes
    }
