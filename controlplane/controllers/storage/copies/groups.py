"""Describes a group: the volumes on one node that share pods, and are copied and moved together."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from podling.controlplane.controllers.storage.copies.disks import Disk
from podling.kube.objects import meta, own_volumes, pod_state, timestamps, volume_state
from podling.kube.objects.meta import Object
from podling.kube.objects.standing_orders import Loss
from podling.kube.objects.volume_state import Directory, Request, State, VolumeRecord

STRANDING_SECONDS = 30.0
"""The seconds after a volume's move in which a scheduler with a stale cache may still put the
volume's pods on its former node.
"""


@dataclass(frozen=True, slots=True)
class Volume:
    name: str
    folder: str
    record: VolumeRecord
    interval: float | None = volume_state.DEFAULT_INTERVAL
    """The seconds between two copies of the volume, or None if it is not copied."""
    pause: float = own_volumes.PAUSE
    annotation_error: str = ""
    """Why the copy interval on the volume's claim is invalid, or ""."""
    names_interval: bool = False
    """Whether the interval is from the volume's claim, and not the default."""
    loss: Loss | None = None
    """Set if the holder of its copy has revoked its lease, on the user's standing order."""


@dataclass(frozen=True, slots=True)
class Host:
    """A machine to which a group of volumes could be copied or moved."""

    is_ready: bool = True
    is_cordoned: bool = False
    has_control_plane: bool = True
    has_sibling: bool = False
    """Whether the machine has a volume of another member of the same StatefulSet."""
    why_unsuitable: str = ""
    """Why the pods' node selectors or tolerations rule this machine out, or ""."""


@dataclass(frozen=True, slots=True)
class Group:
    """The volumes on one node that share pods, and what the controller knows about them."""

    owner: str
    volumes: tuple[Volume, ...]
    """The group's volumes, sorted by name."""
    pods: tuple[Object, ...] = ()
    """The pods that claim any of the volumes, in any phase and on any node."""
    is_member: bool = True
    """Whether the machine that has the volumes still belongs to the cluster."""
    hosts: Mapping[str, Host] = field(default_factory=dict)
    partners: Mapping[str, str] = field(default_factory=dict)
    """The other volumes that the group's pods use but that are stored on another node, each with
    that node.
    """
    why_unschedulable: Callable[[str], str] = lambda node: ""
    """Returns why the scheduler would not put the pods on a node now, or ""."""
    followers: tuple[Object, ...] = ()
    """The pods that must be able to run on the node to which the volumes move."""
    is_reconfigured: bool = False
    """Whether `settings` has changed since the controller last acted on it."""

    @property
    def settings(self) -> object:
        """What the volumes' claims say about their copies."""
        return [(e.name, e.interval, e.pause, e.annotation_error) for e in self.volumes]

    @property
    def copied(self) -> list[Volume]:
        """The volumes for which copying is turned on."""
        return [each for each in self.volumes if each.interval is not None]

    @property
    def blocked_pods(self) -> list[Object]:
        """The evicted pods that a finalizer keeps until the volumes have moved."""
        return [
            pod for pod in self.pods if is_blocked(pod) and pod_state.node_name(pod) == self.owner
        ]

    @property
    def writers(self) -> list[Object]:
        """The pods that use the volumes on their node, and that are not finished or
        being deleted.
        """
        return [
            pod
            for pod in self.pods
            if pod_state.is_active(pod) and pod_state.node_name(pod) == self.owner
        ]

    @property
    def arrived(self) -> float:
        return max(each.record.arrived for each in self.volumes)

    @property
    def stranded(self) -> list[Object]:
        """The pods that were scheduled to the volumes' former node around the time of a move, and
        so can never start.

        Pods that were created well after the move are not included. They must have that node in
        their spec, so replacing them would not help.
        """
        return [
            pod
            for pod in self.pods
            if pod_state.is_active(pod)
            and pod_state.node_name(pod) not in ("", self.owner)
            and created(pod) < self.arrived + STRANDING_SECONDS
        ]

    @property
    def request(self) -> Request:
        asked = {each.record.request for each in self.volumes}
        order = Request.RECOVER, Request.EVACUATE, Request.MOVE, Request.FINAL_SYNC
        return next((each for each in order if each in asked), Request.NONE)

    @property
    def target(self) -> str:
        return next((each.record.target for each in self.volumes if each.record.target), "")

    @property
    def holder(self) -> str:
        """The node that has the newest copy of the group's volumes, or ""."""
        copied = (each.record for each in self.volumes if each.record.holder)
        return max(copied, key=lambda record: record.moment, default=_NO_COPY).holder

    @property
    def is_changing(self) -> bool:
        """Whether the volumes need more than routine copying: a command's request, a drain or a
        move is under way, or pods are left on the former node.
        """
        is_asked = self.request or self.is_forfeited
        return bool(is_asked or self.blocked_pods or self.target or self.stranded)

    @property
    def is_forfeited(self) -> bool:
        """Whether the volumes' pods are fenced, and are to start from the copies."""
        return all(each.loss for each in self.volumes)

    @property
    def fenced(self) -> list[Object]:
        """The pods of forfeited volumes whose deletion would wait for the lost node.

        Later ones must have that node in their spec, so replacing them would not help.
        """
        times = [each.loss.time for each in self.volumes if each.loss and self.is_forfeited]
        return [
            pod
            for pod in self.pods
            if pod_state.node_name(pod) == self.owner
            and any(created(pod) < time + STRANDING_SECONDS for time in times)
            and meta.metadata(pod).get("deletionGracePeriodSeconds") != 0
            and not pod_state.is_finished(pod)
        ]

    def are_all(self, *states: State) -> bool:
        return all(each.record.state in states for each in self.volumes)

    def is_any(self, *states: State) -> bool:
        return any(each.record.state in states for each in self.volumes)


