"""Decides the steps that move a group of volumes to another node, or recover it there. Pure.

The target machine creates the volumes' directories before any PersistentVolume is changed to name
it, so a move can be cancelled until then. Once one PersistentVolume names the target, the move must
finish, or the volumes of one pod would end up on two nodes.
"""

from collections.abc import Mapping
from functools import partial
from typing import Final

from msgspec.structs import replace

from podling.controlplane.controllers.storage.copies import destinations, steps
from podling.controlplane.controllers.storage.copies.disks import (
    Arrival,
    DiskError,
    HolderError,
    InUse,
)
from podling.controlplane.controllers.storage.copies.groups import (
    Group,
    Observation,
    Volume,
    created,
)
from podling.controlplane.controllers.storage.copies.steps import (
    POLL,
    Arrive,
    Attempt,
    Examine,
    Send,
    Step,
    Write,
)
from podling.kube.objects import meta, own_volumes, pod_state
from podling.kube.objects.volume_state import Request, State, Version, VolumeRecord

WRITERS_SECONDS: Final = 30.0
"""The seconds that a drain's volume move waits for the volumes' remaining pods to be evicted,
before it is cancelled.
"""
STOPPING_POLL: Final = 0.25


def move(group: Group, seen: Observation) -> Step:
    """Return the next step in moving volumes to another node without losing writes, for a user's
    command or a drain.
    """
    asked = (each.record for each in group.volumes if each.record.request is Request.MOVE)
    wanted = next((record.destination for record in asked), "")
    if wanted == group.owner:
        return Write(steps.changed(group.volumes, **steps.NO_REQUEST))
    for record in (each.record for each in group.volumes):
        if record.state in (State.NEW, State.UNFIT):
            return steps.failed(group, record.problem or seen.why_unreachable(group.owner))
    target = group.target
    if not target or wanted not in ("", target):
        return _begin(group, seen, wanted)
    if target not in seen.disks:
        return steps.failed(group, seen.why_unreachable(target))
    if any(each.record.target != target or each.record.is_mountable for each in group.volumes):
        return Write(_closed(steps.changed(group.volumes), target, seen.now))
    if group.owner in seen.disks and (waiting := _for_writers(group, seen)):
        return waiting
    if group.are_all(State.COMPLETE) and all(e.record.holder == target for e in group.volumes):
        return Write(steps.changed(group.volumes, state=State.ARRIVING))
    if group.owner not in seen.disks:
        return steps.failed(group, seen.why_unreachable(group.owner))
    return Send(steps.order(group, group.volumes, target), partial(_completed, group))


def _begin(group: Group, seen: Observation, wanted: str) -> Step:
    if group.owner not in seen.disks and not group.are_all(State.COMPLETE):
        return steps.failed(group, seen.why_unreachable(group.owner))
    if group.request is Request.MOVE:
        for pod in group.writers:
            if meta.controller_of(pod) is None:
                why = f"nothing would replace the pod {meta.name(pod)}, so delete it first"
                return steps.failed(group, why)
    try:
        target = destinations.for_move(group, seen, wanted)
    except destinations.NoMachineFits as error:
        return steps.failed(group, str(error))
    if group.followers and target not in seen.unmet_needs:
        return Examine(target)
    if group.blocked_pods or not group.writers or not group.are_all(State.OPEN):
        return Write(_closed(steps.changed(group.volumes), target, seen.now))

    def then(attempt: Attempt) -> Write:
        """Return the step that bars new pods from the volumes, after the bulk of their data was
        sent while the pods ran.

        If that transfer failed because the volumes change too fast, they still move, with a longer
        outage.
        """
        if isinstance(attempt.outcome, HolderError):
            return steps.failed(group, str(attempt.outcome))
        records = steps.changed(group.volumes)
        if not isinstance(attempt.outcome, DiskError):
            records = steps.noted(group.volumes, target, attempt)
        return Write(_closed(records, target, attempt.began + attempt.took))

    return Send(replace(steps.order(group, group.volumes, target), is_optional=True), then)


def _closed(
    records: Mapping[str, VolumeRecord], target: str, now: float
) -> dict[str, VolumeRecord]:
    return {
        name: replace(
            record,
            state=State.CLOSED if record.is_mountable else record.state,
            since=now,
            target=target,
            failure="",
        )
        for name, record in records.items()
    }


def _for_writers(group: Group, seen: Observation) -> Write | None:
    """Return the step that stops the volumes' pods or waits for their eviction, if
    any still run.
    """
    since = group.volumes[0].record.since
    for pod in group.writers:
        # The scheduler binds no pod of a closed volume, so this one would never follow it.
        if created(pod) > since:
            return steps.failed(
                group,
                f"the new pod {meta.name(pod)} names the node {group.owner}, "
                "so it could not follow the volume",
            )
    if group.writers and group.request:
        return Write(stop=group.writers, wait=STOPPING_POLL)
    if group.writers and not since <= seen.now < since + WRITERS_SECONDS:
        return steps.failed(group, f"the pod {meta.name(group.writers[0])} still uses the volume")
    return Write(wait=POLL) if group.writers else None


