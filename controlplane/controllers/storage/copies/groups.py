"""The volumes of one node that pods use together, which are copied and moved as one. Pure."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from podling.controlplane.controllers.storage.copies.disks import Disk
from podling.kube.objects import meta, own_volumes, pod_state, timestamps, volume_placement
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_placement import Directory, Placement, Request, State

STRANDING = 30.0
"""The seconds after a move in which a scheduler with an old cache may choose the former owner."""


@dataclass(frozen=True, slots=True)
class Volume:
    name: str
    folder: str
    record: Placement
    interval: float | None = volume_placement.DEFAULT_INTERVAL
    """The seconds between its copies, or None if it gets none."""
    pause: float = own_volumes.PAUSE
    mistake: str = ""
    """What is wrong with its claim's annotation."""


@dataclass(frozen=True, slots=True)
class Host:
    """A machine other than the owner, as a place for a group."""

    is_ready: bool = True
    is_cordoned: bool = False
    has_replica: bool = True
    has_sibling: bool = False
    """Whether it has a volume of another member of the same StatefulSet."""
    refusal: str = ""
    """Why the pods could never run there, whatever else does."""


@dataclass(frozen=True, slots=True)
class Group:
    owner: str
    volumes: tuple[Volume, ...]
    """In the order of their names."""
    pods: tuple[Object, ...] = ()
    """The pods that claim any of them, in any phase and on any node."""
    is_member: bool = True
    """Whether the owner's machine belongs to the cluster."""
    hosts: Mapping[str, Host] = field(default_factory=dict)
    partners: Mapping[str, str] = field(default_factory=dict)
    """The node of each volume that is used with these, but has another owner."""
    obstacle: Callable[[str], str] = lambda node: ""
    """Returns why the scheduler would not put the pods on a node now, or ""."""
    followers: tuple[Object, ...] = ()
    """Pods like those that will use the volumes after a move."""

    @property
    def held(self) -> list[Object]:
        """The pods for which a drain waits until the volumes have moved."""
        return [pod for pod in self.pods if is_held(pod) and pod_state.node_name(pod) == self.owner]

    @property
    def writers(self) -> list[Object]:
        """The owner's pods that nobody has told to stop."""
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
        """The pods that were bound to the former owner, where they can never start.

        Later ones name that node themselves, so replacing them would never end.
        """
        return [
            pod
            for pod in self.pods
            if pod_state.is_active(pod)
            and pod_state.node_name(pod) not in ("", self.owner)
            and created(pod) < self.arrived + STRANDING
        ]

    @property
    def request(self) -> Request:
        asked = {each.record.request for each in self.volumes}
        order = Request.RECOVER, Request.EVACUATE, Request.MOVE, Request.REST
        return next((each for each in order if each in asked), Request.NONE)

    @property
    def target(self) -> str:
        return next((each.record.target for each in self.volumes if each.record.target), "")

    @property
    def holder(self) -> str:
        """The node with the newest copy. It has one of all that were copied with it."""
        copied = (each.record for each in self.volumes if each.record.holder)
        return max(copied, key=lambda record: record.moment, default=_NO_COPY).holder

    @property
    def is_changing(self) -> bool:
        """Whether it is asked to do more than be copied, so that its pods matter."""
        return bool(self.request or self.held or self.target or self.stranded)

    def are_all(self, *states: State) -> bool:
        return all(each.record.state in states for each in self.volumes)

    def is_any(self, *states: State) -> bool:
        return any(each.record.state in states for each in self.volumes)


@dataclass(frozen=True, slots=True)
class Seen:
    """The machines' answers. The owner's is the latest, so its marks are behind no copy here."""

    now: float
    disks: Mapping[str, Disk]
    errors: Mapping[str, str] = field(default_factory=dict)
    objections: Mapping[str, str] = field(default_factory=dict)
    """For each node that was examined for a move, what it lacks to run the pods, or ""."""

    def silence(self, node: str) -> str:
        return self.errors.get(node, f"the node {node} is not ready")

    def directory(self, group: Group, volume: Volume) -> Directory:
        return self.disks[group.owner].owned[volume.folder].directory

    def has_copy(self, node: str, volume: Volume) -> bool:
        """Whether a machine has the recorded copy, or a later one."""
        held = self.disks[node].copies.get(volume.name) if node in self.disks else None
        record = volume.record
        return bool(held and held.identity == record.identity and held.version >= record.version)

    def misfit(self, group: Group, volume: Volume) -> str:
        """Return why the owner's directory is not the volume, or "". The owner must have answered.

        A copy may be newer than the record says, if a leader died before it wrote that.
        """
        found, record = self.directory(group, volume), volume.record
        if why := volume_placement.misfit(record, found):
            return why
        for disk in self.disks.values():
            held, mark = disk.copies.get(volume.name), found.mark
            if held and mark and held.identity == mark.identity and held.version > mark.version:
                return volume_placement.OUTDATED
        return ""


_NO_COPY = Placement(format=volume_placement.FORMAT, cluster=0, identity="")


def created(pod: Object) -> float:
    return timestamps.parse_time(meta.metadata(pod)["creationTimestamp"])


def is_held(pod: Object) -> bool:
    return meta.is_deleting(pod) and volume_placement.FINALIZER in meta.finalizers(pod)
