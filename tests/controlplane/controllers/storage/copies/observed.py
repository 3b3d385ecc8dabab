"""A group of two volumes, and what the machines report about it, for tests of the plan."""

from podling.controlplane.controllers.storage.copies.disks import Disk, Owned, Replica
from podling.controlplane.controllers.storage.copies.groups import Group, Host, Observation, Volume
from podling.kube.objects.volume_state import Directory, Mark
from tests.kube.objects.placed import VERSION, record

NOW = 1_800_000_000.0


def group(v, w=None, **facts):
    """The volumes v and w on the node a, with their copies on b."""

    def volume(name, other, fields):
        usual = {"holder": "b", "moment": NOW - 9, "tried": NOW - 9, "together": (other,)}
        return Volume(name, f"local.podling.io/a/{name}", record(**usual | fields))

    volumes = volume("v", "w", v), volume("w", "v", v if w is None else w)
    return Group("a", volumes, **{"hosts": {"b": Host(), "c": Host()}} | facts)


def seen(closed=3, *, off="", node_runs=True, is_used=False, exists=True, copies="vw"):
    owned = Owned(Directory(Mark("id", VERSION, closed), exists), is_used)
    disks = {
        "a": Disk(node_runs, owned={f"local.podling.io/a/{name}": owned for name in "vw"}),
        "b": Disk(copies={name: Replica(7, "id", VERSION) for name in copies}),
        "c": Disk(),
    }
    return Observation(NOW, {node: disk for node, disk in disks.items() if node not in off})
