"""Plans `podling volume recover`, which starts volumes from their copies.

Its functions raise LauncherError and ApiError.
"""

from collections.abc import Iterator, Sequence, Set
from dataclasses import dataclass

from podling.diagnosis import local_volumes, volume_safety
from podling.diagnosis.local_volumes import Volume, machine_of
from podling.kube.objects import timestamps
from podling.kube.objects.volume_state import State
from podling.operate.volumes.commands.records import Records, VolumeError


@dataclass(frozen=True, slots=True)
class Plan:
    """The volumes that a recovery would start from their copies."""

    asked: Sequence[Volume]
    """The volumes for which a recovery is requested. One is enough for each group of volumes that
    share pods.
    """
    covered: Sequence[Volume]
    """All volumes to report on in the recovery's plan.

    With `--all`, this includes lost volumes that cannot be recovered because they have no copy.
    """
    gone: Sequence[str]
    """The removed machines that had these volumes. The user must confirm that they are off."""
    promoted: Set[str] = frozenset()
    """The names of the volumes that would start from their standbys."""

    def describe(self, now: float) -> Iterator[str]:
        """Yield a line for each volume that says which writes the recovery would lose."""
        for volume in self.covered:
            age, holder = volume.copy_age(now), machine_of(volume.holder)
            if volume.name in self.promoted:
                yield _loss_of_standby(volume, now)
            elif age is None or volume.record is None:
                yield f"{volume} has no copy, and is not recovered; see: podling status"
            elif volume.state is State.COMPLETE:
                yield f"{volume} loses nothing, because its copy on {holder} is complete"
            else:
                yield (
                    f"{volume} loses up to {volume_safety.seconds(age)} of writes: all since "
                    f"{timestamps.format_time(volume.record.moment)}, the moment of its copy on "
                    f"{holder}"
                )


def plan(records: Records, claim: str | None, now: float) -> Plan:
    """Plan the recovery of one claim's volume, or of all lost volumes if the claim is None."""
    members = records.members()

    def is_lost(volume: Volume) -> bool:
        is_estranged = volume.roles is not None and volume.roles.is_estranged
        return volume.owner not in members or volume.state is State.UNFIT or is_estranged

    known = [each for each in records.volumes() if each.owner]
    if claim is None:
        if not any(each.record for each in known) and (why := records.why_none()):
            raise VolumeError(why)
        if not (lost := list(filter(is_lost, known))):
            for owner, volume in {each.owner: each for each in known}.items():
                if not records.is_up(members[owner]):
                    raise _still_a_member(volume, is_up=False)
    else:
        lost = [volume := records.find(claim)]
        if not is_lost(volume):
            raise _still_a_member(volume, is_up=records.is_up(members[volume.owner]))
    wanted = {each.name for each in lost if each.spare}
    if lost and not wanted:
        is_gone = lost[0].owner not in members
        remedy = volume_safety.after_removal if is_gone else volume_safety.without_data
        raise VolumeError(f"{lost[0]} cannot be recovered. {remedy(lost[0])}")
    asked, covered = [], {each.name: each for each in lost}
    for group in local_volumes.groups(known):
        if first := next((each for each in group if each.name in wanted), None):
            asked.append(first)
            covered |= {each.name: each for each in group}
    gone = sorted({machine_of(each.owner) for each in asked if each.owner not in members})
    promoted = {name for name, each in covered.items() if each.recovers_from_standby}
    return Plan(asked, records.reported(sorted(covered.values(), key=str), now), gone, promoted)


def _loss_of_standby(volume: Volume, now: float) -> str:
    assert volume.roles and volume.roles.standby
    standby, until = f"standby on {machine_of(volume.standby)}", volume.roles.standby.current_until
    if volume.current_standby:
        loss = f"loses no synchronous commit, because its {standby} is current"
    elif until:
        loss = (
            f"loses up to {volume_safety.seconds(max(now - until, 0))} of commits: those since "
            f"{timestamps.format_time(until)}, when its {standby} was last current"
        )
    else:
        loss = f"may lose any number of commits, because its {standby} is not known to be recent"
    weaknesses = ", ".join(volume.roles.weaknesses)
    more = f". It may lose more, because of: {weaknesses}" if weaknesses else ""
    return f"{volume} {loss}{more}"


def _still_a_member(volume: Volume, *, is_up: bool) -> VolumeError:
    machine = machine_of(volume.owner)
    if is_up:
        return VolumeError(
            f"{volume} is on {machine}, which is up. To bring it to another machine without loss: "
            f"podling volume move {volume} NODE"
        )
    if volume.current_standby:
        return VolumeError(
            f"{volume} needs no recovery: its {volume.spare} takes over from {machine} by itself; "
            "see: podling status"
        )
    return VolumeError(
        f"{volume} is on {machine}, which is still a member and may come back with newer data. If "
        f"it is lost, first run: podling machine remove {machine}"
    )
