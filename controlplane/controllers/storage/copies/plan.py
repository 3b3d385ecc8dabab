"""Decides the next step for a group of volumes: to copy, move or recover them, or to let pods mount
them again. Pure.

The controller may die between any two writes, so the volumes of one group can be in different
states. Each rule therefore computes the wanted state of all of them, and repeats any write that is
missing.
"""

from functools import partial

from msgspec.structs import replace

from podling.controlplane.controllers.storage.copies import moves, routine, steps
from podling.controlplane.controllers.storage.copies.disks import DiskError
from podling.controlplane.controllers.storage.copies.groups import Group, Observation, Volume
from podling.controlplane.controllers.storage.copies.steps import (
    POLL,
    RETRY,
    Adopt,
    Attempt,
    Send,
    Step,
    Write,
)
from podling.kube.objects.volume_state import Request, State, VolumeRecord


def is_urgent(group: Group) -> bool:
    """Return whether a group needs a step now, and not only at its next routine check."""
    is_described = all(each.record == _described(group, each) for each in group.volumes)
    return group.is_changing or not (is_described and group.are_all(State.OPEN))


def decide(group: Group, seen: Observation) -> Step:
    is_move = group.request in (Request.MOVE, Request.EVACUATE)
    if group.stranded:
        return Write(stop=group.stranded, wait=POLL)
    if group.is_any(State.ARRIVING):
        return moves.arrive(group, seen)
    if not group.is_member and (found := _found_copies(group, seen)):
        return Write(found)
    is_ordered = group.request is Request.RECOVER or (group.is_forfeited and group.holder)
    if is_ordered or (not group.is_member and group.are_all(State.COMPLETE)):
        return moves.recover(group, seen)
    if group.owner in seen.disks and (correction := _corrected(group, seen)):
        return correction
    if group.blocked_pods and not is_move and group.request is Request.FINAL_SYNC:
        return Write(
            release=group.blocked_pods
        )  # The drain of a machine that is down moves nothing.
    if is_move or group.blocked_pods:
        return moves.move(group, seen)
    if group.request is Request.FINAL_SYNC:
        return _final_sync(group, seen)
    return _reopened(group, seen) or routine.decide(group, seen)


def _found_copies(group: Group, seen: Observation) -> dict[str, VolumeRecord]:
    """Return updated records for volumes whose machine has left the cluster, each naming the newest
    copy that another machine has.

    Restoring a cluster from a backup resets the records, but a recovery needs to know where the
    copies are.
    """
    found = {}
    for volume in (each for each in group.volumes if each.record.state is State.NEW):
        holders = [node for node, disk in seen.disks.items() if volume.name in disk.copies]
        moments = {node: seen.moment(node, volume) for node in holders}
        node = max(moments, key=moments.__getitem__, default="")
        known = volume.record.holder
        if node and node != known and (not known or moments[node] > volume.record.moment):
            replica = seen.disks[node].copies[volume.name]
            found[volume.name] = replace(
                _described(group, volume),
                identity=replica.identity,
                version=replica.version,
                holder=node,
                moment=moments[node],
                generation=int(seen.now),  # This exceeds any that the owner has marked.
            )
    return found


def _corrected(group: Group, seen: Observation) -> Step | None:
    """Return the step that corrects the volumes' records by what the machines have reported, or
    that registers new directories on their machine. Return None if neither is needed.
    """
    records = {each.name: _checked(group, seen, each) for each in group.volumes}
    if any(records[each.name] != each.record for each in group.volumes):
        return Write(records)
    new = [each for each in group.volumes if each.record.state is State.NEW]
    # The user may still bring a missing directory, as after a restore without volumes.
    if present := tuple(each for each in new if seen.directory(group, each).exists):
        return Adopt(present, partial(_adopted, group, present))
    return None


def _checked(group: Group, seen: Observation, volume: Volume) -> VolumeRecord | None:
    record, mark = _described(group, volume), seen.directory(group, volume).mark
    why = seen.mismatch(group, volume)
    if record.state is State.NEW and record.holder:
        return None  # The owner has joined, and its files need not descend from that copy.
    if record.state is State.NEW:
        return replace(record, problem=why) if why else record
    if mark and not mark.identity:
        return None  # The driver gives the restored files a new identity.
    if why:
        return replace(steps.reopened(record), state=State.UNFIT, problem=why)
    if record.state is State.UNFIT:
        return replace(record, state=State.OPEN, problem="", tried=0.0)
    holder = record.holder
    is_lost = holder in seen.disks and not seen.has_copy(holder, volume)
    if holder and (is_lost or holder not in group.hosts):
        return replace(steps.reopened(record), holder="", moment=0.0, tried=0.0)
    return record


def _described(group: Group, volume: Volume) -> VolumeRecord:
    names = {*(each.name for each in group.volumes), *group.partners} - {volume.name}
    is_copied = volume.interval is not None
    return replace(volume.record, together=tuple(sorted(names)), is_copied=is_copied)


def _adopted(group: Group, volumes: tuple[Volume, ...], error: DiskError | None) -> Write:
    if error is None:
        return Write(steps.changed(volumes, state=State.OPEN, problem=""))
    if group.request or group.blocked_pods:
        return steps.failed(group, str(error))
    return Write(steps.changed(volumes, problem=str(error)), wait=RETRY)


def _final_sync(group: Group, seen: Observation) -> Step:
    """Return the next step in copying the last writes of a stopped node's volumes to another
    machine.

    No pod may mount the volumes until that node runs again, so that the copies stay up to date.
    """
    own = seen.disks.get(group.owner)
    if own and own.node_runs:
        ended = steps.changed(group.volumes, **steps.NO_REQUEST)
        return Write({name: steps.reopened(record) for name, record in ended.items()})
    volumes = group.copied
    if volumes and all(each.record.state is State.COMPLETE for each in volumes):
        return Write(wait=POLL)
    if own is None:
        return steps.failed(group, seen.why_unreachable(group.owner))
    if not volumes or not group.holder or group.is_any(State.NEW, State.UNFIT):
        return steps.failed(group, "the volume has no copy to bring up to date, or is damaged")
    if group.holder not in seen.disks:
        return steps.failed(group, seen.why_unreachable(group.holder))
    if any(each.record.is_mountable for each in volumes):
        return Write(steps.changed(volumes, state=State.CLOSED, since=seen.now))

    def then(attempt: Attempt) -> Write:
        if isinstance(attempt.outcome, DiskError):
            return steps.failed(group, str(attempt.outcome))
        return Write(steps.noted(volumes, group.holder, attempt))

    return Send(steps.order(group, volumes, group.holder), then)


def _reopened(group: Group, seen: Observation) -> Write | None:
    """Return the step that lets pods mount the volumes again after a move or shutdown has ended, or
    None if they already may.

    A volume whose copy has all of its writes stays blocked until its node runs, so that the copy
    stays up to date.
    """
    own = seen.disks.get(group.owner)
    stays_complete = group.is_any(State.COMPLETE) and not (own and own.node_runs)
    records = {
        name: record
        if stays_complete and record.state is State.COMPLETE
        else steps.reopened(record)
        for name, record in steps.changed(group.volumes, target="").items()
    }
    if any(records[each.name] != each.record for each in group.volumes):
        return Write(records)
    return Write(wait=POLL) if stays_complete else None
