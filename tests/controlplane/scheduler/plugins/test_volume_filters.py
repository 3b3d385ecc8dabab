"""The plug-ins about volumes that only filter."""

from typing import Any

import pytest

from podling.controlplane.scheduler.plugins.node_volume_limits import NodeVolumeLimits
from podling.controlplane.scheduler.plugins.pod_topology_spread import ZONE
from podling.controlplane.scheduler.plugins.volume_restrictions import IN_USE, VolumeRestrictions
from podling.controlplane.scheduler.plugins.volume_zone import NO_ZONE, VolumeZone
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.preemption import Preemption, preempt
from podling.controlplane.scheduler.profiles import Listers, default_profile
from podling.controlplane.scheduler.snapshot import Snapshot
from tests.controlplane.scheduler.objects import a_node, a_pod, mounts, reader, verdicts
from tests.twin import objects as a


def claiming(claim: str, name: str = "p", **more: Any) -> PodInfo:
    volume = {"name": "v", "persistentVolumeClaim": {"claimName": claim}}
    return a_pod(name, volumes=[volume], **more)


def test_a_claim_for_one_pod_is_free_on_no_node_unless_its_user_is_preempted() -> None:
    get = reader(*(claim(name, accessModes=["ReadWriteOncePod"]) for name in ("data", "other")))
    user, pod = claiming("data", "user"), claiming("data", priority=1)
    nodes = (a_node("n1", [a_pod("bystander")]), a_node("n2", [user]))
    assert verdicts(VolumeRestrictions(get), pod, *nodes) == [[IN_USE]] * 2
    assert verdicts(VolumeRestrictions(get), claiming("other"), *nodes) == [[]] * 2
    profile = default_profile(Listers(storage=get))
    assert preempt(pod, Snapshot.of(nodes), profile, ()) == Preemption("n2", (user,))


def claim(name, **spec):
    return a.meta(a.claim(name, **spec), namespace="default")


def bound(name, labels=None, **spec):
    volume = a.meta(a.thing("PersistentVolume", name, spec=spec), labels=labels)
    return claim(name, volumeName=name), volume


def test_only_exclusive_claims_and_disks_keep_pods_apart():
    def disks(*names):
        return [{"name": name, "iscsi": {"iqn": name}} for name in names]

    plugin = VolumeRestrictions(
        reader(claim("shared"), claim("own", accessModes=["ReadWriteOncePod"]))
    )
    there = a_pod("there", volumes=mounts("shared", "absent") + disks("x", "y"))
    node = a_node(running=[a_pod("bystander"), there])
    assert verdicts(plugin, a_pod(volumes=mounts("shared", "absent", "own")), node) == [[]]
    assert verdicts(plugin, a_pod(volumes=disks("z", "y")), node) == [
        ["node(s) had no available disk"]
    ]
    assert plugin.prepare(a_pod(volumes=mounts("shared")), Snapshot.of([node])) is None


REGION = "topology.kubernetes.io/region"
OLD_ZONE = "failure-domain.beta.kubernetes.io/zone"
OLD_REGION = "failure-domain.beta.kubernetes.io/region"


@pytest.mark.parametrize(
    ("volume", "node", "fits"),
    [
        ({ZONE: "a__b"}, {ZONE: "b"}, True),
        ({ZONE: "a__b"}, {ZONE: "c"}, False),
        ({ZONE: "a"}, {}, True),
        ({ZONE: "a"}, {REGION: "a"}, False),
        ({"other": "a"}, {ZONE: "b"}, True),
        ({ZONE: "a", REGION: "x"}, {ZONE: "a", REGION: "y"}, False),
        ({OLD_ZONE: "a", OLD_REGION: "x"}, {ZONE: "a", REGION: "x"}, True),
        ({OLD_ZONE: "a"}, {ZONE: "b"}, False),
        ({OLD_ZONE: "a"}, {OLD_ZONE: "a", ZONE: "b"}, True),
        ({OLD_REGION: "x"}, {OLD_REGION: "y"}, False),
    ],
)
def test_a_volume_is_used_in_its_zones_and_regions(volume, node, fits):
    plugin = VolumeZone(reader(*bound("data", volume), *bound("plain"), claim("unbound")))
    pod = a_pod(volumes=mounts("absent", "data", "plain", "unbound"))
    assert verdicts(plugin, pod, a_node(labels=node)) == [[] if fits else [NO_ZONE]]
    assert plugin.prepare(claiming("plain"), Snapshot.of([])) is None


STORAGE = [
    *(each for name in "abc" for each in bound(name, csi={"driver": "d", "volumeHandle": name})),
    *bound("alias", csi={"driver": "d", "volumeHandle": "a"}),
    *bound("foreign", csi={"driver": "e", "volumeHandle": "b"}),
    *bound("local"),
    claim("new"),
    claim("newer"),
    claim("classless", storageClassName=""),
    a.storage_class("d"),
]


def csi_node(name="n1", **spec):
    return a.thing("CSINode", name, spec=spec)


@pytest.mark.parametrize(
    ("wanted", "used", "attached", "needed"),
    [
        ("a", "", "", 1),
        ("a b", "c", "", 3),
        ("a b", "a", "a", 2),
        ("a alias", "", "", 1),
        ("a foreign local", "classless absent", "", 1),
        ("b", "foreign", "", 1),
        ("new", "newer a", "", 3),
        ("a", "", "b c", 3),
        ("a", "", "gone lost", 3),
        ("a", "a b c", "", 0),
        ("a", "", "a b", 0),
        ("foreign", "a b", "", 0),
    ],
)
def test_each_volume_counts_once_against_the_limit_of_its_driver(wanted, used, attached, needed):
    attachments = [
        a.thing(
            "VolumeAttachment",
            f"of-{name}",
            spec={"attacher": "d", "source": {"persistentVolumeName": name}},
        )
        for name in attached.split()
    ]
    node = a_node(running=[claiming(name, name) for name in used.split()])
    for limit in range(4):
        drivers = [{"name": "e"}, {"name": "d", "allocatable": {"count": limit}}]
        plugin = NodeVolumeLimits(
            reader(*STORAGE, csi_node(drivers=drivers)), {"n1": attachments}.get
        )
        found = verdicts(plugin, a_pod(volumes=mounts(*wanted.split())), node, a_node("unlimited"))
        assert found == [["node(s) exceed max volume count"] if limit < needed else [], []]


@pytest.mark.parametrize("insists", [True, False])
def test_a_driver_may_insist_on_being_installed(insists):
    drivers = [
        a.thing("CSIDriver", name, spec={"preventPodSchedulingIfMissing": insists}) for name in "de"
    ]
    installed = [
        csi_node(names, drivers=[{"name": name} for name in names]) for names in ("d", "de")
    ]
    plugin = NodeVolumeLimits(reader(*STORAGE, *drivers, *installed, csi_node("empty")))
    nodes = map(a_node, ("unknown", "empty", "d", "de"))
    missing = [
        [f"{name} CSI driver is not installed on the node"] if insists else [] for name in "dde"
    ]
    assert verdicts(plugin, a_pod(volumes=mounts("a", "foreign")), *nodes) == [*missing, []]
    assert plugin.prepare(a_pod(), Snapshot.of([])) is None
