"""Decides the steps that keep the copies of a group's volumes recent, between moves. Pure.

After one request, the owner keeps sending changes by itself, and the copies *follow* the volumes.
The controller then only checks on them. If a machine of the previous release takes part, each copy
must be requested.
"""

import math
from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from podling.controlplane.controllers.storage.copies import destinations, steps
from podling.controlplane.controllers.storage.copies.disks import DiskError, Order
from podling.controlplane.controllers.storage.copies.groups import Group, Observation, Volume
from podling.controlplane.controllers.storage.copies.steps import (
    RETRY,
    Attempt,
    Send,
    Step,
    StopFollowing,
    Write,
)
from podling.kube.objects.volume_state import State, VolumeRecord

CHECK: Final = 30.0
"""The longest time, in seconds, between two checks that a volume's directory is intact, and that
its copy follows it.
"""
REQUESTED_INTERVAL: Final = 30.0
"""The default seconds between the copies of a volume that its copy does not follow."""
REFUSED_RETRY_MAX: Final = 300.0
STALLED: Final = 100.0
"""A following copy that is this many seconds overdue has stalled. A busy volume needs up to 80."""
RENEWAL: Final = 3600.0
"""The seconds after which a request is renewed, so that drifting clocks cannot falsify an age."""


def decide(group: Group, seen: Observation) -> Step:
    if group.owner not in seen.disks:
        new = (each for each in group.volumes if each.record.state is State.NEW)
        return Write(steps.changed(new, problem=seen.why_unreachable(group.owner)), wait=RETRY)
    followed = [each for each in group.volumes if each.folder in seen.disks[group.owner].following]
    # A pod's volumes must be copied at the same point in time, so all wait for one.
    is_open = group.are_all(State.OPEN)
    for each in followed:
        if each.interval is None or not is_open:
            return StopFollowing(each.folder)
    if not is_open:
        return Write(wait=RETRY)
    intervals = [each.interval for each in group.volumes if each.interval is not None]
    seconds = _until_due(group, {}, seen.now)
    if not intervals or (seconds and not (followed or group.is_reconfigured)):
        return Write(wait=seconds)
    try:
        holder = destinations.for_copy(group, seen)
    except destinations.NoMachineFits as error:
        return Write(steps.changed(group.copied, problem=str(error)), wait=RETRY)
    order = replace(steps.order(group, group.copied, holder), interval=min(intervals))
    if all(_follows(each, seen, order) for each in group.copied):
        progress = {each.name: _progress(each, seen, order) for each in group.copied}
        return Write(_news(group, progress), wait=CHECK)
    return Send(order, lambda attempt: _noted(group, seen, holder, attempt))


def _follows(volume: Volume, seen: Observation, wanted: Order) -> bool:
    order = seen.disks[wanted.owner].following.get(volume.folder)
    age = seen.disks[wanted.holder].ages.get(volume.name, math.inf)
    return (
        order is not None
        and _terms(order) == _terms(wanted)
        and seen.has_copy(wanted.holder, volume)
        and age <= wanted.interval + STALLED
        and abs(seen.now - order.began) < max(RENEWAL, wanted.interval)
    )


def _terms(order: Order) -> object:
    """Return the parts of a request that stay the same while the copies follow their volumes."""
    sources = {(each.folder, each.identity, each.version.epoch) for each in order.sources}
    return order.cluster, order.holder, sources, order.interval, order.pause


def _progress(volume: Volume, seen: Observation, order: Order) -> VolumeRecord:
    return replace(
        volume.record,
        version=seen.disks[order.holder].copies[volume.name].version,
        size=_size(volume, seen, order.owner),
        holder=order.holder,
        moment=seen.moment(order.holder, volume),
        refused="",
        problem=volume.annotation_error,
    )


def _size(volume: Volume, seen: Observation, owner: str) -> int:
    return seen.disks[owner].sizes.get(volume.folder, volume.record.size)


def _news(group: Group, records: Mapping[str, VolumeRecord]) -> dict[str, VolumeRecord]:
    """Return the records that have changed in more than their times, so that an idle volume causes
    no writes. The holder knows the age of its copy.
    """
    return {
        each.name: records[each.name]
        for each in group.copied
        if _timeless(records[each.name]) != _timeless(each.record)
    }


def _timeless(record: VolumeRecord) -> VolumeRecord:
    return replace(record, moment=0.0, tried=0.0, took=0.0)


def _noted(group: Group, seen: Observation, holder: str, attempt: Attempt) -> Write:
    records = steps.noted(group.copied, holder, attempt)
    if isinstance(attempt.outcome, DiskError):
        for each in group.copied:
            records[each.name] = replace(records[each.name], size=_size(each, seen, group.owner))
    elif attempt.outcome.is_following:
        return Write(_news(group, records), wait=CHECK)
    return Write(records, wait=_until_due(group, records, attempt.began + attempt.took))


def _until_due(group: Group, updated: Mapping[str, VolumeRecord], now: float) -> float:
    """Return the seconds until the next check or request, if the copies do not follow."""
    times = (_due(each, updated.get(each.name, each.record), now) for each in group.copied)
    return min(max(min(times, default=math.inf) - now, 0.0), CHECK)


def _due(volume: Volume, record: VolumeRecord, now: float) -> float:
    ended = record.tried + record.took
    if ended > now + RETRY:  # The clock was set back.
        return now
    if record.problem in ("", volume.annotation_error):
        interval = (volume.names_interval and volume.interval) or REQUESTED_INTERVAL
        return max(record.tried + interval, ended + min(interval, RETRY))
    # Back off after a slow failure, so that the machine does not spend all its time on retries.
    return ended + min(max(RETRY, record.took), REFUSED_RETRY_MAX if record.refused else CHECK)
