"""The plug-ins about volumes that only filter."""

from typing import Any

from podling.controlplane.scheduler.plugins.node_volume_limits import TOO_MANY, NodeVolumeLimits
from podling.controlplane.scheduler.plugins.pod_topology_spread import ZONE
from podling.controlplane.scheduler.plugins.volume_restrictions import IN_USE, VolumeRestrictions
from podling.controlplane.scheduler.plugins.volume_zone import NO_ZONE, VolumeZone
from podling.controlplane.scheduler.pod_info import PodInfo
from podling.controlplane.scheduler.preemption import Preemption, preempt
from podling.controlplane.scheduler.profiles import Listers, default_profile
from podling.controlplane.scheduler.snapshot import Snapshot
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object
from tests.controlplane.scheduler.objects import a_node, a_pod, verdicts

CSI_NODE = {"spec": {"drivers": [{"name": "d", "allocatable": {"count": 1}}]}}


def get(kind: Kind, key: str) -> Object | None:
    """Every claim has a volume of its own."""
    if kind.kind == "PersistentVolumeClaim":
        return {"spec": {"accessModes": ["ReadWriteOncePod"], "volumeName": key}}
    if kind.kind == "PersistentVolume":
        csi = {"driver": "d", "volumeHandle": key}
        return {"metadata": {"labels": {ZONE: "a__b"}}, "spec": {"csi": csi}}
    return CSI_NODE if kind.kind == "CSINode" else None


def claiming(claim: str, name: str = "p", **more: Any) -> PodInfo:
    volume = {"name": "v", "persistentVolumeClaim": {"claimName": claim}}
    return a_pod(name, volumes=[volume], **more)


def test_a_claim_for_one_pod_is_free_on_no_node_unless_its_user_is_preempted() -> None:
    user, pod = claiming("data", "user"), claiming("data", priority=1)
    nodes = (a_node("n1", [a_pod("bystander")]), a_node("n2", [user]))
    assert verdicts(VolumeRestrictions(get), pod, *nodes) == [[IN_USE]] * 2
    assert verdicts(VolumeRestrictions(get), claiming("other"), *nodes) == [[]] * 2
    profile = default_profile(Listers(storage=get))
    assert preempt(pod, Snapshot.of(nodes), profile, ()) == Preemption("n2", (user,))


def test_a_volume_is_used_in_its_zones() -> None:
    nodes = [a_node(zone, labels={ZONE: zone}) for zone in "bc"]
    assert verdicts(VolumeZone(get), claiming("data"), *nodes, a_node()) == [[], [NO_ZONE], []]


def test_a_volume_counts_once_against_the_limit_of_its_driver() -> None:
    nodes = [a_node(claim, [claiming(claim, "user")]) for claim in ("data", "other")]
    found = verdicts(NodeVolumeLimits(get), claiming("data"), *nodes, a_node())
    assert found == [[], [TOO_MANY], []]
