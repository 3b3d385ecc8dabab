"""Moves a volume to a node that the user has chosen."""

from podling.diagnosis import volume_safety
from podling.diagnosis.local_volumes import Volume, machine_of
from podling.kube.objects.volume_state import Request, State
from podling.operate.volumes.commands.records import Records, VolumeError


def begin(records: Records, claim: str, place: str) -> Volume | None:
    """Request a move to a node or machine, and return the volume, or None if it is there already.

    Raises LauncherError and ApiError.
    """
    volume, members = records.find(claim), records.members()
    node = place if place in members else f"node-{place}"
    if node not in members:
        raise VolumeError(f"no machine has the node {place}; the nodes are: {', '.join(members)}")
    assert volume.record is not None
    machine = machine_of(volume.owner)
    if volume.owner not in members:
        raise VolumeError(f"{machine} has left the cluster. {volume_safety.after_removal(volume)}")
    if volume.state is State.UNFIT:
        remedy = volume_safety.without_data(volume)
        raise VolumeError(f"{machine} does not have the data of {volume}. {remedy}")
    if (volume.request, volume.record.destination) == (Request.MOVE, node):
        return volume
    if volume.target or volume.request not in (Request.NONE, Request.FINAL_SYNC):
        raise VolumeError(f"{volume} is moving already; see: podling volume list")
    if node == volume.owner:
        return None
    if volume.request is Request.FINAL_SYNC:  # Another request would give up its complete copy.
        raise VolumeError(
            f"{volume} is on {machine}, which is down: run `podling up` there, or if it stays "
            f"away: podling machine remove {machine}"
        )
    records.ask(volume, Request.MOVE, node)
    return volume