@dataclass(frozen=True, slots=True)
class Observation:
    """What the machines have reported about a group's directories and copies.

    The machine that has the volumes is asked last. So if a copy is newer than the volume's
    directory, that directory really has gone back to older data.
    """

    now: float
    disks: Mapping[str, Disk]
    errors: Mapping[str, str] = field(default_factory=dict)
    unmet_needs: Mapping[str, str] = field(default_factory=dict)
    """For each node that was checked as the target of a move, the image or host path that it lacks
    for the pods, or "".
    """
    took: float = 0.0
    """The seconds before `now` at which the first machine was asked."""

    def moment(self, node: str, volume: Volume) -> float:
        """Return a Unix time before which all writes to a volume are in its copy on a node."""
        disk = self.disks[node]
        if (age := disk.ages.get(volume.name)) is None:
            return disk.moments.get(volume.name, 0.0)
        return self.now - self.took - age

    def has_former_directory(self, node: str, volume: Volume) -> bool:
        """Return whether a node still has the directory that the volume's last move left there."""
        owned = self.disks[node].owned.get(own_volumes.folder_on(node, volume.folder))
        mark, record = owned.directory.mark if owned else None, volume.record
        return bool(mark and (mark.identity, mark.version) == (record.identity, record.handed_over))

    def why_unreachable(self, node: str) -> str:
        return self.errors.get(node, f"the node {node} is not ready")

    def directory(self, group: Group, volume: Volume) -> Directory:
        return self.disks[group.owner].owned[volume.folder].directory

    def has_copy(self, node: str, volume: Volume) -> bool:
        """Return whether a node stores a copy of the volume that is at least as new as the version
        in the volume's record.
        """
        replica = self.disks[node].copies.get(volume.name) if node in self.disks else None
        record = volume.record
        return bool(
            replica and replica.identity == record.identity and replica.version >= record.version
        )

    def mismatch(self, group: Group, volume: Volume) -> str:
        """Return why the directory on the volume's node does not hold the volume's current data, or
        "" if it does.

        That node must have answered. The directory's version is also compared with those of the
        copies, which can be newer than the volume's record if a leader died before it could update
        that.
        """
        found, record = self.directory(group, volume), volume.record
        if why := volume_state.mismatch(record, found):
            return why
        for disk in self.disks.values():
            replica, mark = disk.copies.get(volume.name), found.mark
            if (
                replica
                and mark
                and replica.identity == mark.identity
                and replica.version > mark.version
            ):
                return volume_state.OUTDATED
        return ""


_NO_COPY = VolumeRecord(format=volume_state.FORMAT, cluster=0, identity="")


def created(pod: Object) -> float:
    return timestamps.parse_time(meta.metadata(pod)["creationTimestamp"])


def is_blocked(pod: Object) -> bool:
    return meta.is_deleting(pod) and volume_state.FINALIZER in meta.finalizers(pod)