def _completed(group: Group, attempt: Attempt) -> Write:
    if not isinstance(attempt.outcome, DiskError):
        return Write(steps.noted(group.volumes, group.target, attempt))
    is_stopping = any(
        meta.metadata(pod).get("deletionGracePeriodSeconds")
        and pod_state.node_name(pod) == group.owner
        for pod in group.pods
    )
    is_early = attempt.began < group.volumes[0].record.since + WRITERS_SECONDS
    if isinstance(attempt.outcome, InUse) and (is_stopping or is_early):
        return Write(wait=STOPPING_POLL)
    return steps.failed(group, str(attempt.outcome))


def recover(group: Group, seen: Observation) -> Step:
    """Return the next step in recovering volumes from their copy on another machine, after the
    originals were lost.
    """
    why, holder = "", group.holder
    if not _is_lost(group, seen):
        why = f"the machine of {group.owner} is a member of the cluster, and may have newer data"
    elif holder not in group.hosts:
        why = "the volume has no copy on any machine of the cluster"
    elif holder not in seen.disks:
        why = seen.why_unreachable(holder)
    elif copied := [each for each in group.volumes if seen.has_copy(holder, each)]:
        return Write(steps.changed(copied, state=State.ARRIVING, target=holder, failure=""))
    else:
        why = f"the volume's copy on {holder} has disappeared"
    return steps.failed(group, why) if group.request else Write(wait=POLL)


def _is_lost(group: Group, seen: Observation) -> bool:
    if not group.is_member or group.is_forfeited:
        return True
    return group.owner in seen.disks and any(seen.mismatch(group, each) for each in group.volumes)


def arrive(group: Group, seen: Observation) -> Step:
    """Return the last step of a move, in which the target node turns its copies into the volumes
    themselves.
    """
    target, own, is_lost = group.target, seen.disks.get(group.owner), _is_lost(group, seen)
    is_bound = target in group.partners.values()
    if target not in group.hosts:
        return steps.failed(group, f"the machine of {target} was removed")
    if not (is_lost or is_bound):
        if not all(each.record.target for each in group.volumes):
            return steps.failed(group, "the move was interrupted")
        if own is None and group.request is Request.RECOVER:
            return Write(wait=POLL)  # It has rejoined, and may have mounted the volumes.
        if own and not all(_is_closed(group, seen, each) for each in group.volumes):
            return steps.failed(
                group, f"the machine of {group.owner} is back, and has the volume again"
            )
    moving = [
        each
        for each in group.volumes
        if each.record.target or (is_lost and seen.has_copy(target, each))
    ]
    if any(each.record.state is not State.ARRIVING for each in moving):
        return Write(steps.changed(moving, state=State.ARRIVING, target=target))
    if group.fenced:
        return Write(stop=group.fenced, is_forced=True, wait=STOPPING_POLL)
    if own and any(own.owned[each.folder].is_used for each in moving):
        return Write(stop=group.writers, wait=POLL)
    arrivals = {
        each.name: Arrival(
            own_volumes.folder_on(target, each.folder), each.record.identity, each.record.version
        )
        for each in moving
    }

    def then(outcome: Mapping[str, Version] | DiskError) -> Write:
        if not isinstance(outcome, DiskError):
            return _arrived(group, seen, outcome)
        if own and not (is_lost or is_bound):
            return steps.failed(group, str(outcome))
        return Write(steps.changed(moving, problem=str(outcome)), wait=POLL)

    return Arrive(target, arrivals, then)


def _is_closed(group: Group, seen: Observation, volume: Volume) -> bool:
    mark = seen.directory(group, volume).mark
    return mark is not None and mark.closed >= volume.record.generation


def _arrived(group: Group, seen: Observation, versions: Mapping[str, Version]) -> Write:
    own, records = seen.disks.get(group.owner), {}
    for each in (volume for volume in group.volumes if volume.name in versions):
        # On a machine that was down, the user may have edited the files.
        is_whole = bool(own and own.node_runs) and _is_closed(group, seen, each)
        mark = seen.directory(group, each).mark if is_whole else None
        records[each.name] = replace(
            steps.reopened(each.record),
            **steps.NO_REQUEST,
            version=versions[each.name],
            handed_over=mark.version if mark else None,
            arrived=seen.now,
            took=0.0,
            # A machine that is being removed is the last choice for the next copy.
            refused=group.owner if group.request is Request.EVACUATE else "",
            problem="",
        )
    return Write(records, owner=group.target)
